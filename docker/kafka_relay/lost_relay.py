"""Compares the file's "source" with the lost relay, before a successor changes anything at the source.

The successor adopts the slot with the file's patterns. So a table that they add has its copy in time for its options,
and a table that they drop leaves the publications at once.
"""
from dataclasses import replace

from .document import join_alternatives
from .guards import object_to_exclude, object_to_removal
from .notes import list_noted_pipelines
from .options import Options
from .patterns import list_matching
from .permission import Objection
from .session import Facts, Session
from .settings import Relay

PATTERNS = "include", "exclude"


def is_same_pattern(stored: str | None, wanted: str) -> bool:
    """Version 1.7 has stored a pattern of a YAML block with its line breaks, so the same file gave it another text."""
    return wanted in (stored or "", (stored or "").strip(), join_alternatives((stored or "").strip()))


def narrow_settings(settings: Options, options: Options, old_defaults: Options) -> Options:
    """Turns off what the relay's claim will turn off, as SOURCE_SETTINGS does in src/relay/source.c."""
    return settings | {key: False for key, value in settings.items() if options.get(key) is False
                       and (value is None if key == "set_replica_identity" else key in old_defaults)}


def object_to_address(lost: str, own: str) -> list[Objection]:
    """A clone of the source has the original's notes, and a changed file may be the only other sign of it."""
    return [Objection("address", (), lost, own, 'the file differs from that of the lost relay, and "url" has another '
                      "host, port or database. If the source is a clone, don't allow this, because its changes would "
                      "go into the original's topics")] if lost != own else []


class LostRelay:
    def __init__(self, session: Session, wanted: Relay, conninfo: str, options: Options, found: Facts) -> None:
        """options: those of the new relay, with the extension's defaults. found: the result of read_notes()"""
        self.session, self.wanted, self.conninfo = session, wanted, conninfo
        self.id: str | None = found.get("relay")
        self.notes: list[Options] = found["notes"]
        self.note: Options = next((note for note in self.notes if note["is"] == "relay"), {})
        earlier = self.note or ({"options": found["settings"]} if found["settings"] else {})
        self.old_defaults: Options = session.fetch("SELECT old_defaults FROM kafka.convert_options('relay', %s, %s)",
                                                   wanted.options, earlier)
        options = options | self.old_defaults

        # The administrator's script overwrites the settings. The notes of version 1.7 lack the patterns.
        self.settings: Options = narrow_settings(found["settings"] or {}, options, self.old_defaults)
        self.lost = self.settings | self.note.get("rules", {})
        self.own: Options = {key: options.get(key) for key in self.lost}
        self.own |= {"include": wanted.include, "exclude": wanted.exclude}

    def list_pipelines(self) -> list[str]:
        return list_noted_pipelines(self.notes)

    def agrees_with(self, settings: Options) -> bool:
        return all(is_same_pattern(value, self.own[key]) if key in PATTERNS else value == self.own[key]
                   for key, value in settings.items())

    def has_other_settings(self) -> bool:
        return not (self.agrees_with(self.settings) and self.agrees_with(self.lost))

    def choose_pattern(self, key: str) -> str:
        """Returns "include" or "exclude" in the spelling that the source has, if it is the same pattern."""
        stored, wanted = self.settings.get(key), str(self.own[key])
        return stored if stored and is_same_pattern(stored, wanted) else wanted

    def list_unmatched(self) -> list[str]:
        """Returns the sent tables that the file's patterns don't want. "seen_as" is null for a dropped table."""
        names = {note["name"]: note["seen_as"] for note in self.notes if note["is"] == "table" and note["seen_as"]}
        excluded = [self.wanted.exclude] if self.wanted.exclude else []
        wanted = set(list_matching(self.session, list(names.values()), [self.wanted.include], excluded))
        return sorted(table for table, name in names.items() if name not in wanted)

    def needs_disk(self) -> bool:
        """May the lost volume alone have some changes? A relay releases its source only when Kafka has all."""
        return not any(note["is"] == "released" for note in self.notes) and bool(self.session.fetch(
            "SELECT kafka.relay_needs_lost_disk(%s, %s)", self.note or None, self.old_defaults))

    def list_objections(self) -> list[Objection]:
        """The code for a lost volume depends on its relay's id, so one that stays in the file gives up no later one."""
        found = self.object_to_settings() if self.has_other_settings() else []
        if self.needs_disk():
            found.append(Objection("lost_disk", (), self.id, None, "the lost relay's volume may have changes that both "
                                   "Kafka and the slot lack, and these would be given up. If that volume still exists, "
                                   "start the container with it instead"))
        return [replace(each, text=f"source: {each.text}") for each in found]

    def object_to_settings(self) -> list[Objection]:
        """Returns the objections to patterns and options that differ from the lost relay's."""
        found = list(map(object_to_removal, self.list_unmatched()))
        if not is_same_pattern(self.lost.get("exclude"), self.wanted.exclude):
            found += object_to_exclude(self.lost.get("exclude"), self.wanted.exclude, self.session.split_pattern)
        if "address" not in self.note:
            found.append(Objection("lost_settings", (), self.lost, self.own, "the lost relay had other patterns or "
                                   "options, and its notes don't tell whether this source is a clone"))
        elif not self.agrees_with(self.lost):
            found += object_to_address(self.note["address"],
                                       self.session.fetch("SELECT kafka.relay_digest_address(%s)", self.conninfo))
        return found

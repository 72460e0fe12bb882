"""Makes the relay agree with the settings for the source."""
from dataclasses import replace

from psycopg.conninfo import conninfo_to_dict

from . import defaults
from .cluster import Cluster
from .conninfo import build_conninfo
from .guards import object_to_exclude, object_to_removal
from .lost_relay import LostRelay
from .notes import read_notes
from .options import Options, find_changes, make_digest, make_resets, omit, show
from .permission import Objection
from .pipeline import CONNECTOR
from .problems import Problem, format_message, log, refuse_key
from .session import Facts, Session, SqlProblem
from .settings import OF_TAKEOVER, Relay, Settings
from .volume import has_access

# A plan shows these options of a new relay also if they have their defaults.
ALWAYS_SHOWN = "store", "confirm", "adopt"

# Only create_relay() takes these options.
OF_CREATION = "adopt", "allow_publications"

READ_ONLY = "25006"

READ_RELAY = """
SELECT to_jsonb(r), (SELECT subconninfo FROM pg_subscription WHERE subname = 'kafka_relay_' || r.name
    AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database()))
FROM kafka.relay r"""

# A renamed table has kept its copy although its name may not match.
LIST_UNMATCHED = """
SELECT DISTINCT "table"::text, name
FROM (SELECT "table" FROM kafka.pipeline_tables UNION SELECT "table" FROM kafka.relay_table WHERE %s) tables
    JOIN pg_class c ON c.oid = coalesce(pg_partition_root("table"), "table")
    JOIN pg_namespace n ON n.oid = relnamespace, concat(nspname, '.', relname) name
WHERE name !~* ('^(?:' || %s || ')$') OR name ~* ('^(?:' || nullif(%s, '') || ')$') ORDER BY 1"""

LIST_KEYLESS = """
SELECT "table"::text, concat(nspname, '.', relname)
FROM kafka.relay_table JOIN pg_class c ON c.oid = "table" JOIN pg_namespace n ON n.oid = relnamespace
WHERE relreplident = 'd' AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary) ORDER BY 1"""


def print_script(session: Session, relay: Relay, role: str, options: Options) -> str:
    return str(session.fetch("SELECT kafka.prepare_source_sql(%s, %s, %s, %s, %s)", relay.name, role, relay.include,
                             relay.exclude, options))


def check_options(session: Session, relay: Relay) -> list[Problem]:
    """The extension's error quotes the options, so the value of an unknown key never reaches it."""
    def find_error(options: Options) -> Problem | None:
        try:
            with session.transaction():
                print_script(session, relay, "relay", options)
        except SqlProblem as problem:
            return problem
        return None

    if error := find_error({}):
        return [error.at(relay.node.place)]
    problems = []
    for key, value in relay.given.items():
        place = relay.node.get_members("source")[key].place
        if key not in defaults.SOURCE["properties"]:
            problems.append(refuse_key(place, key, defaults.SOURCE["properties"]))
        elif error := find_error({key: value}):
            problems.append(error.at(place))
    return problems


def digest_address(conninfo: str | None) -> str | None:
    return make_digest(omit(conninfo_to_dict(conninfo), ["password", "sslpassword"])) if conninfo else None


def name_database(conninfo: str) -> Options:
    """Leaves out the login, and the paths in the volume."""
    parameters = conninfo_to_dict(conninfo)
    return {key: parameters.get(key) for key in ("service", "host", "hostaddr", "port")} | {
        "dbname": parameters.get("dbname", parameters.get("user"))}


class RelayStep:
    def __init__(self, session: Session, settings: Settings) -> None:
        self.session, self.settings, self.wanted = session, settings, settings.relay
        self.conninfo = build_conninfo(settings)
        self.row: Options
        self.row, self.present_conninfo = next(iter(session.run(READ_RELAY)), ({}, None))
        self.present = defaults.OF_RELAY | self.row.get("options", {}) | self.row
        self.memory = session.recall() if self.row else {}
        self.old_defaults: Options = self.row.get("old_defaults", {})  # find_lost() sets those of a successor

        # An address that SQL has set stays until the file gets another one.
        self.address, self.present_address = digest_address(self.conninfo), digest_address(self.present_conninfo)
        self.keeps_address = (self.present_address not in (None, self.address)
                              and self.address == self.memory.get("address"))

        # The same parameters in another spelling are no change.
        if self.keeps_address or conninfo_to_dict(self.conninfo) == conninfo_to_dict(self.present_conninfo or ""):
            self.conninfo = self.present_conninfo

        # A takeover outlasts the setting "connector".
        self.options = omit(self.wanted.options, OF_CREATION)
        if any(each.get(CONNECTOR) for each in [self.memory, *self.memory.get("pipelines", {}).values()]):
            self.options = OF_TAKEOVER | self.options
        self.has_publication = "publication" in self.options
        self.in_kafka: Facts | None = None  # what Kafka has of a lost relay, once it was asked

    def check_identity(self) -> None:
        name = self.row.get("name")
        if self.row and not self.row["created"]:
            raise Problem(f'an earlier start was interrupted, and relay "{name}" is still being removed',
                          self.session.fetch("SELECT concat_ws(E'\\n', 'Its state is ' || state || '.', reason, hint) "
                                             "FROM kafka.relays"))
        if self.row and name != self.wanted.name:
            raise Problem(f'this database has the relay "{name}", but "name" is "{self.wanted.name}"',
                          hint=f'Write "name: {name}", or set RELAY_NAME={name}. A relay can\'t be renamed.')

    def changes_patterns(self) -> bool:
        return bool(self.row) and (self.row["include"], self.row["exclude"] or "") != (
            self.wanted.include, self.wanted.exclude)

    def expects_tables(self) -> bool:
        return not self.row or self.row["unfinished"] or self.changes_patterns()

    def find_changes(self) -> Options:
        earlier = self.memory.get("options_of_relay", {})
        return find_changes(earlier, {key: defaults.OF_RELAY.get(key) for key in earlier} | self.options, self.present)

    def foresee_store(self) -> str | bool:
        store: str | bool = (self.present | self.find_changes())["store"]
        return store

    def list_changes(self) -> list[str]:
        if not self.row:
            shown = {key: defaults.OF_RELAY[key] for key in ALWAYS_SHOWN} | self.wanted.options
            return [f"+ {key}: {show(value)}" for key, value in omit(shown, self.find_old_defaults()).items()]
        patterns = {"include": self.wanted.include, "exclude": self.wanted.exclude or None}
        changes = {key: value for key, value in patterns.items() if value != self.row[key]} | self.find_changes()
        return ["~ url"] * (self.conninfo != self.present_conninfo) + [
            f"~ {key}: {show(value)}" for key, value in changes.items()]

    def find_old_defaults(self) -> Options:
        """Returns the defaults of an earlier release that the relay keeps, and that the file doesn't name."""
        return omit(self.old_defaults, self.wanted.options)

    def list_set_by_sql(self) -> list[str]:
        if not self.row:
            return []
        wanted = omit(make_resets(self.row["options"]) | defaults.OF_RELAY | self.options,
                      [*OF_CREATION, *self.find_changes(), *self.find_old_defaults()])
        return ["url"] * self.keeps_address + [f"{key}: {show(self.present.get(key))}" for key, value in wanted.items()
                                               if value != self.present.get(key)]

    def list_leaving(self, also_unsent: bool = False) -> dict[str, str]:
        """Returns the sent tables that new patterns don't want, each with the name that patterns see.

        also_unsent: also the copies that no pipeline sends
        """
        if not self.changes_patterns():
            return {}
        return dict(self.session.run(LIST_UNMATCHED, also_unsent, self.wanted.include, self.wanted.exclude))

    def list_gaining_identity(self) -> dict[str, str]:
        """Returns the copies that pipelines may send once "set_replica_identity" is on, each with its name."""
        is_switched_on = self.row and self.find_changes().get("set_replica_identity", False) is not False
        return dict(self.session.run(LIST_KEYLESS)) if is_switched_on else {}

    def list_objections(self) -> list[Objection]:
        if not self.changes_patterns():
            return []
        found = [*map(object_to_removal, self.list_leaving()),
                 *object_to_exclude(self.row["exclude"], self.wanted.exclude, self.session.split_pattern)]
        if self.row["include"] != self.wanted.include == self.memory.get("include"):
            found.append(Objection("include_lost", (), self.row["include"], self.wanted.include,
                                   f'"include" would lose the value {show(self.row["include"])}, which SQL has set'))
        return [replace(each, text=f"source: {each.text}") for each in found]

    def object_to_url(self, conninfo: str) -> list[Objection]:
        """Raises an error if a new address, password or CA doesn't work.

        alter_relay() would install the relay's objects in whichever database the string names.
        """
        if not self.row or self.conninfo == self.present_conninfo and has_access(self.settings.access):
            return []
        if self.row["released"] or self.keeps_address or self.finds_relay(conninfo):
            return []
        return [Objection("url", (), name_database(self.present_conninfo or ""), name_database(self.conninfo),
                          'source: "url" leads to a database that this relay has not followed')]

    def finds_relay(self, conninfo: str) -> bool:
        """Does the source have this relay's objects, or with the option "publication" its slot?"""
        login = (self.present | self.find_changes())["login"]
        query = ("SELECT kafka.relay_list_lost_in_kafka(%s, %s, %s, false) -> 'has_slot'" if self.has_publication
                 else "SELECT kafka.relay_finds_lost(%s, %s, %s)")
        with self.session.transaction():
            return bool(self.session.fetch(query, self.wanted.name, conninfo, login))

    def read_lost(self, conninfo: str) -> Facts:
        """Kafka is asked with the file's settings, which a new volume doesn't have yet."""
        arguments = self.session, self.wanted.name, conninfo, (defaults.OF_RELAY | self.options)["login"]
        if not self.has_publication:
            return read_notes(*arguments, in_kafka=False)
        if self.in_kafka is None:
            with self.session.transaction(rolls_back=True):
                Cluster(self.session, self.settings).apply()
                self.in_kafka = read_notes(*arguments, in_kafka=True)
        return self.in_kafka

    def will_adopt(self, conninfo: str) -> bool:
        if self.row or (defaults.OF_RELAY | self.wanted.options)["adopt"] is not True:
            return False
        return bool(self.read_lost(conninfo)["relay"]) if self.has_publication else self.finds_relay(conninfo)

    def was_removed(self, conninfo: str) -> bool:
        """Has another container removed the relay? A volume that has had the relay, or has begun to, knows better."""
        if self.row or "include" in self.session.recall():
            return False
        return any(note["is"] == "removed" for note in self.read_lost(conninfo)["notes"])

    def name_role(self) -> str:
        """Returns the user of "url" as SQL writes it."""
        return str(self.session.fetch("SELECT quote_ident(%s)", conninfo_to_dict(self.conninfo).get("user")) or "")

    def find_lost(self, conninfo: str) -> LostRelay | None:
        if not self.will_adopt(conninfo):
            return None
        lost = LostRelay(self.session, self.wanted, conninfo, defaults.OF_RELAY | self.options,
                         self.read_lost(conninfo))
        self.old_defaults = lost.old_defaults
        self.present |= self.old_defaults
        return lost

    def choose_first_patterns(self, lost: LostRelay | None) -> tuple[str, str]:
        """Returns "include" and "exclude" for create_relay(), which compares their texts with the lost relay's."""
        if lost:
            return lost.choose_pattern("include"), lost.choose_pattern("exclude")
        return self.wanted.include, self.wanted.exclude

    def call_create(self, session: Session, conninfo: str, lost: LostRelay | None) -> None:
        """The guards have judged the patterns and options that differ from the lost relay's."""
        include, exclude = self.choose_first_patterns(lost)
        if lost and lost.has_other_settings():
            session.run("SET kafka_relay.takes_other_settings = on")
        session.run("CALL kafka.create_relay(%s, %s, options => %s, include => %s, exclude => %s)", self.wanted.name,
                    conninfo, self.wanted.options, include, exclude or None)

    def create(self) -> None:
        """The relay gets the wanted patterns before it has a pipeline, also if a restart comes between the calls."""
        lost = self.find_lost(self.conninfo)
        patterns = self.choose_first_patterns(lost)
        self.session.remember({"include": patterns[0]})
        if patterns[1] != self.wanted.exclude:
            self.session.remember({"exclude_of_backlog": self.wanted.exclude})
        self.call_create(self.session, self.conninfo, lost)

        # The guard has had its code. If a restart comes before this statement, the heirs ask again.
        if lost and lost.needs_disk():
            self.session.run("UPDATE kafka.relay SET adoption = adoption || %s", {"drops_disk": True})
        if patterns != (self.wanted.include, self.wanted.exclude):
            self.session.run("CALL kafka.alter_relay(%s, include => %s, exclude => %s)", self.wanted.name,
                             self.wanted.include, self.wanted.exclude)
            self.session.remember({"include": self.wanted.include})

    def check_source(self, conninfo: str) -> list[Problem]:
        """Returns the source's warnings, or raises what it lacks.

        create_relay() checks the source, and stores its own row before it creates anything there. So in a session
        that can't write, the call ends just after its checks. That session would find no notes in Kafka before the
        volume has the foreign server.
        """
        if self.has_publication and self.will_adopt(conninfo) and not self.session.has_own_server():
            return []
        with Session(self.session.login) as session, session.collect_warnings() as warnings:
            session.run("SET default_transaction_read_only = on")
            try:
                self.call_create(session, conninfo, self.find_lost(conninfo))
            except SqlProblem as problem:
                if problem.sqlstate != READ_ONLY:
                    raise
        return warnings

    def check_change(self, conninfo: str) -> list[Problem]:
        """Returns the warnings of alter_relay(), or raises its error, as for a source that lacks a new script."""
        if not self.list_changes() and not self.has_publication:
            return []
        with self.session.transaction(), self.session.collect_warnings() as warnings:
            self.session.run("SELECT kafka.relay_check_change(%s, %s, %s, %s, %s)", self.wanted.name,
                             self.find_changes(), conninfo, self.wanted.include, self.wanted.exclude)
        return warnings

    def apply(self) -> None:
        """A start that changes nothing here doesn't need the source."""
        facts = {"options_of_relay": self.options, "address": self.address, "include": self.wanted.include}
        if not self.keeps_address and self.present_address not in (None, self.address, self.memory.get("address")):
            log(format_message("WARNING", '"url" replaces an address of the source that SQL may have set',
                               hint='If that address is the right one, write it into "url" or RELAY_SOURCE.'))
        alters = self.row and self.list_changes()
        if alters:
            self.session.run("CALL kafka.alter_relay(%s, options => %s, source => %s, include => %s, exclude => %s)",
                             self.wanted.name, self.find_changes(), self.conninfo, self.wanted.include,
                             self.wanted.exclude)
        self.session.remember(facts)
        if alters:
            self.session.run("SELECT kafka.wait_for_relay(name, '30s') FROM kafka.relay WHERE released IS NULL")

        # If a restart has interrupted the first copy, the same call waits for its end.
        if not self.row or self.row["unfinished"]:
            self.create()

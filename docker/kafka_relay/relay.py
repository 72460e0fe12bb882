"""Makes the relay agree with the settings for the source."""
from dataclasses import replace

from psycopg.conninfo import conninfo_to_dict

from .conninfo import build_conninfo
from .guards import object_to_exclude, object_to_removal
from .lost_relay import LostRelay
from .options import Options, drop_nulls, find_changes, list_differing_defaults, make_digest, make_resets, omit, show
from .permission import Objection
from .problems import Problem, format_message, log, refuse_key
from .session import Session, SqlProblem
from .settings import FILE_RELAY_DEFAULTS, SOURCE_KEYS, Relay, Settings
from .volume import has_access

# What the extension does without these options
UNSET: Options = {"event_triggers": True, "set_replica_identity": False, "store": True, "confirm": "disk",
                  "login": "password"}

READ_ONLY = "25006"

READ_RELAY = """
SELECT to_jsonb(r), (SELECT subconninfo FROM pg_subscription WHERE subname = 'kafka_relay_' || r.name
    AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database()))
FROM kafka.relay r"""

# A renamed table has kept its copy although its name may not match.
LIST_UNMATCHED = """
SELECT DISTINCT "table"::text, name
FROM kafka.pipeline_tables JOIN pg_class c ON c.oid = coalesce(pg_partition_root("table"), "table")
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
    """The extension's error quotes the options, so each name is first tried without its value."""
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
        if error := find_error({key: None}):
            problems.append(refuse_key(place, key, [*SOURCE_KEYS, *UNSET, "adopt"]))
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
        self.present = UNSET | self.row.get("options", {}) | self.row
        self.memory = session.recall() if self.row else {}

        # An address that SQL has set stays until the file gets another one.
        self.address, self.present_address = digest_address(self.conninfo), digest_address(self.present_conninfo)
        self.keeps_address = (settings.is_file and self.present_address not in (None, self.address)
                              and self.address is not None and self.address == self.memory.get("address"))

        # The same parameters in another spelling are no change.
        if self.keeps_address or conninfo_to_dict(self.conninfo) == conninfo_to_dict(self.present_conninfo or ""):
            self.conninfo = self.present_conninfo

        # Only create_relay() takes "adopt".
        self.options = omit(self.wanted.options, ["adopt"])

    def check_identity(self) -> None:
        name = self.row.get("name")
        if self.row and not self.row["created"]:
            raise Problem(f'an earlier start was interrupted, and relay "{name}" is still being removed',
                          self.session.fetch("SELECT concat_ws(E'\\n', 'Its state is ' || state || '.', reason, hint) "
                                             "FROM kafka.relays"))
        if self.row and name != self.wanted.name:
            setting, remedy = (('"name"', f'Write "name: {name}"') if self.settings.is_file
                               else ("RELAY_NAME", f"Set RELAY_NAME={name}"))
            raise Problem(f'this database has the relay "{name}", but {setting} is "{self.wanted.name}"',
                          hint=f"{remedy}. A relay can't be renamed.")

    def changes_patterns(self) -> bool:
        return bool(self.row) and (self.row["include"], self.row["exclude"] or "") != (
            self.wanted.include, self.wanted.exclude)

    def expects_tables(self) -> bool:
        return not self.row or self.row["unfinished"] or self.changes_patterns()

    def find_changes(self) -> Options:
        earlier = self.memory.get("options_of_relay", {})
        wanted = {key: UNSET.get(key) for key in earlier} | self.options
        if self.settings.is_file:
            return find_changes(earlier, wanted, self.present)
        return {key: value for key, value in wanted.items() if value != self.present.get(key)}

    def foresee_store(self) -> str | bool:
        store: str | bool = (self.present | self.find_changes())["store"]
        return store

    def list_changes(self) -> list[str]:
        if not self.row:
            return [f"+ {key}: {show(value)}" for key, value in self.wanted.options.items()]
        patterns = {"include": self.wanted.include, "exclude": self.wanted.exclude or None}
        changes = {key: value for key, value in patterns.items() if value != self.row[key]} | self.find_changes()
        return ["~ url"] * (self.conninfo != self.present_conninfo) + [
            f"~ {key}: {show(value)}" for key, value in changes.items()]

    def list_set_by_sql(self) -> list[str]:
        wanted = omit(make_resets(self.row["options"]) | UNSET | self.options, self.find_changes()) if self.row else {}
        return ["url"] * self.keeps_address + [f"{key}: {show(self.present.get(key))}" for key, value in wanted.items()
                                               if value != self.present.get(key)]

    def list_unwritten(self) -> list[str]:
        """Returns the lines that the file needs to keep what the variables have set."""
        present = self.present | {"adopt": self.memory.get("adopt", False)}
        earlier = [key for key in self.memory.get("options_of_relay", {}) if present.get(key) != UNSET.get(key)]
        return [f"{key}: {show(present.get(key))}"
                for key in list_differing_defaults(FILE_RELAY_DEFAULTS, self.wanted.given, earlier, present)]

    def list_unmatched(self, include: str, exclude: str | None) -> dict[str, str]:
        """Returns the sent tables that these patterns don't want, each with the name that patterns see."""
        return dict(self.session.run(LIST_UNMATCHED, include, exclude))

    def list_leaving(self) -> dict[str, str]:
        return self.list_unmatched(self.wanted.include, self.wanted.exclude) if self.changes_patterns() else {}

    def list_gaining_identity(self) -> dict[str, str]:
        """Returns the copies that pipelines can send once "set_replica_identity" is on, each with its name."""
        is_switched_on = self.row and self.find_changes().get("set_replica_identity") is True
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
        login = (self.present | self.find_changes())["login"]
        values = [self.wanted.name, conninfo, *([login] if login not in (None, UNSET["login"]) else [])]
        with self.session.transaction():
            return bool(self.session.fetch(f"SELECT kafka.relay_finds_lost(%s{', %s' * (len(values) - 1)})", *values))

    def will_adopt(self, conninfo: str) -> bool:
        return not self.row and self.wanted.options.get("adopt") is True and self.finds_relay(conninfo)

    def find_lost(self, conninfo: str) -> LostRelay | None:
        if not self.will_adopt(conninfo):
            return None
        return LostRelay(self.session, self.wanted, conninfo, UNSET | drop_nulls(self.options))

    def choose_first_patterns(self, lost: LostRelay | None) -> tuple[str, str]:
        """Returns "include" and "exclude" for create_relay(), which compares their texts with the lost relay's."""
        if lost:
            return lost.choose_pattern("include"), lost.choose_pattern("exclude")
        return self.wanted.include, self.wanted.exclude

    def call_create(self, session: Session, conninfo: str, lost: LostRelay | None) -> None:
        """Only a file has guards, so only with a file the patterns and options may differ from the lost relay's."""
        include, exclude = self.choose_first_patterns(lost)
        if lost and self.settings.is_file and lost.has_other_settings():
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
        if patterns != (self.wanted.include, self.wanted.exclude):
            self.session.run("CALL kafka.alter_relay(%s, include => %s, exclude => %s)", self.wanted.name,
                             self.wanted.include, self.wanted.exclude)
            self.session.remember({"include": self.wanted.include})

    def check_source(self, conninfo: str) -> list[Problem]:
        """Returns the source's warnings, or raises what it lacks.

        create_relay() checks the source, and stores its own row before it creates anything there. So in a session
        that can't write, the call ends just after its checks.
        """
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
        if not self.list_changes():
            return []
        with self.session.transaction(), self.session.collect_warnings() as warnings:
            self.session.run("SELECT kafka.relay_check_change(%s, %s, %s, %s, %s)", self.wanted.name,
                             self.find_changes(), conninfo, self.wanted.include, self.wanted.exclude)
        return warnings

    def apply(self) -> None:
        """A start that changes nothing here doesn't need the source."""
        facts = {"options_of_relay": self.options, "adopt": self.wanted.options.get("adopt"), "address": self.address,
                 "include": self.wanted.include}
        if not self.keeps_address and self.present_address not in (None, self.address, self.memory.get("address")):
            setting = '"url"' if self.settings.is_file else "RELAY_SOURCE"
            log(format_message("WARNING", f"{setting} replaces an address of the source that SQL may have set",
                               hint=f"If that address is the right one, write it into {setting}."))
        if self.row and self.list_changes():
            self.session.run("CALL kafka.alter_relay(%s, options => %s, source => %s, include => %s, exclude => %s)",
                             self.wanted.name, self.find_changes(), self.conninfo, self.wanted.include,
                             self.wanted.exclude)
            self.session.run("SELECT kafka.wait_for_relay(name, '30s') FROM kafka.relay WHERE released IS NULL")
        self.session.remember(facts)

        # If a restart has interrupted the first copy, the same call waits for its end.
        if not self.row or self.row["unfinished"]:
            self.create()

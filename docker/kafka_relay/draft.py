"""Writes the text of a first file from what "init" has found.

Each rule that hides names one table. So a reader can judge and delete it alone, and the extension compares it with
other tables without compiling it. No name can end a comment or a value, because all odd characters are escaped.
"""
import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import count

import yaml

from .guesses import propose_mask
from .inventory import PASSWORD_VARIABLE, Source, Table
from .sinks import Sink, format_creation, give_key, is_link

# A file may have 1 MB.
MOST_LISTED = 3000

RESERVED_SCHEMAS = "kafka", "repack"
KINDS = {"f": "it is a foreign table", "m": "it is a materialized view"}
OUTBOX_COLUMNS = {"id", "aggregatetype", "aggregateid", "type", "payload"}


def escape_name(name: str) -> str:
    """Returns a regular expression of PostgreSQL. A comma would divide a pipeline's "include", even after a \\."""
    def escape(character: str) -> str:
        if character in " ," or not character.isprintable():
            return f"\\u{ord(character):04x}" if ord(character) < 0x10000 else f"\\U{ord(character):08x}"
        return f"\\{character}" if character in r"\.^$*+?()[]{}|" else character
    return "".join(map(escape, name))


def format_value(text: str) -> str:
    """Editors give plain values types, so "no" and 123 get quotes too."""
    if re.fullmatch(r"[\w/][\w/.:@?=&%,-]*(?<!:)", text, re.ASCII) and yaml.safe_load(text) == text:
        return text
    return "'" + text.replace("'", "''") + "'" if text.isprintable() else json.dumps(text)


def format_literal(text: str) -> str:
    return format_value(text.replace("${", "$${"))


def format_comment(text: str) -> str:
    return "# " + "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


def escape_table(table: Table) -> str:
    return rf"{escape_name(table.schema)}\.{escape_name(table.name)}"


def format_rule(table: Table | None, columns: list[str], mask: str) -> str:
    """table: None for all tables"""
    words = "|".join(map(escape_name, columns))
    pattern = rf"{escape_table(table) if table else '.*'}\.{f'({words})' if columns[1:] else words}"
    return f"- {{pattern: {format_value(pattern)}, mask: {mask}}}"


def find_obstacle(table: Table) -> str | None:
    """Returns why a relay has no copy of the table."""
    if table.extension:
        return f"it belongs to the extension {table.extension}"
    if table.schema in RESERVED_SCHEMAS:
        return "the relay reserves the name of its schema"
    return KINDS.get(table.kind, "it is unlogged" if table.is_unlogged else None)


def fold_name(table: Table, column: str) -> bytes:
    """Returns the name as a rule sees it, which ignores the case of ASCII letters."""
    return f"{table.schema}.{table.name}.{column}".encode().lower()


@dataclass
class Guess:
    table: Table
    secrets: list[str] = field(default_factory=list)
    secret_keys: list[str] = field(default_factory=list)
    personal: dict[str, list[str]] = field(default_factory=dict)  # by their masks


def guess_columns(tables: list[Table]) -> list[Guess]:
    """A table isn't sent if a rule gives its key another mask than "hash", even the rule for a namesake."""
    keys = {fold_name(table, column) for table in tables for column in table.key}
    guesses = [Guess(table) for table in tables]
    for guess in guesses:
        for column, category in guess.table.columns.items():
            is_key = fold_name(guess.table, column) in keys
            if column in guess.table.secrets:
                (guess.secret_keys if is_key else guess.secrets).append(column)
            elif mask := propose_mask(guess.table.name, column, category):
                guess.personal.setdefault("hash" if is_key else mask, []).append(column)
    return guesses


def part_topics(prefix: str, tables: list[Table]) -> dict[str, str]:
    """Returns a topic for each table whose own would be another's. Kafka takes "." and "_" for the same."""
    topics = {table.qualified: re.sub("[^a-zA-Z0-9._-]", "_", f"{prefix}.{table.schema}.{table.name}")
              for table in sorted(tables, key=lambda table: '"' in table.qualified)}
    usual, taken, chosen = {topic.replace(".", "_") for topic in topics.values()}, set(), {}
    for name, topic in topics.items():
        if topic.replace(".", "_") in taken:
            others = (f"{topic}-{number}" for number in count(2))
            topic = chosen[name] = next(each for each in others if each.replace(".", "_") not in usual)
            usual.add(topic.replace(".", "_"))
        taken.add(topic.replace(".", "_"))
    return chosen


def describe_table(table: Table) -> str:
    facts = [f"about {table.rows:,} rows"] if table.rows and table.rows > 1 else []
    facts += ["its records have no key"] * (not table.key)
    facts += [f"perhaps without its generated columns {', '.join(table.generated)}"] * bool(table.generated)
    return table.qualified + (f": {'; '.join(facts)}" if facts else "")


def list_section(heading: str, lines: list[str]) -> Iterator[str]:
    if lines:
        yield from ("", *map(format_comment, heading.splitlines()))
        yield from (format_comment(f"  {line}") for line in lines[:MOST_LISTED])
        yield from [f"#   and {len(lines) - MOST_LISTED} more"] * (len(lines) > MOST_LISTED)


class Draft:
    def __init__(self, source: Source, name: str, include: str | None, brokers: str | None, connector: str | None,
                 sink: Sink | None = None) -> None:
        """include: None for all schemas of the application"""
        self.source, self.name, self.brokers, self.connector = source, name, brokers, connector
        self.sink = sink
        self.copied: list[Table] = []
        self.excluded: list[Table] = []  # for the sink's sake
        self.outboxes: list[Table] = []  # they are not in "copied", since neither rules nor sinks concern events
        self.left_out: list[str] = []
        for table in source.tables:
            reason = find_obstacle(table)
            if not reason and table.is_internal and not include:
                reason = 'its schema belongs to an extension or to the provider, so "include" lacks it'
            if not reason and source.published is not None and table.qualified not in source.published:
                reason = "the connector's publication lacks it"
            if not reason and not connector and table.has_identity and table.columns.keys() == OUTBOX_COLUMNS:
                self.outboxes.append(table)
                continue
            if not reason and sink and (reason := sink.find_obstacle(table)):
                self.excluded.append(table)
            if reason:
                self.left_out.append(f"{table.qualified}: {reason}")
            else:
                self.copied.append(table)
        self.links = [table for table in self.copied if sink and is_link(table)]
        if sink:
            self.copied = list(map(give_key, self.copied))
        schemas = dict.fromkeys(table.schema for table in self.copied + self.excluded + self.outboxes)
        self.include = [include] if include else [rf"{escape_name(schema)}\..*" for schema in schemas]
        if source.published is not None and not include:
            self.include = list(map(escape_table, self.copied))
        self.sent = [table for table in self.copied if table.has_identity]
        self.keyless = [table for table in self.copied if not table.has_identity]
        self.guesses = guess_columns(self.copied)
        self.unwritable = [(table, column) for table in self.copied if sink for column in sink.list_unwritable(table)]
        self.stored = [table for table in self.copied if sink and sink.needs_copy(table)]
        self.without_old_rows = [name for table in self.sent if sink and sink.needs_old_rows
                                 for name in table.without_old_rows]
        self.addresses = sink.list_addresses() if sink else {}
        self.steps = sink.list_steps(self.sent) if sink else {}
        self.needing_tables = self.copied if sink and sink.needs_tables else []

    def list_creations(self) -> list[str]:
        """The recipe's connector names a table by the end of its topic, and the sink makes each "." an "_"."""
        if not self.sink or not self.sink.needs_tables:
            return []
        topics, statements = part_topics(self.name, self.sent), []
        for guess in self.guesses:
            table = guess.table
            name = topics.get(table.qualified, "")[len(f"{self.name}.{table.schema}."):] or table.name
            statements.append(format_creation(table, re.sub("[^a-zA-Z0-9_-]", "_", name),
                                              guess.secrets + self.sink.list_unwritable(table)))
        return statements

    def list_variables(self) -> list[str]:
        return [*[PASSWORD_VARIABLE] * self.source.needs_password, *self.source.variables,
                *["KAFKA_BROKERS"] * (not self.brokers), *self.addresses.values()]

    def list_source(self) -> Iterator[str]:
        yield f"url: {format_value(self.source.url)}"
        if self.source.needs_password:
            yield f"password: ${{{PASSWORD_VARIABLE}}}"
        if self.source.ca:
            yield f"ca: {{file: {format_literal(str(self.source.ca))}}}"
        if self.source.publication:
            yield "# The relay reads the connector's publication, so it needs no script. Keep that publication."
            yield f"publication: {format_literal(self.source.publication)}"
        if len(self.include) == 1:
            yield f"include: {format_literal(self.include[0])}"
        else:
            yield from ("include:", *(f"  - {format_literal(pattern)}" for pattern in self.include))
        if self.excluded:
            yield from ("# The sink would stop at these tables. The end of the file says why.", "exclude:")
            yield from (f"  - {format_value(escape_table(table))}" for table in self.excluded)
        if self.stored:
            yield "# The relay's disk has all rows of these tables, in clear. Otherwise the sink would stop at the"
            yield "# UPDATE of a row that is deleted before the relay has read its large values."
            yield f"store: {format_value('|'.join(['auto', *map(escape_table, self.stored)]))}"
        if self.keyless and not self.source.publication:
            yield "# This option alters the source's tables that have no replica identity, so that they are sent too."
            yield '# A unique index may become the key. If a rule below omits its column, change that mask to "hash".'
            yield "# set_replica_identity: true"

    def list_kafka(self) -> Iterator[str]:
        yield f"bootstrap.servers: {format_literal(self.brokers) if self.brokers else '${KAFKA_BROKERS}'}"
        yield from (f"{name}: ${{{variable}}}" for name, variable in self.addresses.items())
        yield from ("# security.protocol: SASL_SSL", "# sasl.mechanism: SCRAM-SHA-512",
                    f"# sasl.username: {format_value(self.name)}", "# sasl.password: ${KAFKA_PASSWORD}",
                    '# The mask "hash" needs a secret, such as the output of "openssl rand -hex 32".',
                    "# mask_key: ${MASK_KEY}")

    def list_unwritable(self) -> Iterator[str]:
        """A rule hides a name in later tables too. That is wanted only if the name looks secret or personal."""
        delicate = {column.lower() for each in self.guesses
                    for columns in (each.secrets, each.secret_keys, *each.personal.values()) for column in columns}
        if self.unwritable:
            yield "# The sink can't write the types of these columns, so they are omitted."
        for table, column in self.unwritable:
            yield f"{format_rule(table, [column], 'omit')}  {format_comment(table.types[column])}"
        if names := sorted({column for _, column in self.unwritable if column.lower() not in delicate}):
            yield "# This rule sends other tables' columns of these names, which would be omitted too. Keep it behind"
            yield "# all rules that hide, and take out each name that you hide as a secret."
            yield format_rule(None, names, "none")

    def list_rules(self) -> Iterator[str]:
        """A takeover must not change the records that consumers get, so there all rules are only proposed."""
        omitted = [format_rule(each.table, each.secrets, "omit") for each in self.guesses if each.secrets]
        of_keys = [format_rule(each.table, each.secret_keys, "hash") for each in self.guesses if each.secret_keys]
        personal = [format_rule(each.table, columns, mask) for each in self.guesses
                    for mask, columns in each.personal.items()]
        omits = bool(omitted) and not self.connector
        has_rules = omits or self.unwritable
        if not self.connector:
            yield "# A later column whose name looks like a secret is omitted too, with a warning, unless it is a key."
            yield "omit_secrets: true"
        yield "# These rules are GUESSES by the names of today's columns. Any other column is SENT IN CLEAR."
        yield '# "kafka-relay plan" lists all columns. Choose masks before the first start sends the rows.'
        yield '# A proposed rule counts when you remove its "# "' + ', and that of "column_rules"' * (
            not has_rules) + "."
        yield "column_rules:" if has_rules else "# column_rules:"
        if omits:
            yield from ("  # These columns look like secrets, and are omitted.", *(f"  {rule}" for rule in omitted))
        for heading, rules in (
                ("These columns look like secrets. They are sent unless the connector hides them.",
                 [] if omits else omitted),
                ("These columns look like secrets, but are keys, which can't be omitted. They are sent.", of_keys),
                ("These columns look personal, and are sent.", personal)):
            if rules:
                yield f"  # {heading}"
                yield from (f"  # {rule}" for rule in rules)
        yield from (f"  {line}" for line in self.list_unwritable())

    def list_pipeline(self) -> Iterator[str]:
        if self.connector:
            yield f"connector: {format_literal(self.connector)}"
            yield "# When the connector has stopped, save its offset, and name it here."
            yield "# start_offset: {file: offset.json}"
        yield "transactional_id_prefix: relay"
        if self.sink and (options := self.sink.list_options()):
            yield from ("# The sink needs these options.", *yaml.safe_dump(options, sort_keys=False).splitlines())
        if self.outboxes or self.links:
            yield "table_rules:"
        if self.outboxes:
            yield "  # These tables have the columns of Debezium's outbox, so each row becomes an event in the topic"
            yield "  # outbox.event.AGGREGATETYPE. No mask applies to events. Delete a rule to send ordinary rows."
            yield from (f"  - {{pattern: {format_value(escape_table(table))}, options: {{route: outbox}}}}"
                        for table in self.outboxes)
        if self.links:
            yield "  # The sink needs a key, so these link tables have all columns as one. Equal rows count once."
            for table in self.links:
                key = ", ".join(json.dumps(column.replace("${", "$${")) for column in table.types)
                yield f"  - {{pattern: {format_value(escape_table(table))}, options: {{key: [{key}]}}}}"
        if not self.connector and (topics := part_topics(self.name, self.sent)):
            yield from ("# The usual topic of each of these tables would be that of another table.", "tables:")
            yield from (f"  {format_value(name)}: {{topic: {topic}}}" for name, topic in topics.items())
        yield from self.list_rules()

    def list_lines(self) -> Iterator[str]:
        yield '# "kafka-relay schema >relay.schema.json" prints the file by which editors complete the keys.'
        yield "# yaml-language-server: $schema=relay.schema.json"
        if self.sink:
            yield f"# The sink's own files are in examples/sink_{self.sink.name}, and doc/sinks.md has the steps."
            yield f"# Adapt their topics, because the topics of this file are {self.name}.SCHEMA.TABLE."
        yield f"name: {format_value(self.name)}"
        yield from ("", "source:", *(f"  {line}" for line in self.list_source()))
        yield from ("", "kafka:", *(f"  {line}" for line in self.list_kafka()))
        yield from ("", "# metrics: 9187", "", "pipelines:", f"  {format_value(self.name)}:")
        yield from (f"    {line}" for line in self.list_pipeline())
        yield from list_section(
            "The sink STOPS AT THE FIRST UPDATE unless you run this at the source. doc/sinks.md names the price.",
            [f"ALTER TABLE {name} REPLICA IDENTITY FULL;" for name in self.without_old_rows])
        yield from list_section(
            "Run this in the copy first. The sink STOPS if a tombstone is the first record of a missing table.\n"
            "It adds the other columns itself.", self.list_creations())
        yield from list_section(
            "These tables have or need REPLICA IDENTITY FULL, so the sink STOPS at a new NOT NULL column. Add such a\n"
            "column to the copy before the source gets it. examples/README.md has other settings for such tables.",
            [table.qualified for table in self.needing_tables if not table.without_old_rows or not table.has_identity])
        for step, columns in self.steps.items():
            yield from list_section(step, columns)
        yield from list_section(
            "These tables can't be sent until they have a replica identity. Give each a primary key that is neither\n"
            'deferrable nor generated, or use "set_replica_identity" above.',
            [table.qualified for table in self.keyless])
        yield from list_section("These tables are not sent.", self.left_out)
        yield from list_section(f"These tables are sent{', if the connector sends them' * bool(self.connector)}.",
                                [*map(describe_table, self.sent),
                                 *(f"{table.qualified}: as an outbox" for table in self.outboxes)])

    def summarize(self) -> Iterator[str]:
        secrets = sum(len(each.secrets) for each in self.guesses)
        keys = sum(len(each.secret_keys) for each in self.guesses)
        personal = sum(len(columns) for each in self.guesses for columns in each.personal.values())
        yield (f"tables: {len(self.sent + self.outboxes)} can be sent, {len(self.keyless)} lack a replica identity, "
               f"{len(self.left_out)} are left out. The end of the file lists them.")
        omitted = f"{secrets} proposed, because the records stay the connector's" if self.connector else (
            f"{secrets} omitted")
        yield f"columns that look like secrets: {omitted}" + f"; {keys} in keys, and SENT IN CLEAR" * bool(keys) + "."
        yield f"columns that look personal: {personal}" + ", and SENT IN CLEAR. Comments propose masks" * bool(
            personal) + "."
        yield "both are guesses by names, so read the file."
        if self.sink:
            yield (f"for the sink: {len(self.unwritable)} columns are omitted, {len(self.excluded)} tables are "
                   f"excluded, and {len(self.stored)} are stored.")
        if self.without_old_rows or self.needing_tables or any(self.steps.values()):
            yield "the sink NEEDS STEPS OF YOURS first. The end of the file lists them."
        variables = self.list_variables()
        yield "then " + f"set {', '.join(variables)}, and " * bool(variables) + 'run "kafka-relay plan".'

"""The command line: each subcommand with its arguments, its help, and the function that runs it.

A subcommand's module is imported only when it runs, so that "health" and the help don't pay for psycopg.
"make schema" writes these texts into doc/command.md.
"""
import sys
import textwrap
from argparse import ArgumentParser, ArgumentTypeError, Namespace, RawDescriptionHelpFormatter
from collections.abc import Sequence
from pkgutil import resolve_name
from typing import NoReturn

from . import __version__
from .problems import BadUsage, report_problems

OVERVIEW = """\
examples:
  kafka-relay plan
  kafka-relay verify --help
  kafka-relay start postgres -c shared_buffers=512MB

"start" is the image's entrypoint. It starts the server, passes all its
arguments on to that server, also --help, and applies the file.

exit codes:
"""

EXIT_CODES = (
    "success",
    'wrong arguments, a question without a yes, or any failure of "health"',
    "the relay's server can't be reached",
    "the file or the call was refused",
    '"plan --exit-code" has found changes, or "verify" or "repair" a topic that differs from its table',
    '"verify" or "repair" has found no such topic, but one that isn\'t proved equal, or no table')


class Parser(ArgumentParser):
    def error(self, message: str) -> NoReturn:
        """argparse would exit with 2, which here means that the server is down."""
        raise BadUsage(f'{message}\n{self.format_usage()}"{self.prog} --help" has an example.')


def parse_name(text: str) -> str:
    """A script's unset variable must not stand for all pipelines or tables."""
    if not text:
        raise ArgumentTypeError("must not be empty")
    return text


def parse_count(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) < 2**31:
        raise ArgumentTypeError("must be a whole number above 0")
    return int(text)


def add_switch(parser: Parser, name: str, text: str) -> None:
    parser.add_argument(name, action="store_true", help=text)


def add_json(parser: Parser) -> None:
    add_switch(parser, "--json", "print the result as one JSON object")


def add_yes(parser: Parser) -> None:
    add_switch(parser, "--yes", "don't ask; for scripts")


def add_allow(parser: Parser) -> None:
    parser.add_argument("--allow", metavar="CODE", type=lambda codes: codes.split(","), default=[],
                        help='permit the changes for which "plan" or "apply" has shown this code')


def add_pipeline(parser: Parser) -> None:
    parser.add_argument("pipeline", metavar="PIPELINE", type=parse_name, help="the pipeline's name")


def add_table(parser: Parser) -> None:
    parser.add_argument("table", metavar="TABLE", nargs="?", type=parse_name,
                        help="a name as in SQL, in public unless it has a schema; by default all tables")


def add_patience(parser: Parser) -> None:
    parser.add_argument("--timeout", metavar="SECONDS", type=parse_count, default=60,
                        help="how long to wait until Kafka has all changes (default: %(default)s)")
    add_switch(parser, "--force", "go on after that wait even if changes are lost")


class CommandLine:
    def __init__(self) -> None:
        codes = [textwrap.fill(f"  {code}  {meaning}", 79, subsequent_indent="     ")
                 for code, meaning in enumerate(EXIT_CODES)]
        self.parser = Parser(prog="kafka-relay", epilog=OVERVIEW + "\n".join(codes), allow_abbrev=False,
                             description="Runs the relay that the file RELAY_CONFIG_FILE describes.",
                             formatter_class=RawDescriptionHelpFormatter)
        self.parser.add_argument("--version", action="version", version=f"%(prog)s {__version__}")
        self.commands = self.parser.add_subparsers(title="commands", metavar="COMMAND", required=True)
        self.groups: dict[str, list[str]] = {}
        for heading, add_group in (("Write the file", self.add_writing), ("Run the relay", self.add_setup),
                                   ("Work with topics", self.add_daily_work),
                                   ("Upgrade and remove", self.add_lifecycle)):
            earlier = len(self.commands.choices)
            add_group()
            self.groups[heading] = list(self.commands.choices)[earlier:]

    def add(self, name: str, function: str, summary: str, more: str, example: str) -> Parser:
        """function: "module:name". It takes the arguments, and may return an exit code."""
        parser = self.commands.add_parser(
            name, help=summary, description=textwrap.fill(f"{summary[0].upper()}{summary[1:]}. {more}", 79,
                                                          break_on_hyphens=False),
            epilog=f"example:\n  kafka-relay {name} {example}".rstrip(), formatter_class=RawDescriptionHelpFormatter,
            allow_abbrev=False)
        parser.set_defaults(function=f"{__package__}.{function}", parser=parser, starts_server=False)
        return parser

    def add_writing(self) -> None:
        parser = self.add("init", "init:print_first_file", "print a first file for a source",
                          "The command changes nothing, reads no rows, and needs only a login. Put the password into "
                          "the variable SOURCE_PASSWORD.",
                          "postgresql://relay@db.example/shop --brokers kafka.example:9092 >relay.yaml")
        parser.add_argument("url", metavar="URL", nargs="?", type=parse_name,
                            help="a URL, a JDBC URL or a connection string; by default the connector's database")
        parser.add_argument("--brokers", metavar="ADDRESSES", type=parse_name,
                            help="Kafka's bootstrap.servers (default: ${KAFKA_BROKERS})")
        parser.add_argument("--name", type=parse_name, help="the relay's name (default: the database's)")
        parser.add_argument("--include", metavar="PATTERN", type=parse_name,
                            help="a regular expression for schema.table (default: the application's schemas)")
        parser.add_argument("--connector", metavar="FILE", type=parse_name,
                            help="the configuration of a Debezium connector from which the pipeline takes over")
        parser.add_argument("--sink", metavar="NAME", type=parse_name,
                            help="suit the file to jdbc, clickhouse, flink_json, flink_avro or spark")
        parser.add_argument("-c", dest="settings", metavar="NAME=VALUE", action="append", default=[],
                            help="a setting of the temporary server that guesses the secrets")

        parser = self.add("validate", "validate:validate_file", "check a file without the source, Kafka or secrets",
                          "A value whose variable or file is absent isn't checked, and is listed.",
                          "relay.yaml")
        parser.add_argument("file", metavar="FILE", nargs="?", type=parse_name, help="by default RELAY_CONFIG_FILE")
        parser.add_argument("-c", dest="settings", metavar="NAME=VALUE", action="append", default=[],
                            help="a setting of the temporary server that checks the options")

        self.add("schema", "validate:print_schema", "print the file's JSON Schema",
                 "With that schema an editor completes keys and marks mistakes.", ">relay.schema.json")

    def add_setup(self) -> None:
        of_server = "Further arguments, such as -c NAME=VALUE, go to a temporary server"
        parser = self.add("prepare", "prepare:print_preparation", "print the SQL that prepares the source",
                          f"The source's administrator runs that SQL. {of_server}.", "relay >prepare.sql")
        parser.add_argument("role", metavar="ROLE", type=parse_name, help="the relay's role at the source")
        parser.set_defaults(starts_server=True)

        parser = self.add("plan", "plan:show_plan", 'show what "apply" would do or refuse',
                          f"Nothing is changed. {of_server}, before the relay's first start.", "--json --exit-code")
        add_allow(parser)
        add_json(parser)
        add_switch(parser, "--exit-code", "exit with 4 if there are changes")
        parser.set_defaults(starts_server=True)

        parser = self.add("apply", "apply:run_apply", "make the relay and its pipelines agree with the file",
                          "A change that takes tables out or may reveal data needs a code.", "--allow 5d41402a")
        add_allow(parser)

        self.add("health", "health:check_health", "print the states, and fail unless all work",
                 "Use it as a probe for readiness, and not for liveness.", "")
        parser = self.add("status", "status:show_status", "print states, lag, tables and warnings, with their remedies",
                          'The first line is "degraded" while a topic may differ from its table. '
                          "The text fits on the screen, and the exit code is 0 in any state.", "--all")
        add_switch(parser, "--all", "print all tables and warnings")
        add_json(parser)

    def add_daily_work(self) -> None:
        parser = self.add("tail", "tail:print_records", "print the newest committed records of a topic",
                          "Each record is one line of JSON, the oldest first. A key or value that isn't JSON becomes a "
                          "string, in hex if it is binary.", "shop orders -n 3")
        add_pipeline(parser)
        parser.add_argument("table", metavar="TABLE", nargs="?", type=parse_name, help="the table whose topic is read")
        parser.add_argument("--topic", type=parse_name, help="another topic of the pipeline, such as an outbox's")
        parser.add_argument("-n", "--records", metavar="COUNT", type=parse_count, default=10,
                            help="how many records (default: %(default)s)")

        parser = self.add("verify", "daily:verify", "compare topics with their tables",
                          "It reads both in full, sends nothing, and ends the warnings that an equal topic disproves. "
                          "Outboxes don't count.", "shop orders")
        parser.add_argument("pipeline", metavar="PIPELINE", nargs="?", type=parse_name, help="by default all pipelines")
        add_table(parser)
        add_json(parser)

        parser = self.add("repair", "daily:repair", "send the rows that a topic lacks or has with other values",
                          "The command verifies first, and prints the counts after the repair.", "shop orders")
        add_pipeline(parser)
        add_table(parser)
        add_switch(parser, "--delete-stale", "also delete the keys that only the topic has")
        add_switch(parser, "--expired", "also send the rows whose records have expired")
        add_yes(parser)

        parser = self.add("resync", "daily:resync", "send all rows of tables again",
                          'The snapshot runs in the background, and "status" shows its progress.',
                          "shop orders --where 'id > 1000'")
        add_pipeline(parser)
        add_table(parser)
        parser.add_argument("--where", metavar="CONDITION", type=parse_name, help="send only these rows of the table")
        add_yes(parser)

        parser = self.add("rebuild", "daily:rebuild", "renew a table's topic under its own name",
                          "The topic gets its settings and all rows, and loses its older records.", "shop orders")
        add_pipeline(parser)
        parser.add_argument("table", metavar="TABLE", type=parse_name, help="the table whose topic is renewed")
        add_switch(parser, "--delete-archived", "also delete rows that may exist only in the topic")
        add_switch(parser, "--force", "don't wait for consumer groups that lag")
        add_yes(parser)

        add_pipeline(self.add("pause", "daily:pause", "stop a pipeline until it is resumed",
                              "Its changes wait in the WAL, which grows meanwhile.", "shop"))
        parser = self.add("resume", "daily:resume", "start a pipeline after a pause or a fault",
                          "The pipeline goes on where it has stopped.", "shop")
        add_pipeline(parser)
        add_yes(parser)

        parser = self.add("dismiss", "daily:dismiss", 'take warnings out of "status"',
                          "This repairs nothing. The kind rule_lost needs a confirmation.",
                          "shop orders --kind truncated")
        add_pipeline(parser)
        add_table(parser)
        parser.add_argument("--kind", type=parse_name, help="by default all kinds")
        add_yes(parser)

        parser = self.add("sql", "statement:run_statement", "run a statement on the relay's server",
                          "The statement runs as a superuser, without a question. Tables need their schema. Use this "
                          "for a hint, and keep options in the file.", "\"CALL kafka.skip('shop')\"")
        parser.add_argument("statement", metavar="STATEMENT", type=parse_name, help="its rows are printed with tabs")

    def add_lifecycle(self) -> None:
        add_yes(self.add("begin-upgrade", "lifecycle:begin_upgrade", "release the source for a major upgrade",
                         "Stop all writes first. The command waits until Kafka has all changes, and drops the relay's "
                         "slot.", "--yes"))
        parser = self.add("finish-upgrade", "lifecycle:finish_upgrade", "give the relay a slot at the upgraded source",
                          'The command asks whether anybody has written since "begin-upgrade". A script answers by an '
                          "option.", "--unchanged")
        answers = parser.add_mutually_exclusive_group()
        answers.add_argument("--unchanged", action="store_true", help="vouch that nobody has written")
        answers.add_argument("--written", action="store_true", help="somebody may have written")
        add_yes(parser)

        parser = self.add("drop", "lifecycle:drop_pipeline", "drop a pipeline",
                          "The command first waits until Kafka has all changes. The topics stay.", "shop_audit")
        add_pipeline(parser)
        add_patience(parser)
        add_yes(parser)

        parser = self.add("remove", "lifecycle:remove_relay", "remove the relay with all its pipelines",
                          "The command waits until Kafka has all changes, and prints the SQL for what only the "
                          "source's administrator can drop. The topics stay.", "--yes >clean.sql")
        add_patience(parser)
        add_yes(parser)

        parser = self.add("recreate", "lifecycle:recreate", 'create again what "drop" or "remove" has taken away',
                          "The file is applied, and the new pipelines begin as at a first start.", "--yes")
        add_allow(parser)
        add_yes(parser)

    def parse(self, words: Sequence[str]) -> Namespace:
        """The server's long options have the form --NAME=VALUE, so any other is a mistyped one of ours."""
        arguments, others = self.parser.parse_known_args(words)
        if others and not arguments.starts_server and not words[0].startswith("-"):
            # argparse overlooks an optional TABLE that follows an option.
            arguments, others = arguments.parser.parse_known_intermixed_args(words[1:])
        unknown = [word for word in others if not arguments.starts_server or word.startswith("--") and "=" not in word]
        if unknown:
            arguments.parser.error(f"unrecognized arguments: {' '.join(unknown)}")
        arguments.of_server = others
        return arguments


def run_command(words: Sequence[str]) -> int | None:
    arguments = CommandLine().parse(words)
    status: int | None = resolve_name(arguments.function)(arguments)
    return status


def main() -> int:
    return report_problems(lambda: run_command(sys.argv[1:]))

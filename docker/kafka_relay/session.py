"""The connection to the relay's server, and the memory of what was applied.

The memory is the comment on the foreign server. By it an option that has left the settings is reset, and one that
somebody has set by SQL stays. Everybody can read that comment, so it has only the names of properties and secrets.
"""
import json
import os
import pwd
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import psycopg
from psycopg import sql
from psycopg.errors import Diagnostic
from psycopg.types.json import Jsonb

from . import __version__
from .login import format_options, needs_server_user, read_script
from .options import Options, drop_nulls
from .problems import NoServer, Problem, log
from .sql_hints import REPORTS_WARNINGS, choose_hint

Row = tuple[Any, ...]
Facts = dict[str, Any]

UPDATE_SECONDS = 30


class SqlProblem(Problem):
    """An error of the server without its context, which may quote a statement with secrets."""

    def __init__(self, error: psycopg.Error) -> None:
        super().__init__(error.diag.message_primary or str(error).strip(), error.diag.message_detail,
                         choose_hint(error.diag))
        self.sqlstate = error.sqlstate


class Notice(Problem):
    def __init__(self, notice: Diagnostic) -> None:
        # That function sends one message for each kind of warning already.
        place = None if notice.source_function == REPORTS_WARNINGS else f"{notice.source_file}:{notice.source_line}"
        super().__init__(notice.message_primary or "", notice.message_detail, choose_hint(notice), place)
        self.item = notice.column_name or ""  # if it is a row of kafka.check() (tk_warn_of_rows)


@contextmanager
def as_server_user() -> Iterator[None]:
    """Only the login needs that user, in the image. The files with the settings may be readable only by root."""
    switches = needs_server_user()
    if switches:
        os.seteuid(pwd.getpwnam("postgres").pw_uid)
    try:
        yield
    finally:
        if switches:
            os.seteuid(0)


class Session:
    def __init__(self, login: dict[str, str]) -> None:
        self.login = login
        self.messages: list[Problem] | None = None  # the server's warnings, while they are collected
        conninfo = psycopg.conninfo.make_conninfo(options=format_options(), connect_timeout=10, client_encoding="UTF8",
                                                  application_name="kafka-relay", **login)
        try:
            with as_server_user():
                self.connection = psycopg.connect(conninfo, autocommit=True, prepare_threshold=None)
        except psycopg.OperationalError as error:
            raise NoServer(str(error).strip(), hint="Run this in the relay's container, whose server needs some "
                                                    "seconds to start. The container's log shows that.") from None
        self.connection.add_notice_handler(self.take_notice)

    def __enter__(self) -> "Session":
        try:
            if self.connection.info.server_version >= 170000:
                self.run("SET transaction_timeout = 0")
            self.run(read_script("session.sql"))

            # Statements have passwords, so this session writes nothing to the server's log.
            self.run("SET log_min_messages = panic; SET pg_stat_statements.track = none")

            # A pattern that the extension would refuse becomes an objection (rules.py, excludes.py).
            self.run("SET transactional_kafka.check_patterns = off")

            # A hint's pattern is pasted into the file, unless a variable has the options in JSON.
            if not os.environ.keys() & {"RELAY_OPTIONS", "RELAY_OPTIONS_FILE"}:
                self.run("SET kafka_relay.proposes_yaml = on")
        except Problem:
            self.connection.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.connection.close()

    def take_notice(self, notice: Diagnostic) -> None:
        message = Notice(notice)
        if self.messages is None:
            log(message.format(notice.severity or "NOTICE"))
        elif notice.severity_nonlocalized == "WARNING":
            self.messages.append(message)

    @contextmanager
    def collect_warnings(self) -> Iterator[list[Problem]]:
        """Keeps the server's messages out of the log."""
        outer, self.messages = self.messages, []
        try:
            yield self.messages
        finally:
            self.messages = outer

    def run(self, statement: str | sql.Composed, *values: object) -> list[Row]:
        """Returns the rows. A dict is passed as jsonb."""
        parameters = [Jsonb(value) if isinstance(value, dict) else value for value in values]
        try:
            cursor = self.connection.execute(statement, parameters or None)
            return cursor.fetchall() if cursor.description is not None else []
        except psycopg.Error as error:
            raise SqlProblem(error) from None
        except UnicodeEncodeError:
            raise Problem("a setting is not text in UTF-8") from None

    def fetch(self, statement: str, *values: object) -> Any:  # noqa: ANN401
        """Returns the first value, or None if there is no row."""
        rows = self.run(statement, *values)
        return rows[0][0] if rows else None

    def fetch_list(self, statement: str, *values: object) -> list[Any]:
        return [row[0] for row in self.run(statement, *values)]

    def fetch_objects(self, query: str, *values: object) -> list[Facts]:
        """Returns each row as JSON has it, with the names of its columns."""
        return self.fetch_list(f"SELECT to_json(r) FROM ({query}) r", *values)

    @contextmanager
    def transaction(self, rolls_back: bool = False) -> Iterator[None]:
        """Inside another transaction this is a savepoint."""
        try:
            with self.connection.transaction(force_rollback=rolls_back):
                yield
        except psycopg.Error as error:
            raise SqlProblem(error) from None

    def read_version(self) -> str | None:
        """Returns the version of the extension's catalog, or None without the extension."""
        version: str | None = self.fetch("SELECT extversion FROM pg_extension WHERE extname = 'transactional_kafka'")
        return version

    def has_extension(self) -> bool:
        """Waits while the server updates an older catalog, and raises the reason if that fails."""
        deadline = time.monotonic() + UPDATE_SECONDS
        while (version := self.read_version()) not in (None, __version__):
            failures = self.run("SELECT reason, hint FROM kafka.pipelines WHERE state = 'retrying'")
            if failures and self.read_version() == version:
                raise Problem(failures[0][0], hint=failures[0][1])
            if time.monotonic() > deadline:
                raise Problem(f"the extension's catalog has version {version}, and is not updated to {__version__} yet",
                              hint="The container's log has the reason. The server tries again by itself.")
            time.sleep(0.2)
        return version is not None

    def install_extension(self) -> None:
        if self.has_extension():
            return
        with self.transaction(), self.collect_warnings() as warnings:
            self.run("CREATE SCHEMA IF NOT EXISTS kafka")

            # Another role may have created the schema since the first look.
            self.run(read_script("session.sql"))
            self.run("CREATE EXTENSION transactional_kafka")
        for warning in warnings:
            log(warning.format("WARNING"))

    def split_pattern(self, pattern: str) -> list[str]:
        return self.fetch_list("SELECT kafka.split_pattern(%s)", pattern)

    def rank_mask(self, mask: object) -> float:
        return float(self.fetch("SELECT kafka.rank_mask(%s::jsonb)", json.dumps(mask)))

    def has_own_server(self) -> bool:
        """The server's owner chooses where secrets and rows go, and writes the comment."""
        is_own = self.fetch("SELECT rolsuper FROM pg_foreign_server JOIN pg_roles r ON r.oid = srvowner "
                            "WHERE srvname = 'events'")
        if is_own is False:
            raise Problem('foreign server "events" belongs to a role that is not a superuser',
                          hint="Give that server another name.")
        return bool(is_own)

    def recall(self) -> Options:
        comment = self.has_own_server() and self.fetch(
            "SELECT obj_description(oid, 'pg_foreign_server')::jsonb FROM pg_foreign_server WHERE srvname = 'events'")
        return comment or {}

    def remember(self, facts: Options) -> None:
        """None forgets a fact."""
        earlier = self.recall()
        memory = drop_nulls(earlier | facts)
        if memory != earlier:
            self.run(sql.SQL("COMMENT ON SERVER events IS {}").format(json.dumps(memory)))

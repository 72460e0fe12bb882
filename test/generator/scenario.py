"""A scenario is one table in a schema of its own, and the statements that happen to it.

The verdict needs only what this file notes: the columns that the catalog has shown, and the facts that committed
statements have declared. So any list of statements can be run again and judged, also with some left out.
"""
import json
import re
from dataclasses import dataclass, field

from database import CONNECTION_FAILURE, SqlError, identifier, literal
from values import TYPES

# name, options: those of the table; warns: the kinds of warnings for which a statement gave cause; repeats: rows may
# come again; gaps: versions may be left out; keyless: records may have no key; auto_delete: that option of the table;
# losses: the causes for which its topic may have the only copy of keys; only_copies: the table's names and the versions
# of such rows; widened_rows: the rows up to this number were written before the key got another type;
# new_values: a rewrite has made values that no cast gives; new_keys: also in the key; truncated_tree: a partitioned
# table was truncated as a whole; misplaced: a relay may have published the table late; left_with: the value of warns
# when the table last left the pipeline; cancelled: a snapshot may have been cancelled;
# lacks_ranges, joins_late, only_doubted: see supplied.py
FIRST_FACTS = {"name": "t", "options": {}, "warns": frozenset(), "repeats": False, "gaps": False, "keyless": False,
               "auto_delete": (), "losses": frozenset(), "only_copies": frozenset(), "widened_rows": 0,
               "new_values": False, "new_keys": False, "truncated_tree": False, "misplaced": False,
               "left_with": (), "cancelled": False, "lacks_generated": False}

DESCRIBE = """PREPARE describe(text) AS
SELECT attrelid, attnum, attname, format_type(atttypid, atttypmod), attnotnull, attgenerated <> ''
FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped ORDER BY attnum"""


@dataclass(frozen=True)
class Column:
    number: int  # stays when the column is renamed, and when a new table takes the name of the old one
    name: str
    type_name: str
    not_null: bool
    generated: bool

    @property
    def type(self):
        return TYPES[self.type_name]

    @property
    def sql(self):
        return identifier(self.name)


@dataclass
class Step:
    turn: int
    sql: str  # $pipeline and $schema stand for names that differ between runs
    other: bool = False  # in the second session
    facts: dict = field(default_factory=dict)
    outcome: str = ""


class Scenario:
    def __init__(self, seed, schema, round_):
        self.seed = seed
        self.schema = schema
        self.round = round_
        self.facts = FIRST_FACTS
        self.saved_facts = []  # at BEGIN and at each savepoint
        self.columns = []
        self.shapes = []  # each pair of columns and options that the table has had
        self.shape_lsns = []  # This has the position in the WAL at which the table first had each shape.
        self.numbers = {}
        self.table_oid = None
        self.steps = []
        self.other = None  # the second session, while it has a transaction
        self.prepared = False
        self.features = set()  # those that were used
        self.failures = []  # pairs of a kind and a text
        self.events = []  # what the consumer has read
        self.rows = {}  # the table
        self.differences = []
        self.verification = None  # the result of kafka.verify()
        self.repairs = {}  # what auto_repair has done
        self.warnings = []  # pairs of a kind and a reason ...
        self.remaining_warnings = []  # ... and those that a resync hasn't settled
        self.relayed = None  # the same scenario as a relay has had it
        self.is_copied_again = False  # by that relay
        self.versions = {}  # v -> the TOASTable values that an UPDATE has returned with it
        self.comparison = None  # of the changes that both pipelines have sent

    def __getitem__(self, fact):
        return self.facts.get(fact)

    @property
    def table(self):
        return identifier(self["name"])

    @property
    def topic(self):
        if self["outbox"]:
            return self.expand("outbox.event.$pipeline.$schema")
        default = "$pipeline.$schema." + re.sub(r"[^A-Za-z0-9._-]", "_", self["name"])
        return self.expand(self["options"].get("topic") or default)

    def expand(self, text, pipeline=None):
        return text.replace("$pipeline", pipeline or self.round.pipeline).replace("$schema", self.schema)

    def has_open_transaction(self):
        return self.other is not None or self.prepared

    def prepare_session(self, session, impatient):
        # One thread drives both sessions, so neither may wait for the other.
        if not session.in_transaction():
            session.set("search_path", self.schema + ", public")
            session.set("lock_timeout", "1" if impatient or self.has_open_transaction() else "0")

    def run(self, sql, other=False, **facts):
        """Runs a statement and returns whether it has succeeded. Its facts hold if its transaction commits."""
        step = Step(self.round.turn, sql, other, facts)
        self.steps.append(step)
        if other and self.other is None:
            self.other = self.round.lend_session()
        session = self.other if other else self.round.main
        had_failed = session.has_failed()
        self.prepare_session(session, other)
        try:
            self.round.execute(self, session, sql)
            step.outcome = "".join("WARNING: " + text for text in session.warnings)
        except SqlError as error:
            if error.sqlstate == CONNECTION_FAILURE:
                raise
            if error.sqlstate.startswith("XX"):
                self.failures.append(("internal error", str(error)))
            step.outcome = f"ERROR {error}"
        succeeded = not step.outcome.startswith("ERROR")
        if other and not session.in_transaction():
            self.round.return_session(session)
            self.other = None
        if succeeded and "PREPARE" in sql[:20]:
            self.prepared = sql.startswith("PREPARE") and not had_failed
        elif succeeded and not other:
            self.follow("ROLLBACK" if had_failed and sql == "COMMIT" else sql, facts)
        return succeeded

    def follow(self, sql, facts):
        verb = sql.split()[0]
        if verb in ("BEGIN", "SAVEPOINT"):
            self.saved_facts.append((self.facts, self.columns, self.table_oid))
        elif verb == "ROLLBACK" and self.saved_facts:
            self.facts, self.columns, self.table_oid = self.saved_facts[-1 if " TO " in sql else 0]
        elif verb == "RELEASE":
            self.saved_facts.pop()
        if not self.round.main.in_transaction():
            self.saved_facts = []
        if facts:
            self.facts = self.facts | facts | {"warns": self["warns"] | set(facts.get("warns", ())),
                                               "repeats": self["repeats"] or bool(facts.get("repeats"))}
        if verb == "ALTER" and self.round.turn > 0 or "options" in facts:
            self.describe()

    def describe(self):
        rows = self.round.main.query(f"EXECUTE describe({literal(self.table)})")
        if not rows:
            return
        if rows[0][0] != self.table_oid:
            by_name = {column.name: column.number for column in self.columns}
            self.numbers |= {(oid, attnum): by_name[name] for oid, attnum, name, *_ in rows if name in by_name}
            self.table_oid = rows[0][0]
        self.columns = [Column(self.numbers.setdefault((oid, attnum), len(self.numbers)), name, type_name,
                               not_null == "t", generated == "t")
                        for oid, attnum, name, type_name, not_null, generated in rows]
        if (self.columns, self["options"]) not in self.shapes:
            self.shapes.append((self.columns, self["options"]))
            self.shape_lsns.append(int(self.round.main.value("SELECT pg_current_wal_insert_lsn() - '0/0'")))

    def lose_other_session(self):
        """The server has crashed."""
        if self.other is not None:
            self.steps.append(Step(self.round.turn, "ROLLBACK", other=True))
            self.other = None

    def end_turn(self, last):
        if self.round.main.in_transaction():
            self.run("COMMIT")
        if last and self.other is not None:
            self.run("COMMIT", other=True)
        if last and self.prepared:
            self.run("COMMIT PREPARED '$schema'", other=True)

    def replay(self, steps):
        """Does what story.tell() does, by a list of steps."""
        for turn in range(self.round.turns + 1):
            for step in steps:
                if step.turn == turn:
                    self.run(step.sql, step.other, **step.facts)
            yield

    def script(self):
        """Returns the SQL that repeats this scenario, with what happened to the pipeline."""
        lines = ["CREATE SCHEMA $schema;", "SET search_path = $schema, public;"]
        for turn in range(self.round.turns + 2):
            lines += self.round.tell(turn, self)
            for step in self.steps:
                if step.turn == turn:
                    lines.append(("/* second session */ " if step.other else "") + step.sql
                                 + ("" if step.sql.startswith("COPY") else ";")
                                 + (" -- " + step.outcome.replace("\n", " ") if step.outcome else ""))
        return self.expand("\n".join(lines))


def json_literal(data):
    return literal(json.dumps(data, ensure_ascii=False))

"""The remedy of each kind of warning, as subcommands and keys of the file.

The extension chooses between a repair, a resync and a dismissal, and stores that choice in kafka.warning.remedy
(src/warnings/warning_hints.c). Its own hint is passed on only where it names a step at the source.
"""
from collections.abc import Callable
from dataclasses import dataclass, field

from .options import Options
from .patterns import escape_pattern
from .state_remedies import Copy, mend_copy
from .steps import Step, quote_literal, run, run_sql, write

MAX_TOPIC, NEW_SUFFIX = 249, "-2"


@dataclass
class Warned:
    """A row of kafka.warnings, with the facts on which its remedy depends."""

    pipeline: str
    kind: str
    oid: int
    table: str  # as SQL writes it. A dropped table has only its OID.
    hint: str = ""
    remedy: str | None = None  # None: an earlier version has stored the warning
    name: str | None = None  # as patterns see it
    is_sent: bool = True
    topic: str | None = None
    key: list[str] | None = None
    options: Options = field(default_factory=dict)  # of the table
    topic_prefix: str = ""
    store: str | None = None  # the relay's option with this table, if the relay can't read it otherwise
    copy: Copy = field(default_factory=Copy)
    is_healing: bool = False  # the extension expects auto_repair to settle the warning
    is_rebuilding: bool = False  # a rebuild of the table is running
    is_foreign: bool = False  # the member that has caused the warning
    lacks_topic: bool = False  # the table is new, and waits for a topic that Kafka refuses
    lacks_column: bool = False  # the table is sent without a column that the relay doesn't get
    kept_columns: list[str] = field(default_factory=list)  # those that kept_hidden or hidden_name is about
    hidden_key: dict[str, str] = field(default_factory=dict)  # each such column, with the option that hides it

    @property
    def argument(self) -> str:
        return self.table if self.table.isprintable() else str(self.oid)

    def run(self, text: str, command: str, *options: str) -> Step:
        return run(text, command, self.pipeline, self.argument, *options)

    def call(self, text: str, function: str, *arguments: str) -> Step:
        values = ", ".join([quote_literal(self.pipeline), quote_literal(self.argument), *arguments])
        return run_sql(text, f"SELECT kafka.{function}({values})")

    def dismiss(self, text: str = "Then dismiss the warning") -> Step:
        return self.run(text, "dismiss", "--kind", self.kind)

    def set_table(self, text: str, option: str, value: object) -> Step:
        return write(text, ["pipelines", self.pipeline, "tables", self.table, option], value)

    def set_pipeline(self, text: str, options: Options) -> Step:
        return write(text, ["pipelines", self.pipeline], options)


Remedy = Callable[[Warned], list[Step]]


def store_first(w: Warned) -> list[Step]:
    text = ("The relay can't read this table by ranges, so first let it store the table, and wait for that copy. "
            "Keep the patterns that you have added meanwhile")
    return [write(text, ["source", "store"], w.store)] if w.store else []


def move_table(w: Warned, why: str) -> list[Step]:
    topic = (w.topic or "<topic>")[:MAX_TOPIC - len(NEW_SUFFIX)] + NEW_SUFFIX
    return [*store_first(w), w.set_table(f"{why}, so move the table and its consumers to a new topic", "topic", topic),
            w.run("Then send all rows", "resync")]


def move_pipeline(w: Warned, why: str, options: Options) -> list[Step]:
    return [w.set_pipeline(f"{why}, so move all tables and their consumers to new topics",
                           options | {"topic_prefix": w.topic_prefix + NEW_SUFFIX}),
            run("Then send all rows", "resync", w.pipeline)]


def leave_second_format(w: Warned) -> list[Step]:
    return [*move_pipeline(w, "A schema registry refuses a second format", {}),
            Step('If the option "topic" or a rule names a topic, change that too.')]


def await_repair(w: Warned) -> list[Step]:
    return [Step('"auto_repair" is about to repair this table. Go on only if the warning stays.')] * w.is_healing


def rebuild(w: Warned, text: str) -> list[Step]:
    if w.is_rebuilding:
        return [Step("A rebuild of this table is running, so wait for its end.")]
    return [*store_first(w), w.run(text, "rebuild")]


def send_rows(w: Warned) -> list[Step]:
    if w.remedy == "own":
        return leave_second_format(w)
    if w.remedy == "repair" or w.remedy is None and w.key and w.topic:
        return [*(store_first(w) or await_repair(w)), w.run("Send the rows that differ", "repair")]
    return [*store_first(w), w.run("Send all rows again", "resync")]


def delete_keys(w: Warned) -> list[Step]:
    if w.remedy == "own":
        return leave_second_format(w)
    if w.remedy == "rebuild":
        return rebuild(w, "No repair reaches these keys, so renew the topic")
    if w.remedy == "move":
        return move_table(w, "Another table or database has this topic too")
    if w.remedy == "accept":
        return [w.dismiss("Let consumers discard what they have from records without a key. Then dismiss the warning")]
    if w.remedy == "accept_expired":
        return [w.dismiss("Records have expired or are in a former cluster, so no repair finds the keys that only "
                          "consumers still have. Let consumers delete the rows that the table lacks. Then dismiss the "
                          "warning")]
    if w.remedy == "dismiss" or w.remedy is None and not (w.key and w.topic):
        return [w.dismiss("A repair needs a key and a topic that is not shared, so accept the difference")]
    return [*(store_first(w) or await_repair(w)),
            w.run("Make the topic equal to the table. This deletes the rows that only the topic has, which may be "
                  "their only copy", "repair", "--delete-stale")]


def after(text: str, remedy: Remedy) -> Remedy:
    return lambda w: [Step(text), *remedy(w)]


def accept(text: str) -> Remedy:
    return lambda w: [w.dismiss(text)]


def choose_key(w: Warned) -> list[Step]:
    return [w.set_table("Choose another key", "key", ["<column>"])]


def mend_skipped(w: Warned) -> list[Step]:
    if w.options.get("route") == "outbox":
        return [w.dismiss("Insert the missing events again at the source. Then dismiss the warning")]
    return delete_keys(w)


def leave_topic(w: Warned) -> list[Step]:
    if w.is_sent and w.topic:
        return [w.dismiss(f'Let its consumers read the topic "{w.topic}". Then dismiss the warning')]
    return [w.dismiss("The topic may have the only copy of these rows. To accept that they stay")]


def mend_replaced(w: Warned) -> list[Step]:
    if w.options.get("route") == "outbox":
        return [w.dismiss("Let consumers skip the events whose ids they know. Then dismiss the warning")]
    return delete_keys(w)


def mend_changed_key(w: Warned) -> list[Step]:
    return [*([Step("Give the table a key again at the source.")] if w.copy.inserts_only else []), *delete_keys(w)]


def mend_missing_value(w: Warned) -> list[Step]:
    if w.remedy in ("own", "accept"):
        return [w.dismiss("No repair brings the values of rows that are gone, so only a backup has them. Accept that")]
    return [Step('If a value was cut, first raise "message.max.bytes" below "kafka", and the topic\'s limit.'),
            *send_rows(w)]


def mend_nulled_value(w: Warned) -> list[Step]:
    if w.remedy == "move":
        return move_pipeline(w, "JSON has a form for such values", {"format": "json"})
    if w.remedy == "dismiss":
        return [w.dismiss("Insert the events again at the source with other values. Then dismiss the warning")]
    return [Step('Replace these values at the source. You can instead accept them by the table\'s '
                 '"ignore_warnings", or keep rounded intervals whole by the pipeline\'s "intervals: string".'),
            *store_first(w), w.run("Then send all rows again", "resync")]


def hide_copy(w: Warned) -> list[Step]:
    if not w.is_sent:
        return [w.dismiss("The topic may have these values in clear. To accept that")]
    return [w.set_table("Hide the copy. Values that are sent already stay in the topic", "mask", {"<column>": "omit"}),
            w.dismiss()]


def remove_clear_values(w: Warned) -> list[Step]:
    if w.remedy == "own":
        return [Step(w.hint)]
    if not w.is_sent:
        return hide_copy(w)
    ending = ("Copies of the table keep an omitted or renamed column until you clear it there. The warning ends when "
              "Kafka has dropped these records.")
    if not (w.key and w.topic):
        return [w.dismiss(f"{ending} To accept that they stay until then")]
    return rebuild(w, f"{ending} To remove them now")


def keep_hidden(w: Warned) -> list[Step]:
    columns = ", ".join(map(quote_literal, w.kept_columns or ["<column>"]))
    return [w.dismiss("If the values are to stay hidden"),
            w.call("Otherwise reveal them", "unmask", f"ARRAY[{columns}]")]


def stop_expiry(w: Warned) -> list[Step]:
    return [Step(f'Let Kafka\'s administrator set cleanup.policy=compact for topic "{w.topic}".'), *store_first(w),
            w.run("Then send the rows that are gone", "repair", "--expired"), w.dismiss()]


def alter_at_source(w: Warned) -> list[Step]:
    """The extension's statement is for the source, unless the option "columns" is in the way."""
    if "columns" in w.options and not w.copy.inserts_only:
        return [Step('The table\'s key "columns" must have all columns of the replica identity at the source. With '
                     'REPLICA IDENTITY FULL, hide columns by "mask" in its place. Change the file, and apply it.')]
    return [Step(w.hint)]


def allow_key(w: Warned) -> list[Step]:
    ruled = [column for column, option in w.hidden_key.items() if option == "column_rules"]
    steps = [Step(f'Give column "{column}" the mask "hash" in the file, or remove its mask, and apply the file.')
             if option == "mask" else
             w.call(f'Give column "{column}" the mask "hash" in the file. Or, if it may be sent in clear', "unmask",
                    f"ARRAY[{quote_literal(column)}]")
             for column, option in w.hidden_key.items() if column not in ruled]
    if ruled:
        pattern = f"{escape_pattern(f'{w.name}.')}({'|'.join(map(escape_pattern, ruled))})"
        steps.append(w.set_pipeline('A key can have the mask "hash". If it may be sent in clear, make this the first '
                                    "rule", {"column_rules": [{"pattern": pattern, "mask": "none"}]}))
    return steps


def mend_unsent(w: Warned) -> list[Step]:
    if w.hidden_key:
        return allow_key(w)
    if w.copy.type_statements or w.copy.state == "not_copied":
        return mend_copy(w.copy)
    if w.lacks_topic:
        return [Step("Create the topic, or remove the cause of the refusal. The pipeline then sends the table's rows "
                     "by itself."), w.set_table("Or choose another topic", "topic", "<topic>")]
    if w.copy.inserts_only and not w.is_sent:
        return [Step(w.hint), Step('"set_replica_identity: true" below "source" does that for all such tables, unless '
                                   'the relay reads a publication of yours.')]
    if w.lacks_column:
        return [w.dismiss("Use ordinary columns at the source. Or let consumers compute these values, and dismiss "
                          "the warning")]
    if w.is_sent:
        return [Step('Alter the table at the source, or correct its options below "tables" or "table_rules" in the '
                     "file, and apply it.")]
    return [Step('To keep the table out, add it to the pipeline\'s "exclude". To send it, first give it options that '
                 'fit and hide enough below "tables", and apply the file.'),
            w.call("If the warning stays, add the table with these options", "add_table", "'<options>'")]


def mend_unsent_partition(w: Warned) -> list[Step]:
    if w.is_foreign:
        return [w.dismiss("Send these rows from the server that stores them. Then dismiss the warning")]
    return [Step(w.hint)]


def follow_relay(_: Warned) -> list[Step]:
    return [Step("This warning ends by itself when the relay runs, so follow the relay's hint.")]


# test/unit/relay/test_remedies.py compares these with src/base/warning_kinds.h.
REMEDIES: dict[str, Remedy] = {
    "truncated": delete_keys,
    "partition_removed": delete_keys,
    "unlogged": after("After SET LOGGED at the source:", delete_keys),
    "skipped": mend_skipped,
    "table_gone": leave_topic,
    "replaced": mend_replaced,
    "redefined": delete_keys,
    "renamed": send_rows,
    "key_changed": mend_changed_key,
    "field_moved": after("Let consumers read the new field.", send_rows),
    "field_reused": send_rows,
    "key_missing": after("If the table has the warning key_not_logged, follow its hint first.", delete_keys),
    "key_shared": lambda w: [*choose_key(w), *delete_keys(w)],
    "rows_missing": send_rows,
    "rewritten": send_rows,
    "column_added": send_rows,
    "label_renamed": send_rows,
    "unmasked_copy": hide_copy,
    "kept_hidden": keep_hidden,
    "hidden_name": keep_hidden,
    "late_mask": remove_clear_values,
    "rule_lost": accept('To hide the columns again, add a rule to "column_rules" in the file, and apply it. Otherwise '
                        "let repairs send their old values in clear"),
    "sent_otherwise": accept('If that is a mistake, correct "column_rules" or "mask" in the file, and apply it. Then '
                             "dismiss the warning"),
    "topic_shared": accept("Stop the other database's pipeline, and delete its rows as stale keys. Then dismiss the "
                           "warning"),
    "topic_expires": stop_expiry,
    "versions_lost": accept("Tell the consumers that need each change. Then dismiss the warning"),
    "metadata_lost": accept("Let consumers skip these records. Then dismiss the warning"),
    "value_nulled": mend_nulled_value,
    "invalid_bytes": lambda w: [Step("Convert the values to UTF-8 at the source, or store them as bytea."),
                                *store_first(w), w.run("Then send all rows again", "resync")],
    "value_missing": mend_missing_value,
    "old_value_cut": accept('If consumers need old values, raise "message.max.bytes" below "kafka", and the topic\'s '
                            "limit. Then dismiss the warning"),
    "not_sent": mend_unsent,
    "children_not_sent": lambda w: [w.set_table("Send the children to their parent's topic", "children", True)],
    "child_identity": alter_at_source,
    "compressed_chunks": accept("Turn compression off at the source, or accept that compressed rows are not sent"),
    "events_move": accept("Partition the outbox at the source by a column that never changes. If its partition key is "
                          "one, dismiss the warning"),
    "no_key": alter_at_source,
    "key_not_logged": alter_at_source,
    "key_not_unique": accept('Give the table a primary key at the source, or another "key" in the file. If an index or '
                             "the application keeps the present key unique, dismiss the warning"),
    "key_inexact": choose_key,
    "partition_not_sent": mend_unsent_partition,
    "large_objects": accept("To send the contents, keep them in a column of type bytea or text at the source. If "
                            "consumers need only the numbers, dismiss the warning"),
    "subscription_gap": lambda w: [*store_first(w), w.run("Send the rows that differ", "repair"), w.dismiss()],
    "subscription_stopped": follow_relay,
    "subscription_copying": follow_relay,
}


def choose_remedy(warned: Warned) -> list[Step]:
    return REMEDIES[warned.kind](warned)

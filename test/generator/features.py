"""What the generator can do, by name.

TK_WITHOUT=a,b leaves features out, which changes what a seed means.
"""
import os

CHECKS = {"once", "order", "before", "field_names"}
ONLY_WITH_RELAY = {
    "parallel_migrations", "no_event_triggers", "short_transactions", "held_stream", "await_relay", "terminate_apply",
    "relay_failpoint", "relay_crash", "partition_by", "outbox_deletes", "outbox_migrations", "add_volatile_column",
    "rewrite_key", "replace_key", "rename_hidden", "retype_masked", "move_compared_rows"}
FEATURES = CHECKS | ONLY_WITH_RELAY | {
    # rounds
    "plain_envelope", "debezium_scalars", "connect_schemas", "avro", "backward", "protobuf", "json_schema",
    "no_tombstones", "transaction_metadata", "concurrent_checkpoints", "send_truncate", "resend_history",
    "placeholders", "compacted", "omit_generated", "follow_name", "publication", "all_tables", "patterns", "pgoutput",
    "spill", "held_start", "pause", "terminate", "failpoint", "crash",
    # tables
    "odd_names", "colliding_names", "toasted", "generated_columns", "special_numbers", "negative_scale", "many_rows",
    "partitions", "subpartitions", "reordered_partitions", "inheritance", "inheritance_option",
    "identity_full", "identity_index", "mixed_identities", "key_in_partitions", "deferrable_key", "keyless",
    "insert_only", "key_option", "where", "columns", "mask", "late_join", "late_table", "write_while_publishing",
    "outbox", "outbox_toasted",
    # statements
    "key_change", "key_reuse", "key_exchange", "upsert", "move", "copy", "savepoints", "rollback", "second_session",
    "two_phase", "transactional_ddl",
    # migrations
    "add_column", "add_domain_column", "add_column_default", "drop_column", "rename_column", "reuse_column_name",
    "not_null", "widen", "retype", "rename_label", "widen_key", "rename_key", "change_key", "change_identity", "vacuum",
    "vacuum_full", "truncate", "add_partition", "attach_partition", "truncate_partition", "detach_partition",
    "drop_partition", "unlogged_partition", "add_child", "rename_table", "swap", "unlogged", "resync",
    "cancel_snapshot", "new_topic", "rejoin",
}


def read_list(variable):
    names = set(os.environ.get(variable, "").replace(",", " ").split())
    if names - FEATURES:
        raise SystemExit(f"{variable} has unknown features: {', '.join(sorted(names - FEATURES))}")
    return names


# Rounds with a relay always omit generated columns, which only newer sources publish. PostgreSQL refuses SET UNLOGGED
# for the tables that a relay publishes. A publication for all tables would have the relay's own. With a relay the first
# snapshots end before the first changes.
NOT_WITH_RELAY = {"omit_generated", "unlogged", "unlogged_partition", "all_tables", "held_start"}
HAS_RELAY = bool(os.environ.get("TK_RELAY"))
ENABLED = FEATURES - read_list("TK_WITHOUT") - (NOT_WITH_RELAY if HAS_RELAY else ONLY_WITH_RELAY)
# A relay's rounds have these features more often, by this factor.
EMPHASIS = {"toasted": 1.5, "outbox": 2.5, "compacted": 2, "key_option": 2, "where": 2, "columns": 3, "mask": 3}


class Dice:
    """Decides on features, and notes those that it has chosen."""

    def __init__(self, random, used, enabled=ENABLED):
        self.random = random
        self.enabled = enabled
        self.used = used

    def maybe(self, feature, probability):
        assert feature in FEATURES, feature
        if feature in ONLY_WITH_RELAY and not HAS_RELAY:
            return False
        factor = EMPHASIS.get(feature, 1) if HAS_RELAY else 1
        chosen = self.random.random() < probability * factor and feature in self.enabled
        if chosen:
            self.used.add(feature)
        return chosen

    def pick(self, weights):
        """Chooses a key by its weight. Keys that are no features are always possible."""
        possible = {name: weight for name, weight in weights.items()
                    if weight and (name in self.enabled or name not in FEATURES)}
        name = self.random.choices(list(possible), list(possible.values()))[0]
        if name in FEATURES:
            self.used.add(name)
        return name

"""What the source itself says about a relay's round: the rows that UPDATEs have made, and what it has published."""
import re

import compare
from changes import Publishing

TOASTED_LENGTH = 1000  # No sample is so long, but each large value is.
CREATE_SLOT = "SELECT FROM pg_create_logical_replication_slot('witness', 'pgoutput')"
DROP_SLOT = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'witness'"
# A message of pgoutput begins with its kind. The id of an outbox's event is its first column.
READ_SLOT = """
SELECT lsn - '0/0', CASE WHEN get_byte(data, 0) = ascii('I') THEN encode(substr(data, 14, 36), 'escape') END
FROM pg_logical_slot_get_binary_changes('witness', NULL, NULL, 'proto_version', '1', 'publication_names',
    (SELECT string_agg(pubname, ',') FROM pg_publication WHERE pubname ~ '^kafka_relay_'))
WHERE chr(get_byte(data, 0)) IN ('I', 'U', 'D', 'T')"""


def read_publishing(session):
    rows = session.query(READ_SLOT)
    return Publishing({int(lsn) for lsn, _ in rows}, {event for _, event in rows})


def is_update(scenario, sql):
    return not scenario["outbox"] and (sql.startswith("UPDATE") or " DO UPDATE " in sql)


def run_update(scenario, session, sql):
    """Notes the new rows. A version comes again only after a rollback, so its last row is the one that can commit."""
    masks, prefix = scenario["options"].get("mask", {}), "t." if re.search(" t SET | AS t ", sql) else ""
    columns = [column for column in scenario.columns if column.type.large and masks.get(column.name) != "omit"]
    targets = "".join(f", {compare.select_column(column, masks, prefix)}" for column in columns)
    for version, *texts in session.query(f"{scenario.expand(sql)} RETURNING {prefix}v{targets}"):
        scenario.versions[int(version)] = {
            column.number: (compare.parse_column(column, masks, text),
                            len(text or "") > TOASTED_LENGTH and f", {column.sql} = " not in sql)
            for column, text in zip(columns, texts, strict=True)}

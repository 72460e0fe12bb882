#!/usr/bin/env python3
"""Copies a pipeline's tables into SQLite, so that readers there see only whole transactions of PostgreSQL.

    pip install confluent-kafka
    apply_by_watermarks.py localhost:9092 shop shop.db shop.public.orders shop.public.payments

The pipeline needs the option watermark_interval, the default envelope, format and scalars, and tables with keys. All
records up to a watermark are applied in one transaction, together with their offsets. So the program may be killed at
any time, and goes on where it was. doc/applications.md describes the watermarks.

A TRUNCATE deletes the rows that were sent under the table's present name, because a topic may have several tables.
After RENAME COLUMN a TOASTed value is a placeholder until the table's warning is repaired.
"""
import argparse
import json
import sqlite3
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, TopicPartition

SCHEMA = """
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS rows (
    topic TEXT, partition INTEGER, key TEXT, row TEXT, source_schema TEXT, source_table TEXT, lsn INTEGER,
    PRIMARY KEY (topic, partition, key));
CREATE TABLE IF NOT EXISTS positions (topic TEXT, partition INTEGER, next INTEGER, PRIMARY KEY (topic, partition));
"""
PLACEHOLDERS = ('__debezium_unavailable_value', '"__debezium_unavailable_value"')  # the second is for json columns

Partition = tuple[str, int]
Offsets = dict[Partition, int]


@dataclass
class Watermark:
    lsn: int
    ts_us: int
    unfinished_snapshots: bool
    offsets: Offsets
    parts: int = 0


def connect(brokers: str) -> Consumer:
    return Consumer({
        'bootstrap.servers': brokers,
        'group.id': 'apply_by_watermarks',  # The client demands one, but the offsets are kept in SQLite.
        'enable.auto.commit': False,
        'isolation.level': 'read_committed',
        'auto.offset.reset': 'error',  # Records that have expired unread must not be skipped.
        'enable.partition.eof': True,
        'fetch.wait.max.ms': 20,
    })


def unpack(message: Message) -> tuple[Partition, int, Message | None]:
    """Returns a record with its place. Without a record, the partition has no more before that offset."""
    topic, number, offset, error = message.topic(), message.partition(), message.offset(), message.error()
    if error is not None and error.code() != KafkaError._PARTITION_EOF:
        raise KafkaException(error)
    assert topic is not None and number is not None and offset is not None
    return (topic, number), offset, message if error is None else None


def read_watermarks(consumer: Consumer, topic: str, source: str, start: int) -> Iterator[tuple[Watermark, int]]:
    """Yields the source's newest complete watermark and the offset after it, again and again."""
    watermark = None
    newest: tuple[Watermark, int] | None = None
    consumer.assign([TopicPartition(topic, 0, start)])
    while True:
        if (message := consumer.poll(1 if newest is None else 0)) is None:
            if newest is not None:
                yield newest
            newest = None
            continue
        _, offset, record = unpack(message)
        value = record.value() if record is not None else None
        if value is None or (part := json.loads(value))['source'] != source:
            continue
        if part['part'] == 0:
            watermark = Watermark(part['lsn'], part['ts_us'], part['unfinished_snapshots'], {})

        # Retention or compaction may have removed some parts of an old watermark.
        if watermark is None or (watermark.parts, watermark.ts_us) != (part['part'], part['ts_us']):
            continue
        watermark.parts += 1
        for name, offsets in part['offsets'].items():
            watermark.offsets.update({(name, int(number)): end for number, end in offsets.items()})
        if part['last']:
            newest = watermark, offset + 1


def read_records(consumer: Consumer, positions: Offsets, ends: Offsets) -> Iterator[Message]:
    """Yields the records from the positions up to the ends, and advances the positions."""
    behind = {partition for partition, end in ends.items() if positions.get(partition, 0) < end}
    consumer.assign([TopicPartition(*partition, positions.get(partition, OFFSET_BEGINNING)) for partition in behind])
    while behind:
        if (message := consumer.poll(1)) is None:
            continue
        partition, offset, record = unpack(message)
        if partition not in behind:
            continue

        # The offsets before an end may have no record: they are transaction markers, aborted, or compacted away.
        if record is not None and offset < ends[partition]:
            yield record
            offset += 1
        positions[partition] = offset
        if offset >= ends[partition]:
            behind.remove(partition)
            consumer.incremental_unassign([TopicPartition(*partition)])


def get_origin(event: dict[str, Any]) -> tuple[str, str, int]:
    return event['source']['schema'], event['source']['table'], event['source']['lsn']


def apply_row(database: sqlite3.Connection, record: Message, event: dict[str, Any] | None) -> None:
    if (key := record.key()) is None:
        raise ValueError(f'topic {record.topic()} has a record without a key')

    # With the option partition_by a row can move, and the delete in its old partition may be read last.
    place = record.topic(), record.partition(), key.decode()
    if event is None or (row := event['after']) is None:
        database.execute('DELETE FROM rows WHERE topic = ? AND partition = ? AND key = ?', place)
        return

    # An UPDATE may have a placeholder for a TOASTed value that it has left unchanged.
    if event['op'] == 'u' and any(value in PLACEHOLDERS for value in row.values()):
        found = database.execute('SELECT row FROM rows WHERE topic = ? AND partition = ? AND key = ?', place).fetchone()
        old = json.loads(found[0]) if found is not None else {}
        row = {name: old.get(name, value) if value in PLACEHOLDERS else value for name, value in row.items()}
    database.execute('REPLACE INTO rows VALUES (?, ?, ?, ?, ?, ?, ?)', (*place, json.dumps(row), *get_origin(event)))


def apply_records(database: sqlite3.Connection, records: Iterable[Message]) -> None:
    truncations = []
    for record in records:
        event = json.loads(value) if (value := record.value()) is not None else None
        if event is not None and event['op'] == 't':
            truncations.append((record.topic(), *get_origin(event)))
        else:
            apply_row(database, record, event)

    # A TRUNCATE is in one partition only, so its WAL position must tell which rows of the others are older.
    database.executemany('DELETE FROM rows WHERE topic = ? AND source_schema = ? AND source_table = ? AND lsn < ?',
                         truncations)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('brokers')
    parser.add_argument('pipeline', help='its name, or its topic_prefix')
    parser.add_argument('database', help="SQLite's file")
    parser.add_argument('topics', nargs='+')
    parser.add_argument('--source', help="the pipeline's source_name, if it has one")
    parser.add_argument('--query', help='is run after each applied watermark without unfinished snapshots')
    arguments = parser.parse_args()

    database = sqlite3.connect(arguments.database)
    database.executescript(SCHEMA)
    positions: Offsets = {(topic, number): at for topic, number, at in database.execute('SELECT * FROM positions')}
    marks = f'{arguments.pipeline}.watermark'
    consumer = connect(arguments.brokers)
    for watermark, after in read_watermarks(connect(arguments.brokers), marks, arguments.source or arguments.pipeline,
                                            positions.get((marks, 0), OFFSET_BEGINNING)):
        ends = {partition: end for partition, end in watermark.offsets.items() if partition[0] in arguments.topics}
        with database:
            apply_records(database, read_records(consumer, positions, ends))
            positions[marks, 0] = after
            database.executemany('REPLACE INTO positions VALUES (?, ?, ?)', [(*p, at) for p, at in positions.items()])
        if arguments.query and not watermark.unfinished_snapshots:
            for row in database.execute(arguments.query):
                print(watermark.lsn, *row, flush=True)


if __name__ == '__main__':
    main()

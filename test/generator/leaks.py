"""Finds marked values in topics, schemas, views and logs. It reads bytes, so it needs to know no format."""
import base64
import os
import pathlib
import re

from features import HAS_RELAY

WORD = b"SECRET"
MARK = re.compile(WORD + rb"s\d+n\d+z")
IN_HEX = re.compile(WORD.hex().encode() + rb"(?:[0-9a-f]{2})+", re.IGNORECASE)
# One of the word's first three bytes begins a group of base64.
IN_BASE64 = {skipped: re.compile(base64.b64encode(WORD[skipped:skipped + 3]) + rb"[A-Za-z0-9+/]{8,24}")
             for skipped in range(3)}
# A relay has all values in its copies, and their keys and defaults in these tables, which only superusers can read.
LIST_RELATIONS = """SELECT relname FROM pg_class
WHERE relnamespace = 'kafka'::regnamespace AND relkind IN ('r', 'v')
    AND relname NOT IN ('relay_key', 'relay_range', 'relay_reading', 'relay_supply', 'relay_table', 'relay_wanted')"""


def write_mark(schema, number):
    return f"{WORD.decode()}{schema}n{number}z"


def find_marks(data):
    texts = [data, *(bytes.fromhex(digits.decode()) for digits in IN_HEX.findall(data))]
    texts += [WORD[:skipped] + base64.b64decode(digits + b"A" * (-len(digits) % 4))
              for skipped, pattern in IN_BASE64.items() for digits in pattern.findall(data)]
    return {mark.decode() for text in texts for mark in MARK.findall(text)}


def find_log(session):
    """PostgreSQL's TAP module names a log after the test and the server."""
    name = f"{'relayed_' * HAS_RELAY}scenarios_{session.value('SHOW cluster_name')}.log"
    return pathlib.Path(os.environ["TESTLOGDIR"], name)


class Search:
    """Notes where marked values have appeared around one pipeline."""

    def __init__(self, session):
        self.found = {}  # a mark -> a kind of place -> the first such place
        self.log = find_log(session)
        self.log_start = self.log.stat().st_size
        self.progress_topics = set()

    def scan(self, kind, place, data):
        for mark in find_marks(data or b""):
            self.found.setdefault(mark, {}).setdefault(kind, f"{place}: {data!r:.700}")

    def scan_views(self, session):
        """The tables below the views count too."""
        for name, in session.query(LIST_RELATIONS):
            for row, in session.query(f"SELECT whole::text FROM kafka.{name} whole"):
                self.scan("view", f"kafka.{name}", row.encode())
        self.progress_topics |= {name for name, in session.query("SELECT progress_topic FROM kafka.pipelines") if name}

    def scan_log(self):
        """No line is excused, because these servers log no statements, and no statement fails."""
        with self.log.open("rb") as log:
            log.seek(self.log_start)
            for line in log:
                self.scan("log", self.log.name, line)

    def scan_topic(self, topic, records):
        self.scan("name", "a topic", topic.encode())
        for record in records:
            for kind, data in (("key", record.key), ("value", record.value), ("header", repr(record.headers).encode())):
                self.scan("dead letter" if topic.endswith(".dead_letter") else kind, topic, data)

    def list_leaks(self, secrets):
        return [(f"leak in a {kind}", f"{mark} in {place}") for mark in sorted(secrets & self.found.keys())
                for kind, place in self.found[mark].items()]

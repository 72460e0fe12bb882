"""Applies the records of a topic as a consumer does, and compares the result with the table.

The consumer keeps the last row for the bytes of each key, as compaction does. It follows migrations as the operator
of a sink would: it knows a column under its old names and types, and forgets one that was dropped.
"""
import base64
import bisect
import hashlib
import hmac
import json
import re
from dataclasses import dataclass

from features import ENABLED
from values import Type

MASK_KEY = "0123456789abcdef0123456789abcdef"
MASKED = Type("text", [])
PLACEHOLDER = "__debezium_unavailable_value"
PLACEHOLDERS = [PLACEHOLDER, PLACEHOLDER.encode(), base64.b64encode(PLACEHOLDER.encode()).decode(), [PLACEHOLDER],
                list(PLACEHOLDER.encode()), {PLACEHOLDER: PLACEHOLDER}, f'{{"{PLACEHOLDER}":"{PLACEHOLDER}"}}',
                f'"{PLACEHOLDER}"', [f'"{PLACEHOLDER}"']]
UNAVAILABLE = "(unavailable)"

# The differences between the consumer's rows and the table. The others are about the way there.
FINAL = {"missing", "stale", "outdated", "value", "unavailable"}


@dataclass
class Event:
    """A record in terms that are the same for all formats and envelopes."""
    place: tuple  # its partition and the bytes of its key
    op: str
    key: dict | None
    before: dict | None
    after: dict | None
    unavailable: list
    position: tuple  # lsn, and both parts of sequence
    time: int | None = None  # source.ts_us, or the header pg.ts
    later: tuple = ()  # the columns whose values may be those of a later change

    @property
    def lsn(self) -> int:
        return self.position[0] if self.position else 0


def decode(records, reader, plain):
    """Returns events. A tombstone is a delete, and only it if the round sends tombstones, since compaction needs it."""
    events = []
    for record in records:
        value, headers = reader.read(record.value), record.headers
        if plain:
            op, before, after, position = headers["pg.op"].decode(), None, value, (int(headers["pg.lsn"]),)
            time = int(headers["pg.ts"])
        elif value is None:
            op, before, after, position, time = "tombstone", None, None, (), None
        else:
            op, before, after, source = value["op"], value["before"], value["after"], value["source"]
            position = (source["lsn"], tuple(int(part or 0) for part in json.loads(source["sequence"])))
            time = source["ts_us"]
        events.append(Event((record.partition, record.key), op, reader.read(record.key), before, after,
                            json.loads(headers.get("pg.unavailable") or "[]"), position, time,
                            tuple(json.loads(headers.get("pg.later") or "[]"))))
    return events


def list_sent(columns, options, generated):
    omitted = [name for name, mask in options.get("mask", {}).items() if mask == "omit"]
    omitted += options.get("columns", {}).get("except", [])
    return [column for column in columns if column.name not in omitted and (generated or not column.generated)]


def apply_mask(mask, text):
    if mask == "hash":
        return hmac.new(MASK_KEY.encode(), text.encode(), hashlib.sha256).hexdigest()
    return mask["replace"] if "replace" in mask else text[:mask["truncate"]]


def select_column(column, masks, prefix=""):
    return prefix + column.sql if column.name in masks else column.type.select.format(prefix + column.sql)


def parse_column(column, masks, text):
    if text is None:
        return None
    return apply_mask(masks[column.name], text) if column.name in masks else column.type.parse(text)


def read_table(scenario, only=False):
    """Returns what the topic shall have: for the number of each row, its values by the numbers of the columns."""
    options = scenario["options"]
    masks = options.get("mask", {})
    columns = list_sent(scenario.columns, options, scenario.round.sends_generated)
    selected = ", ".join(select_column(column, masks) for column in columns)
    rows = scenario.round.read_rows(f"SELECT v / 1000, {selected} FROM {'ONLY ' * only}{scenario.schema}."
                                    f"{scenario.table} WHERE {options.get('where', 'true')}")
    return {int(number): {column.number: parse_column(column, masks, text)
                          for column, text in zip(columns, texts, strict=True)} for number, *texts in rows}


def may_spell(field, name):
    """Avro and Protocol Buffers allow only some characters, and number the names that are equal then."""
    return re.fullmatch(f"_?{re.sub('[^A-Za-z0-9_]', '_', name)}(_?[0-9]+)*", field) is not None


def abridge(value):
    text = repr(value)
    return text if len(text) <= 120 else text[:120] + "..."


class Consumer:
    def __init__(self, scenario):
        self.scenario = scenario
        self.round = scenario.round
        self.fills_placeholders = not self.round.fetches
        self.masks = {name for _, options in scenario.shapes for name in options.get("mask", ())}
        self.shapes = [list_sent(columns, options, self.round.sends_generated) for columns, options in scenario.shapes]
        self.known = list(dict.fromkeys(column for shape in self.shapes for column in shape))
        self.v = next(column.number for column in self.known if column.name == "v")
        self.meanings = {}  # the names of a record's fields -> the columns that each may be
        self.field_columns = {}  # a field's name -> the numbers of the columns that it may have been so far
        self.rows = {}  # place -> a column's number -> the readings of its value, one for each type that it has had
        self.versions = {}  # v -> the pairs of partition and op of its records
        self.positions = {}
        self.times = {}
        self.overtaken = set()  # the places whose last record has a lower lsn than an earlier one
        self.newest = {}  # (place, number of a row) -> v
        self.differences = []

    def differ(self, kind, text):
        self.differences.append((kind, text))

    def find_columns(self, fields: tuple[str, ...], lsn: int) -> dict[str, list]:
        if self.round.format not in ("avro", "protobuf"):
            return {field: [column for column in self.known if column.name == field] for field in fields}
        fitting = [shape for shape in self.shapes if len(shape) == len(fields) and all(
            any(may_spell(field, each.name) for each in self.known if each.number == column.number)
            for field, column in zip(fields, shape, strict=True))]
        # A change can't have a column that was added after its lsn. A snapshot's row can, so any shape is the fallback.
        reached = self.shapes[:bisect.bisect_right(self.scenario.shape_lsns, lsn)]
        possible = [shape for shape in fitting if shape in reached] or fitting
        meanings = {}
        for place, field in enumerate(fields):
            columns = list({shape[place] for shape in fitting})
            existing = {shape[place].number for shape in possible}
            # A new column with the name of a dropped one gets its field. If that matters, values differ.
            names = {column.name for column in columns if column.number in existing}
            numbers = {column.number for column in self.known if column.name in names}
            earlier = self.field_columns.setdefault(field, numbers)
            if numbers and earlier and not numbers & earlier and "field_names" in ENABLED:
                self.differ("field", f"the field {field} has become the column {columns[0].name}")
            self.field_columns[field] = numbers & earlier or numbers
            meanings[field] = [column for column in columns if column.number in self.field_columns[field]]
        return meanings

    def read_row(self, image, lsn, unavailable=(), later=()):
        """A column of a row that has no field has no readings, and counts as null.

        A later value is also read as UNAVAILABLE. So it needn't be that of its version, unless no record follows.
        """
        fields = tuple(image)
        if fields not in self.meanings:
            self.meanings[fields] = self.find_columns(fields, lsn)
            for field in (field for field, columns in self.meanings[fields].items() if not columns):
                self.differ("field", f"{field} in {list(fields)} is no column that is sent")
        row = {}
        for field, columns in self.meanings[fields].items():
            for column in columns:
                row.setdefault(column.number, []).append(self.read_value(column, image[field]))
        row |= {column.number: [*row.get(column.number, ()), UNAVAILABLE] for column in self.known
                if column.name in later}
        return row | {column.number: [UNAVAILABLE] for column in self.known if column.name in unavailable}

    def read_value(self, column, value):
        if value is None:
            return None
        if value in PLACEHOLDERS:
            return UNAVAILABLE
        try:
            return (MASKED if column.name in self.masks else column.type).read(value, self.round.debezium_scalars)
        except (ArithmeticError, KeyError, TypeError, ValueError):
            return f"(no {column.type_name}: {abridge(value)})"

    def apply_all(self, events: list[Event]) -> None:
        for event in events:
            self.apply(event)

    def apply(self, event):
        if event.op == "t":
            self.rows.clear()
            return
        place = event.place
        if event.key is None:
            place = self.find_keyless_place(event)
        elif "order" in ENABLED:
            self.check_position(event)
            self.check_time(event)
        if event.before and "before" in ENABLED and place in self.rows:
            self.check_before(event, self.rows[place])
        if event.after is not None:
            self.check_version(event, place)
            self.check_key(event)
            self.store(place, self.read_row(event.after, event.lsn, event.unavailable, event.later))
        elif event.op == "tombstone" or event.key is None or not self.round.tombstones:
            self.rows.pop(place, None)

    def find_keyless_place(self, event):
        if not self.scenario["keyless"]:
            self.differ("no key", f"a record with op {event.op} has no key")
        return ((event.after or event.before or {}).get("v") or 0) // 1000

    def store(self, place, row):
        """Unless the pipeline fetches TOASTed values, a consumer takes them from the key's previous record."""
        if self.fills_placeholders:
            previous = self.rows.get(place, {})
            row |= {number: previous[number] for number in previous if row.get(number, [])[:1] == [UNAVAILABLE]}
        if self.v in row:
            self.rows.pop(place, None)
            self.rows[place] = row

    def check_position(self, event):
        """A row can come to a deferrable key before the other row's last change. Its last record must be above that."""
        previous, position = self.positions.get(event.place, ()), event.position or self.positions.get(event.place, ())
        shares = event.op == "c" and event.place in self.rows or event.place in self.overtaken
        if self.scenario["identity"] == "deferrable_key" and shares and event.position and position[:1] < previous[:1]:
            self.overtaken.add(event.place)
            position = previous[:1] + position[1:]
        elif event.position:
            self.overtaken.discard(event.place)
        if any(new < old for old, new in zip(previous, position, strict=False)):
            self.differ("order", f"lsn and sequence of the key {event.key} go back from {previous} to {event.position}"
                        f" at op {event.op}")
        self.positions[event.place] = position

    def check_time(self, event: Event) -> None:
        if event.time is None:
            return
        if event.time < (previous := self.times.get(event.place, 0)):
            self.differ("time", f"the time of the key {event.key} goes back by {previous - event.time} us"
                        f" at op {event.op}")
        self.times[event.place] = event.time

    def may_read_again(self, number: int) -> bool:
        return bool(self.scenario["repeats"])

    def check_version(self, event, place):
        version = event.after["v"]
        repeats = self.may_read_again(version // 1000)
        previous = self.newest.get((place, version // 1000))
        # A row is sent again as an update if another row has left the key that it has by now.
        may_repeat = (event.op == "r" and repeats or "once" not in ENABLED
                      or event.op == "u" and self.scenario["identity"] == "deferrable_key" and place not in self.rows)
        # Partitions have no common order, so a snapshot's record in another one may be the repetition.
        earlier = [op for partition, op in self.versions.setdefault(version, [])
                   if not (op == "r" and repeats and partition != event.place[0])]
        if earlier and not may_repeat:
            self.differ("twice", f"version {version} comes again, with op {event.op}")
        elif previous is not None and version < previous:
            self.differ("order", f"version {version} comes after {previous}, with op {event.op}")
        elif (previous is not None and version > previous + 1 and place in self.rows
              and self.rows[place][self.v][0] == previous and not self.scenario["gaps"]):
            self.differ("gap", f"version {version} follows {previous}")
        self.versions[version].append((event.place[0], event.op))
        self.newest[place, version // 1000] = version

    def check_key(self, event):
        """The fields of a key and of a row can have different names only in the formats that number them."""
        row = event.after.values()
        if event.key is not None and not (event.key and all(value in row for value in event.key.values())):
            self.differ("wrong key", f"version {event.after['v']} has the key {event.key}")

    def check_before(self, event, row):
        """Formats with schemas have a value for each column, so only a logged v shows that the image is whole."""
        whole = [event.before.get("v")] == row[self.v][:1]
        may_differ = self.scenario["warns"] - {"child_identity"} or self.scenario["gaps"]
        if may_differ or not whole and self.round.format in ("avro", "protobuf"):
            return
        for number, readings in self.read_row(event.before, event.lsn).items():
            known = row.get(number, [None])
            if not any(reading in known for reading in readings) and UNAVAILABLE not in known + readings:
                self.differ("before", f"\"before\" of version {row[self.v][0]} has {abridge(readings[0])} "
                            f"instead of {abridge(known[0])}")

    def compare(self, table):
        """If a row is there under several keys, all but its newest record are stale."""
        def rank(row):
            """Partitions have no common order, so of two records of one version the more complete one is the newer."""
            values = table.get(row[self.v][0] // 1000, {})
            return -row[self.v][0], sum(value not in row.get(number, [None]) for number, value in values.items())

        found = {}
        for place in self.overtaken:
            self.differ("order", f"the last record of the key {place[1]} doesn't have its highest lsn")
        for row in sorted(reversed(self.rows.values()), key=rank):
            version = row[self.v][0]
            if version // 1000 not in table or found.setdefault(version // 1000, row) is not row:
                self.differ("stale", f"only the topic has version {version}")
        for number, values in table.items():
            if number not in found:
                self.differ("missing", f"only the table has version {values[self.v]}")
            elif found[number][self.v][0] != values[self.v]:
                self.differ("outdated", f"the topic has version {found[number][self.v][0]} of {values[self.v]}")
            else:
                self.compare_values(found[number], values)

    def compare_values(self, row, values):
        for column in self.scenario.columns:
            readings = row.get(column.number, [None])
            if column.number in values and values[column.number] not in readings:
                self.differ("unavailable" if UNAVAILABLE in readings else "value",
                            f"{column.sql} of version {values[self.v]} is {abridge(readings[-1])} in the topic and "
                            f"{abridge(values[column.number])} in the table")


def find_differences(scenario, events, table):
    """Returns pairs of a kind and a text."""
    consumer = scenario.round.consumer(scenario)
    consumer.apply_all(events)
    consumer.compare(table)
    return consumer.differences

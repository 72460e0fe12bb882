"""Reads keys and values in each format, by the schemas that the registry has."""
import io
import json
import re
import struct

import fastavro

PROTOBUF_LINE = re.compile(
    r"\s*(?:message (\w+) \{|(\})|(optional|repeated|map<string, string>) (?:(\S+) )?(\w+) = (\d+))")


def without_times(schema):
    """Python's dates have a smaller range than PostgreSQL's, so values.py gets the numbers."""
    if isinstance(schema, list):
        return [without_times(part) for part in schema]
    if isinstance(schema, dict):
        return {name: without_times(part) for name, part in schema.items()
                if name != "logicalType" or part == "decimal"}
    return schema


def parse_protobuf_schema(text):
    """Returns the first message as {number: (label, type, name)}, where a type is a name or such a message."""
    messages, stack = {}, []
    for line in filter(None, map(PROTOBUF_LINE.match, text.splitlines())):
        message, end, label, kind, name, number = line.groups()
        if message:
            stack.append(messages.setdefault(message, {}))
        elif end:
            stack.pop()
        else:
            stack[-1][int(number)] = (label, kind, name)
    for fields in messages.values():
        for number, (label, kind, name) in fields.items():
            fields[number] = (label, messages.get(kind, kind), name)
    return next(iter(messages.values()))


def read_varint(stream):
    number = shift = 0
    while (byte := stream.read(1)[0]) & 0x80:
        number |= (byte & 0x7F) << shift
        shift += 7
    return number | byte << shift


def read_protobuf_value(kind, stream):
    if kind in ("int32", "int64", "bool"):
        return (read_varint(stream) + 2**63) % 2**64 - 2**63
    if kind in ("float", "double"):
        return struct.unpack("<f", stream.read(4))[0] if kind == "float" else struct.unpack("<d", stream.read(8))[0]
    data = stream.read(read_varint(stream))
    return data if kind == "bytes" else data.decode() if kind == "string" else read_protobuf(kind, data)


def read_protobuf(fields, data):
    """Compiling each schema by protoc would cost more than all the rest of a scenario."""
    entry = {1: ("optional", "string", "key"), 2: ("optional", "string", "value")}
    message = {name: None if label == "optional" else [] if label == "repeated" else {}
               for label, _, name in fields.values()}
    stream = io.BytesIO(data)
    while stream.tell() < len(data):
        label, kind, name = fields[read_varint(stream) >> 3]
        if label == "optional":
            message[name] = read_protobuf_value(kind, stream)
        elif label != "repeated":
            pair = read_protobuf_value(entry, stream)
            message[name][pair["key"] or ""] = pair["value"] or ""
        elif kind in ("int32", "int64", "bool", "float", "double"):
            end = read_varint(stream) + stream.tell()
            while stream.tell() < end:
                message[name].append(read_protobuf_value(kind, stream))
        else:
            message[name].append(read_protobuf_value(kind, stream))
    for name, text in message.pop("pg_json", {}).items():
        # The map has the name without the number that tells it from one in another case.
        numbered = [field for number, (_, _, field) in fields.items() if field == f"{name}_{number}"]
        message[numbered[0] if numbered and name not in message else name] = json.loads(text)
    return message


class Reader:
    def __init__(self, options, registry):
        self.format = options.get("format", "json")
        self.with_schemas = options.get("schemas", False)
        self.registry = registry
        self.parsed = {}

    def read(self, data):
        if data is None:
            return None
        if self.format == "json":
            return json.loads(data)["payload"] if self.with_schemas else json.loads(data)
        if self.format == "json_schema":
            return json.loads(data[5:])
        if self.format == "avro":
            return fastavro.schemaless_reader(io.BytesIO(data[5:]), self.find_schema(data))
        return read_protobuf(self.find_schema(data), data[6:])

    def find_schema(self, data):
        number = int.from_bytes(data[1:5])
        if number not in self.parsed:
            text = self.registry.texts[number]
            self.parsed[number] = (fastavro.parse_schema(without_times(json.loads(text)))
                                   if self.format == "avro" else parse_protobuf_schema(text))
        return self.parsed[number]

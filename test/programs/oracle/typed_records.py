"""typed_records.py BROKER REGISTRY FILE own|first|lenient TOPIC...: reads records by Confluent's deserializers.

Writes the topic, a tab, and the key and value as JSON on a line for each record. A record has the same line in the formats
protobuf, json_schema and json. Avro's values are written as PostgreSQL has them in JSON. With "first", all values in
Protocol Buffers are read with the first schema of their topic, as a program does that was built with it. With
"lenient", a value that the deserializer refuses is null.
"""
import base64
import datetime
import functools
import json
import math
import subprocess
import sys
import tempfile
from ctypes import c_float

from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext, SerializationError
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.descriptor import FieldDescriptor

broker, registry, file, reader, *topics = sys.argv[1:]
client = SchemaRegistryClient({'url': registry})
consumer = Consumer({
    'bootstrap.servers': broker, 'group.id': 'python', 'isolation.level': 'read_committed', 'enable.auto.commit': False,
    'enable.partition.eof': True, 'fetch.wait.max.ms': 10})


def message_class(text):
    """Compiles a schema, and returns the class of its first message."""
    with tempfile.TemporaryDirectory() as directory:
        with open(f'{directory}/schema.proto', 'w', encoding='utf-8') as out:
            out.write(text)
        subprocess.run(['protoc', f'-I{directory}', f'-o{directory}/set', 'schema.proto'], check=True)
        with open(f'{directory}/set', 'rb') as compiled:
            schema = descriptor_pb2.FileDescriptorSet.FromString(compiled.read()).file[0]
    pool = descriptor_pool.DescriptorPool()
    pool.Add(schema)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(f'{schema.package}.{schema.message_type[0].name}'))


@functools.cache
def deserializer(schema_id):
    schema = client.get_schema(schema_id)
    if schema.schema_type == 'AVRO':
        return AvroDeserializer(client)
    if schema.schema_type == 'JSON':
        return JSONDeserializer(schema.schema_str)
    return ProtobufDeserializer(message_class(schema.schema_str))


def shortest(number):
    """Returns the shortest number that is the same float of 32 bits."""
    return next(n for n in (float(f'{number:.{digits}g}') for digits in range(1, 10))
                if bytes(c_float(n)) == bytes(c_float(number)))


def as_json(field, value):
    if field.message_type:
        # The scale is in the schema of the other formats.
        return as_json(value.DESCRIPTOR.fields[0], value.value) if field.message_type.name == 'Decimal' else fields(value)
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, float) and not math.isfinite(value):
        return {'nan': 'NaN', 'inf': 'Infinity', '-inf': '-Infinity'}[str(value)]
    return shortest(value) if field.type == FieldDescriptor.TYPE_FLOAT else value


def fields(message):
    """Returns a message as the object that the format json has."""
    result = {}
    for field in message.DESCRIPTOR.fields:
        value = getattr(message, field.name)
        if field.name == 'pg_json':
            result.update({name: json.loads(text) for name, text in value.items()})
        elif field.message_type and field.message_type.GetOptions().map_entry:
            result[field.name] = dict(value)
        elif field.is_repeated:
            result[field.name] = [as_json(field, element) for element in value]
        else:
            result[field.name] = as_json(field, value) if message.HasField(field.name) else None
    return result


def as_text(value):
    """Returns a value that JSON has no type for as PostgreSQL writes it."""
    if isinstance(value, bytes):
        return '\\x' + value.hex()
    return value.isoformat() if isinstance(value, datetime.date) else str(value)


def read(data, topic, part):
    """Returns a key or value as JSON."""
    if data is None or data[0] != 0:
        return data and json.loads(data)
    if reader != 'first' or (topic, part) not in schemas:
        schemas[topic, part] = int.from_bytes(data[1:5], 'big')
    try:
        value = deserializer(schemas[topic, part])(data, SerializationContext(topic, part))
    except SerializationError:
        if reader != 'lenient':
            raise
        return None
    return value if isinstance(value, dict) else fields(value)


schemas = {}
unfinished = set(topics)
consumer.assign([TopicPartition(topic, 0, 0) for topic in topics])
with open(file, 'w', encoding='utf-8') as out:
    while unfinished:
        message = consumer.poll()
        topic = message.topic()
        if message.error():
            unfinished.discard(topic)
            continue
        record = [read(message.key(), topic, MessageField.KEY), read(message.value(), topic, MessageField.VALUE)]
        out.write(f'{topic}\t{json.dumps(record, sort_keys=True, default=as_text)}\n')
consumer.close()

"""The consumer: Kafka's client for Python, with read_committed.

Creating a topic costs more than a scenario, so most rounds use the same topics one after the other. For a round, a
topic begins where it ended before.
"""
import time
from dataclasses import dataclass

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PATIENCE = 300


@dataclass
class Record:
    partition: int
    key: bytes | None
    value: bytes | None
    headers: dict


class Topics:
    def __init__(self, broker, isolation="read_committed"):
        self.consumer = Consumer({
            "bootstrap.servers": broker, "group.id": "generator", "enable.auto.commit": False,
            "isolation.level": isolation, "enable.partition.eof": True, "auto.offset.reset": "error",
            "fetch.wait.max.ms": 20, "fetch.error.backoff.ms": 20, "log_level": 3})
        self.admin = AdminClient({"bootstrap.servers": broker, "log_level": 3})
        self.prefixes = None
        self.positions = {}  # (topic, partition) -> the next offset
        self.records = {}  # topic -> those of this round, in the order of each partition

    def begin_round(self, prefixes):
        """From now on the topics with these prefixes are read."""
        self.prefixes = prefixes
        self.positions = self.find_ends()
        self.records = {}

    def create(self, name, policy):
        """Returns when the broker has the topic, which is later than the controller's answer."""
        new = NewTopic(name, 1, config={"cleanup.policy": policy})
        self.admin.create_topics([new], request_timeout=PATIENCE)[name].result()
        deadline = time.monotonic() + PATIENCE
        while name not in self.admin.list_topics(timeout=PATIENCE).topics:
            if time.monotonic() > deadline:
                raise TimeoutError(name)

    def delete_all(self):
        """Each topic slows the broker down, so those that no later round uses must go."""
        names = [name for name in self.admin.list_topics(timeout=PATIENCE).topics if name.startswith(self.prefixes)]
        for deletion in self.admin.delete_topics(names, request_timeout=PATIENCE).values() if names else ():
            deletion.result()

    def find_ends(self):
        """Returns the last stable offsets. Kafka's protocol asks for them by the timestamp -1."""
        deadline = time.monotonic() + PATIENCE
        while True:
            asked = [TopicPartition(name, partition, -1)
                     for name, topic in self.consumer.list_topics(timeout=PATIENCE).topics.items()
                     if name.startswith(self.prefixes) for partition in topic.partitions]
            # A partition has no leader when it was just created, or when a busy broker has missed its heartbeats.
            try:
                ends = self.consumer.offsets_for_times(asked, PATIENCE) if asked else []
                errors = [end.error for end in ends if end.error]
            except KafkaException as error:
                errors = error.args
            if not errors:
                return {(end.topic, end.partition): end.offset for end in ends}
            if time.monotonic() > deadline:
                raise KafkaException(errors[0])

    def read_to_end(self):
        unread = {place for place, end in self.find_ends().items() if end > self.positions.setdefault(place, 0)}
        self.consumer.assign([TopicPartition(*place, self.positions[place]) for place in unread])
        while unread:
            message = self.consumer.poll(PATIENCE)
            if message is None:
                raise TimeoutError(f"no end of {sorted(unread)}")
            place = message.topic(), message.partition()
            if not message.error():
                record = Record(message.partition(), message.key(), message.value(), dict(message.headers() or ()))
                self.records.setdefault(message.topic(), []).append(record)
                self.positions[place] = message.offset() + 1
            elif message.error().code() == KafkaError._PARTITION_EOF:
                self.positions[place] = message.offset()
                unread.discard(place)
            else:
                raise KafkaException(message.error())
        self.consumer.unassign()

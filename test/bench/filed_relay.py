"""A relay with the default options, and a pipeline of all its tables."""
import contextlib
from collections.abc import Iterator

from relays import Receiver, create_relay


@contextlib.contextmanager
def filed_relay(receiver: Receiver, pipeline: str, **options: str) -> Iterator[None]:
    """Makes a relay of the current database, and then its pipeline, whose snapshots may still run.

    The relay names two of its defaults, because version 1.8 has them only in a container's file.
    """
    with receiver.awaiting_relay():
        receiver.sql("relay", create_relay(store="auto", confirm="kafka"))
        with receiver.sending(pipeline, **options):
            yield

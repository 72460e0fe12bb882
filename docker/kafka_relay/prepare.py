"""kafka-relay prepare: prints the script with which the administrator prepares the source."""
from argparse import Namespace

from .problems import raise_all
from .relay import check_options, print_script
from .scratch import open_scratch_session
from .settings import Inputs

SCRIPT_VARIABLES = ("RELAY_NAME", "RELAY_INCLUDE", "RELAY_EXCLUDE", "RELAY_EVENT_TRIGGERS",
                    "RELAY_SET_REPLICA_IDENTITY")


def print_preparation(arguments: Namespace) -> None:
    relay = Inputs(SCRIPT_VARIABLES).read_relay()
    with open_scratch_session(arguments.of_server) as session:
        raise_all(check_options(session, relay))
        print(print_script(session, relay, arguments.role, relay.options))

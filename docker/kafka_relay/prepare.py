"""kafka-relay prepare: prints the script with which the administrator prepares the source."""
from argparse import Namespace
from contextlib import suppress

from .problems import Problem, raise_all
from .relay import check_options, print_script
from .scratch import open_scratch_session
from .settings import Inputs, allow_publications_of

SCRIPT_VARIABLES = ("RELAY_NAME", "RELAY_INCLUDE", "RELAY_EXCLUDE", "RELAY_EVENT_TRIGGERS",
                    "RELAY_SET_REPLICA_IDENTITY", "RELAY_ALLOW_PUBLICATIONS", "RELAY_PUBLICATION", "RELAY_CONNECTOR")


def print_preparation(arguments: Namespace) -> None:
    inputs = Inputs(SCRIPT_VARIABLES)
    relay = inputs.read_relay()

    # The administrator may lack the secrets and files that the pipelines name.
    with suppress(Problem):
        allow_publications_of(inputs.read_pipelines(relay), relay)
    with open_scratch_session(arguments.of_server) as session:
        raise_all(check_options(session, relay))
        print(print_script(session, relay, arguments.role, relay.options))

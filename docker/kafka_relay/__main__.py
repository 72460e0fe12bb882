"""The commands that docker/kafka-relay passes on. Those that need no server don't import psycopg, which is slow."""
import sys
from contextlib import suppress

from . import capacity, variables, volume
from .guards import Permission
from .problems import BadUsage, Problem, log, raise_all
from .settings import Inputs, Settings, find_config_file

SCRIPT_VARIABLES = ("RELAY_NAME", "RELAY_INCLUDE", "RELAY_EXCLUDE", "RELAY_EVENT_TRIGGERS",
                    "RELAY_SET_REPLICA_IDENTITY")


def read_inputs() -> Inputs:
    inputs = Inputs()
    inputs.check_variables()
    variables.warn_of_unknown_variables(inputs.referenced)
    return inputs


def read_settings() -> Settings:
    return read_inputs().read_settings()


def take_permission(arguments: list[str]) -> Permission:
    """Takes "--allow CODES" out of the arguments."""
    if arguments[:1] != ["--allow"]:
        return Permission(())
    if len(arguments) < 2:
        raise BadUsage('--allow needs the code that "kafka-relay plan" shows.')
    codes = arguments[1].split(",")
    del arguments[:2]
    return Permission(codes)


def check_start() -> None:
    """A bad file doesn't keep the server from starting, so that its pipelines go on."""
    try:
        read_inputs()
    except Problem:
        if not find_config_file():
            raise


def prepare_volume() -> None:
    """A file's password and CA reach the volume only when the file is applied."""
    volume.remove_drafts()
    with suppress(Problem):
        access = Inputs().read_access()
        if not find_config_file():
            volume.write_files(access)
            volume.remove_unused_files(access)
        elif access.metrics:
            volume.replace_file(volume.find_folder() / volume.METRICS, access.metrics)


def print_preparation(role: str, arguments: list[str]) -> None:
    from .relay import check_options, print_script
    from .scratch import open_scratch_session

    inputs = Inputs(names=SCRIPT_VARIABLES)
    if not inputs.is_file and "RELAY_INCLUDE" not in inputs.values:
        raise BadUsage("RELAY_INCLUDE is not set. The script needs the same patterns as the relay.")
    relay = inputs.read_relay()
    with open_scratch_session(arguments) as session:
        raise_all(check_options(session, relay))
        print(print_script(session, relay, role, relay.options))


def run_command(command: str, arguments: list[str]) -> None:
    permission = take_permission(arguments)
    if command == "check-start":
        check_start()
    elif command == "prepare-volume":
        prepare_volume()
    elif command == "list-defaults":
        print(*capacity.format_defaults(capacity.list_unset(volume.find_folder(), arguments)))
    elif command == "watch":
        from .watch import Watcher
        Watcher(int(arguments[0])).run()
    elif command == "prepare" and arguments and arguments[0]:
        print_preparation(arguments[0], arguments[1:])
    elif command == "plan":
        from .plan import show_plan
        show_plan(read_settings(), permission, arguments)
    elif command == "apply" and not arguments:
        from .apply import apply
        apply(read_settings, permission)
    else:
        raise BadUsage("usage: kafka-relay prepare ROLE | plan | apply [--allow CODE]")


def main() -> int:
    try:
        run_command(sys.argv[1], sys.argv[2:])
    except Problem as problem:
        sys.stdout.flush()
        log(str(problem))
        return problem.status
    except BrokenPipeError:
        return 1
    return 0


sys.exit(main())

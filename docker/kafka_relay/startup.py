"""The steps of "kafka-relay start" that docker/kafka-relay leaves to Python. Only "watch" imports psycopg."""
import sys
from contextlib import suppress

from . import capacity, volume
from .login import run_script
from .problems import Problem, report_problems
from .settings import Inputs
from .variables import warn_of_unknown_variables


def prepare_volume() -> None:
    """Bad settings don't keep the server from starting, so that its pipelines go on.

    The password and the CA reach the volume only when the settings are applied.
    """
    volume.remove_drafts()
    with suppress(Problem):
        inputs = Inputs()
        warn_of_unknown_variables(inputs.referenced)
        if metrics := inputs.read_access().metrics:
            volume.replace_file(volume.find_folder() / volume.METRICS, metrics)


def run_step(step: str, arguments: list[str]) -> None:
    if step == "prepare-volume":
        prepare_volume()
    elif step == "list-defaults":
        print(*capacity.format_defaults(capacity.list_unset(volume.find_folder(), arguments)))
    elif step == "prepare-metrics":
        run_script("metrics.sql")
    elif step == "watch":
        from .watch import Watcher
        Watcher(int(arguments[0])).run()
    else:
        raise ValueError(step)


if __name__ == "__main__":
    sys.exit(report_problems(lambda: run_step(sys.argv[1], sys.argv[2:])))

"""The server's workers and replication slots, of which each pipeline needs one."""
import os
import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

from .problems import Problem

# A file may get more pipelines while the server runs, so this suffices for the default of max_pipelines.
GENEROUS = 80
BUILT_IN = {"max_worker_processes": "8", "max_replication_slots": "10"}

# The extension, the relay and an automatic repair need five workers.
NEEDED_BESIDES = {"max_worker_processes": 5, "max_replication_slots": 0, "transactional_kafka.max_pipelines": 0}


def format_defaults(names: Sequence[str] = tuple(BUILT_IN)) -> list[str]:
    """Returns arguments for the server. They must come before the user's, because the last value counts."""
    return [f"--{name}={GENEROUS}" for name in names]


def list_unset(folder: Path, arguments: Sequence[str]) -> list[str]:
    """Returns the settings that the configuration files leave alone. An argument would override those files.

    The server knows the files that others include, but doesn't tell a default from the same value in a file.
    """
    text = "\n".join(path.read_text(errors="replace") for path in folder.glob("postgresql*.conf"))
    return [name for name, value in BUILT_IN.items()
            if not re.search(rf"^\s*{name}\b", text, re.MULTILINE | re.IGNORECASE)
            and subprocess.run(["postgres", "-C", name, *arguments], env=os.environ | {"PGDATA": str(folder)},
                               capture_output=True, text=True, check=False).stdout.strip() == value]


def find_lacks(limits: dict[str, int], pipelines: int) -> list[Problem]:
    return [Problem(f"{name} is {limits[name]}, but {pipelines} pipelines need {pipelines + besides}",
                    hint=f'Start the container with "-c {name}={max(GENEROUS, pipelines + besides)}" after the '
                         "image's name.")
            for name, besides in NEEDED_BESIDES.items() if name in limits and limits[name] < pipelines + besides]

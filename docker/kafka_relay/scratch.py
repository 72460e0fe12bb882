"""A temporary server, for the commands that work before the first start."""
import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from .problems import BadUsage
from .session import Session


def run_program(folder: str, *command: str) -> subprocess.CompletedProcess[str]:
    user = "postgres" if os.getuid() == 0 else None
    return subprocess.run(command, cwd=folder, user=user, group=user, extra_groups=[] if user else None, text=True,
                          stdin=subprocess.DEVNULL, capture_output=True, check=False)


@contextmanager
def open_scratch_session(arguments: Sequence[str]) -> Iterator[Session]:
    """arguments: further ones of the server"""
    with tempfile.TemporaryDirectory() as folder:
        if os.getuid() == 0:
            shutil.chown(folder, "postgres")
        options = shlex.join([*arguments, "-c", "listen_addresses=", "-c", "fsync=off", "-k", folder, "-p", "5432"])
        try:
            result = run_program(folder, "initdb", "-D", "data", "-U", "postgres", "-E", "UTF8", "--locale=C",
                                 "--auth=trust", "--no-sync")
            if result.returncode != 0:
                raise BadUsage(f"the temporary server could not be created: {result.stderr}")
            if run_program(folder, "pg_ctl", "start", "-D", "data", "-l", "log", "-o", options).returncode != 0:
                raise BadUsage(f"the temporary server has not started: {Path(folder, 'log').read_text()}")
            with Session({"host": folder, "port": "5432", "user": "postgres", "dbname": "postgres"}) as session:
                session.install_extension()
                yield session
        finally:
            run_program(folder, "pg_ctl", "stop", "-D", "data", "-m", "immediate")

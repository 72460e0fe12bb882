"""Runs beside the server: applies the settings until that succeeds, and follows changed files.

Each attempt reads all settings again. After a success, only a changed file of a variable in WATCHED begins another one.
"""
import os
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from psycopg import pq
from psycopg.conninfo import make_conninfo

from . import variables, volume
from .apply import apply
from .login import read_login
from .problems import Problem, log, say
from .removals import Removed
from .settings import Inputs, Settings
from .texts import read_text

MAX_PAUSE = 60
WATCHED = "RELAY_SOURCE", "RELAY_CONNECTOR_OFFSET"


def read_change(path: Path, present: str) -> str | None:
    """Returns a file's new text if that isn't empty, and is still the same a second later."""
    with suppress(Problem):
        text = read_text(path, "the file")
        if text and text != present:
            time.sleep(1)
            return text if text == read_text(path, "the file") else None
    return None


def is_server_ready() -> bool:
    return pq.PGconn.ping(make_conninfo(connect_timeout=10, **read_login()).encode()) == pq.Ping.OK


class Watcher:
    def __init__(self, server: int) -> None:
        self.server = server
        self.watched: dict[str, str] = {}  # the texts of WATCHED at the last attempt
        self.password_file: Path | None = None
        self.password = ""

    def has_server(self) -> bool:
        try:
            os.kill(self.server, 0)
        except ProcessLookupError:
            return False
        except PermissionError:
            pass
        return True

    def read_settings(self) -> Settings:
        self.watched = {name: read_text(path, f"the file that {name}_FILE names")
                        for name, path in self.list_watched().items()}
        inputs = Inputs()
        access = inputs.read_access()
        self.password_file, self.password = access.password_file, access.password
        return inputs.read_settings()

    def list_watched(self) -> dict[str, Path]:
        return {name: path for name in WATCHED if (path := variables.find_file(name))}

    def reload_files(self) -> bool:
        changes = {name: text for name, path in self.list_watched().items()
                   if (text := read_change(path, self.watched.get(name, "")))}
        for name in changes:
            say(f"the file of {name} has changed.")
        self.watched |= changes
        return bool(changes)

    def wait_until(self, condition: Callable[[], bool], seconds: float) -> bool:
        end = time.monotonic() + seconds
        while self.has_server() and time.monotonic() < end:
            if condition():
                return True
            time.sleep(1)
        return False

    def follow_password(self) -> None:
        while self.has_server():
            if self.password_file and (password := read_change(self.password_file, self.password)):
                with suppress(OSError):
                    volume.write_password(volume.find_folder(), password)
                    say("the file of the source's password has changed.")
                    self.password = password
            time.sleep(1)

    def keep_applied(self) -> None:
        pause = 1
        while self.has_server():
            if not is_server_ready():
                time.sleep(0.2)
                continue
            try:
                print(apply(self.read_settings), flush=True)
            except Removed as removed:
                log(str(removed))
                return
            except Exception as error:
                log(str(error) if isinstance(error, Problem) else traceback.format_exc())
                say(f"the settings are not applied yet. Trying again in {pause} s.")
                if not self.wait_until(self.reload_files, pause):
                    pause = min(2 * pause, MAX_PAUSE)
            else:
                pause = 1
                if not self.list_watched() or not self.wait_until(self.reload_files, float("inf")):
                    return

    def run(self) -> None:
        # The first copy can take hours, and the password may change meanwhile.
        follower = threading.Thread(target=self.follow_password, daemon=True)
        follower.start()
        self.keep_applied()
        if self.password_file:
            follower.join()

"""How the commands log in to the relay's own server, which they find by PGHOST and PGPORT.

The health check runs every few seconds, and importing psycopg would be most of its cost. So its script runs in psql.
"""
import os
import shutil
import subprocess
from pathlib import Path

from . import __version__
from .problems import BadUsage, ScriptFailed

# The settings of a connection override those of its database and role. session.sql resets the others.
PINNED = ("search_path=pg_catalog,pg_temp", "role=none", "local_preload_libraries=", "session_replication_role=origin",
          "statement_timeout=0", "lock_timeout=0", "idle_session_timeout=0", "standard_conforming_strings=on",
          "client_min_messages=notice", "default_transaction_read_only=off",
          r"default_transaction_isolation=read\ committed", "jit=off")

# A server refuses a connection with a setting that it doesn't know, so transaction_timeout can't be pinned.
RESET_TIMEOUT = r"""\if `[ :SERVER_VERSION_NUM -ge 170000 ] && echo true || echo false`
SET transaction_timeout = 0;
\endif
"""


def read_official_variable(name: str) -> str:
    """Each variable of the official image has a variant with the path of a file."""
    value, path = os.environ.get(name, ""), os.environ.get(f"{name}_FILE")
    if path and value:
        raise BadUsage(f"both {name} and {name}_FILE are set. Set only one of them.")
    try:
        return os.fsdecode(Path(path).read_bytes()).rstrip("\n") if path else value
    except OSError:
        raise BadUsage(f"the file that {name}_FILE names can't be read.") from None


def read_login() -> dict[str, str]:
    user = read_official_variable("POSTGRES_USER") or "postgres"
    return {"user": user, "dbname": read_official_variable("POSTGRES_DB") or user,
            "password": read_official_variable("POSTGRES_PASSWORD")}


def format_options() -> str:
    return " -c ".join([os.environ.get("PGOPTIONS", ""), *PINNED])


def needs_server_user() -> bool:
    """In the image, root logs in as the server's user."""
    return os.geteuid() == 0 and shutil.which("gosu") is not None


def read_script(name: str) -> str:
    return Path(__file__).with_name(name).read_text()


def run_script(name: str) -> str:
    """Returns the script's output. No secret is an argument of psql, because all users can read those."""
    login = read_login()
    variables = {"PGUSER": login["user"], "PGDATABASE": login["dbname"], "PGPASSWORD": login["password"],
                 "PGOPTIONS": format_options(), "PGCONNECT_TIMEOUT": "10", "PGAPPNAME": "kafka-relay",
                 "PGCLIENTENCODING": "UTF8"}
    command = [*(["gosu", "postgres"] if needs_server_user() else []),
               "psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", "-v", "SHOW_CONTEXT=never", "-v", f"version={__version__}"]
    try:
        result = subprocess.run(command, input=RESET_TIMEOUT + read_script("session.sql") + read_script(name),
                                env=os.environ | variables, capture_output=True, encoding="utf-8", errors="replace",
                                check=False)
    except FileNotFoundError:
        raise BadUsage("psql is not in PATH.") from None
    if result.returncode != 0:
        raise ScriptFailed(result.stderr.strip(), result.returncode)
    return result.stdout

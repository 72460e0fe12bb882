"""The files in the data directory with the source's password and CA, and with the address of the metrics.

They outlast a start with a bad file, so that the relay goes on as it was. docker/kafka-relay reads the last two.
"""
import os
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path

from .problems import BadUsage
from .settings import Access

# The server's processes look for a relative name in the data directory.
PASSFILE = "kafka-relay.pgpass"
CERTIFICATES = "kafka-relay.crt"
METRICS = "kafka-relay.metrics"


def find_folder() -> Path:
    if not os.environ.get("PGDATA"):
        raise BadUsage("PGDATA is not set.")
    return Path(os.environ["PGDATA"])


def replace_file(path: Path, line: str) -> None:
    handle, draft = tempfile.mkstemp(prefix=f"{path.name}.", dir=path.parent)
    with open(handle, "w", encoding="utf-8", errors="surrogateescape") as file:
        file.write(line + "\n")
    if os.getuid() == 0:
        shutil.chown(draft, "postgres")
    os.replace(draft, path)


def format_password(password: str) -> str:
    return "*:*:*:*:" + password.replace("\\", "\\\\").replace(":", "\\:")


def write_password(folder: Path, password: str) -> None:
    """Each new connection to the source reads the file, so a password changes without SQL, also during a copy."""
    replace_file(folder / PASSFILE, format_password(password))


def has_access(access: Access) -> bool:
    """Does the volume have this password and this CA already?"""
    lines = {PASSFILE: access.password and format_password(access.password), CERTIFICATES: access.ca}
    try:
        return all((find_folder() / name).read_text(errors="surrogateescape") == line + "\n"
                   for name, line in lines.items() if line)
    except OSError:
        return False


def list_changes(access: Access) -> list[str]:
    """Returns a line for each file that "apply" would write or remove."""
    lines = []
    for key, name, wanted in (("password", PASSFILE, access.password and format_password(access.password)),
                              ("ca", CERTIFICATES, access.ca),
                              ("metrics, from the next start on", METRICS, access.metrics)):
        with suppress(OSError, BadUsage):
            present = (find_folder() / name).read_text(errors="surrogateescape") if name in os.listdir(
                find_folder()) else "\n"
            if present != wanted + "\n":
                lines.append(f"{'-' if not wanted else '~' if present.strip() else '+'} {key}")
    return lines


def write_files(access: Access) -> None:
    if access.password:
        write_password(find_folder(), access.password)
    if access.ca:
        replace_file(find_folder() / CERTIFICATES, access.ca)
    if access.metrics and os.environ.get("PGDATA"):
        replace_file(find_folder() / METRICS, access.metrics)


def remove_unused_files(access: Access) -> None:
    for name, content in (PASSFILE, access.password), (CERTIFICATES, access.ca), (METRICS, access.metrics):
        if not content and os.environ.get("PGDATA"):
            (find_folder() / name).unlink(missing_ok=True)


def remove_drafts() -> None:
    for path in find_folder().glob("kafka-relay.*.*"):
        path.unlink()

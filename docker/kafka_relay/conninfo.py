"""The connection string for the source. libpq's message about a malformed string may quote a password."""
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from psycopg import ProgrammingError
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from .options import Options
from .problems import Problem
from .settings import Settings
from .volume import CERTIFICATES, PASSFILE, replace_file, write_password


def parse_url(settings: Settings) -> Options:
    try:
        return conninfo_to_dict(settings.url)
    except (ProgrammingError, UnicodeError):
        place = settings.relay.node.get_members("source")["url"].place
        raise Problem(f'{place}: "url" is malformed, or has a parameter that libpq doesn\'t know',
                      hint="Write it as in postgresql://relay@db.example/shop?sslmode=verify-full.") from None


def build_conninfo(settings: Settings, folder: Path = Path()) -> str:
    """folder: has the files of the password and the CA. By default the server looks in its data directory."""
    parameters = parse_url(settings)
    if settings.access.password:
        parameters["passfile"] = str(folder / PASSFILE)
    if settings.access.ca:
        parameters.setdefault("sslrootcert", str(folder / CERTIFICATES))
    return make_conninfo(**parameters)


@contextmanager
def lend_access(settings: Settings) -> Iterator[str]:
    """Yields a connection string with temporary files, so that a trial leaves those of the volume alone."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o711)
        if settings.access.password:
            write_password(folder, settings.access.password)
        if settings.access.ca:
            replace_file(folder / CERTIFICATES, settings.access.ca)
        yield build_conninfo(settings, folder)

"""The connection string for the source. libpq's message about a malformed string may quote a password."""
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from psycopg import ProgrammingError
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from .options import Options
from .problems import Problem
from .settings import Settings
from .volume import CERTIFICATES, PASSFILE, replace_file


def parse_url(settings: Settings) -> Options:
    try:
        return conninfo_to_dict(settings.url)
    except (ProgrammingError, UnicodeError):
        place = settings.relay.node.get_members("source")["url"].place
        raise Problem(f'{place}: "url" is malformed, or has a parameter that libpq doesn\'t know',
                      hint="Write it as in postgresql://relay@db.example/shop?sslmode=verify-full.") from None


def build_conninfo(settings: Settings) -> str:
    """The server looks for the files of the password and the CA in its data directory."""
    parameters = parse_url(settings)
    if settings.access.password:
        parameters["passfile"] = PASSFILE
    if settings.access.ca:
        parameters.setdefault("sslrootcert", CERTIFICATES)
    return make_conninfo(**parameters)


@contextmanager
def lend_access(settings: Settings) -> Iterator[str]:
    """Yields a connection string for a trial, which leaves the files of the volume alone.

    The password is in the string, because a killed command would leave a file behind. So nobody may store the string.
    """
    parameters = parse_url(settings)
    if settings.access.password and not parameters.get("password"):
        parameters["password"] = settings.access.password
    with ExitStack() as stack:
        if settings.access.ca and "sslrootcert" not in parameters:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            folder.chmod(0o711)
            replace_file(folder / CERTIFICATES, settings.access.ca)
            parameters["sslrootcert"] = str(folder / CERTIFICATES)
        try:
            conninfo = make_conninfo(**parameters)
        except UnicodeError:
            raise Problem('"password" is not text in UTF-8') from None
        yield conninfo

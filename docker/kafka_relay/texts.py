"""Reads files as people save them: encodings, lines of name=value, and JDBC URLs."""
import codecs
import re
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import parse_qsl, quote, urlencode

from .problems import Problem

MAX_SIZE = 1 << 20

JDBC_NAMES = {"ApplicationName": "application_name", "connectTimeout": "connect_timeout",
              "targetServerType": "target_session_attrs", "channelBinding": "channel_binding"}
JDBC_SERVER_TYPES = {"master": "primary", "preferPrimary": "primary"}

# These only tune Java's driver. libpq refuses each other name that it doesn't know.
JDBC_TUNING = {"ssl", "currentSchema", "stringtype", "prepareThreshold", "reWriteBatchedInserts", "tcpKeepAlive",
               "socketTimeout", "loginTimeout", "defaultRowFetchSize", "preferQueryMode", "assumeMinServerVersion"}


def read_text(path: Path, limit: int = MAX_SIZE) -> str:
    """Returns the text without a BOM, with LF for CRLF, and without the last line ends. Other bytes are kept."""
    try:
        with path.open("rb") as file:
            data = file.read(limit + 1)
    except OSError as error:
        # The path may be a secret that was given in the wrong place.
        raise Problem(f"can't be read: {error.strerror}") from None
    if len(data) > limit:
        raise Problem(f"has more than {limit >> 20} MB")
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        text = data.decode("utf-16", "replace")
    else:
        text = data.decode("utf-8-sig", "surrogateescape")
    if "\0" in text:
        raise Problem("is not text in UTF-8")
    return text.replace("\r\n", "\n").rstrip("\r\n")


def split_properties(text: str, origin: str) -> Iterator[tuple[str, str, str]]:
    """Yields the place, name and value of each line name=value. A backslash only joins an indented line."""
    for line in re.finditer(r"^(?:.*\\\n[ \t])*.*", text, re.MULTILINE):
        content = re.sub(r"\\\n[ \t]+", "", line[0]).strip()
        if not content or content[0] in "#!":
            continue
        number = text.count("\n", 0, line.start()) + 1
        parts = re.fullmatch(r"([\w.-]+)\s*[=:]\s*(.*)", content)
        if not parts:
            raise Problem(f"{origin}, line {number}: the line is not of the form name=value")
        yield f"{origin}, line {number}", parts[1], parts[2]


def convert_jdbc_url(url: str) -> str:
    """Returns libpq's form of a JDBC URL, and any other connection string as it is."""
    if not url.startswith("jdbc:postgresql://"):
        return url
    address, _, query = url.removeprefix("jdbc:").partition("?")
    given = dict(parse_qsl(query, keep_blank_values=True))
    parameters = {JDBC_NAMES.get(name, name): value for name, value in given.items() if name not in JDBC_TUNING}
    if given.get("targetServerType") in JDBC_SERVER_TYPES:
        parameters["target_session_attrs"] = JDBC_SERVER_TYPES[given["targetServerType"]]
    # Java's driver verifies the certificate with ssl=true, and libpq would not.
    if given.get("ssl", "false").lower() in ("true", ""):
        parameters.setdefault("sslmode", "verify-full")
    return address + ("?" + urlencode(parameters, quote_via=quote) if parameters else "")


def add_parameter(conninfo: str, name: str, value: str) -> str:
    """Appends a parameter to a URL or a connection string. The value must need no quotes."""
    if not re.match(r"postgres(ql)?://", conninfo):
        return f"{conninfo} {name}={value}"
    return f"{conninfo}{'&' if '?' in conninfo else '?'}{name}={value}"


def quote_in_conninfo(before: str, value: str) -> str:
    """Quotes a value that follows this text in a connection string, if a user or a password stands there."""
    if re.match(r"(jdbc:)?postgres(ql)?://", before):
        is_login = re.fullmatch(r"[a-z:]+://[^/@]*:|.*[?&](user|password)=", before)
        return quote(value, safe="") if is_login else value
    escaped = re.sub(r"['\\]", r"\\\g<0>", value)
    if re.search(r"\b(user|password)\s*=\s*'$", before):
        return escaped
    return f"'{escaped}'" if re.search(r"\b(user|password)\s*=\s*$", before) else value

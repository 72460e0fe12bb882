"""Reads the bytes of files, and decodes those that no parser takes as bytes."""
import json
from pathlib import Path

from .problems import Problem

MAX_SIZE = 1 << 20

ENCODING_HINT = "Save it in UTF-8."


def read_bytes(path: Path, origin: str, limit: int = MAX_SIZE) -> bytes:
    """origin: stands for the file in errors, because the path may be a secret that was given in the wrong place"""
    try:
        with path.open("rb") as file:
            data = file.read(limit + 1)
    except OSError as error:
        raise Problem(f"{origin} can't be read: {error.strerror}") from None
    if len(data) > limit:
        raise Problem(f"{origin} has more than {limit >> 20} MB")
    return data


def decode_text(data: bytes, origin: str) -> str:
    """Returns the text without a byte order mark, with LF for CRLF, and without the last line ends."""
    try:
        text = data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise Problem(f"{origin} can't be decoded as {error.encoding.upper()} in line {line}",
                      hint=ENCODING_HINT) from None
    if "\0" in text:
        raise Problem(f"{origin} has the character U+0000", hint=ENCODING_HINT)
    return text.replace("\r\n", "\n").rstrip("\r\n")


def read_text(path: Path, origin: str, limit: int = MAX_SIZE) -> str:
    """The path of a file that exists is no secret."""
    return decode_text(read_bytes(path, origin, limit), f"{origin} ({path})")

"""The types of columns: random values for them, and how a value of the table is compared with one of a record.

Both are brought into one form, the first from PostgreSQL's text and the second by the table of types in
doc/formats.md. Whether a record has exactly the documented bytes is the subject of other tests.
"""
import base64
import datetime
import json
import struct
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal

from database import literal

# What the database of each round has. noise() can't be compressed, so a long result is stored in the TOAST table.
DEFINITIONS = """
CREATE EXTENSION hstore;
CREATE TYPE mood AS ENUM ('sad', 'so so', 'o"k');
CREATE TYPE pair AS (n int, label text);
CREATE DOMAIN amount AS int CHECK (VALUE >= 0);
CREATE FUNCTION noise(seed int, size int) RETURNS text LANGUAGE sql IMMUTABLE
  RETURN (SELECT string_agg(md5((seed + i)::text), '') FROM generate_series(1, size / 32) i);
CREATE FUNCTION numbers(seed int, size int) RETURNS int[] LANGUAGE sql IMMUTABLE
  RETURN ARRAY(SELECT hashint4(seed + i) FROM generate_series(1, size) i);
"""
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
TEXTS = ["", "a", "it's", 'a "b" \\ c', "line\nbreak\t", "é表🐘", "null", " x "]


def read_text(value, debezium):
    if not isinstance(value, str):
        raise TypeError(value)
    return value


def read_integer(value, debezium):
    if not isinstance(value, int):
        raise TypeError(value)
    return value


def read_bytes(value, debezium=None):
    return value if isinstance(value, bytes) else base64.b64decode(value, validate=True)


def parse_double(text, debezium=None):
    return repr(float(text))


def parse_real(text, debezium=None):
    return parse_double(struct.unpack("f", struct.pack("f", float(text)))[0])


def parse_numeric(text):
    number = Decimal(text)
    return number if number.is_finite() else text


def numeric_reader(scale):
    def read(value, debezium):
        if isinstance(value, Decimal) or isinstance(value, str) and not debezium:
            return parse_numeric(value)
        data, exponent = (value["value"], value.get("scale") or 0) if isinstance(value, dict) else (value, scale)
        return Decimal(f"{int.from_bytes(read_bytes(data), signed=True)}E{-exponent}")
    return read


def read_date(value, debezium=None):
    return value if isinstance(value, int) else (datetime.date.fromisoformat(value) - EPOCH.date()).days


def read_timestamp(value, debezium=None):
    if isinstance(value, int):
        return value
    moment = datetime.datetime.fromisoformat(value)
    return (moment.replace(tzinfo=moment.tzinfo or datetime.UTC) - EPOCH) // datetime.timedelta(microseconds=1)


def read_json(value, debezium=None):
    """The samples are objects and arrays, so a string is always JSON's text."""
    return json.loads(value) if isinstance(value, str) else value


@dataclass(frozen=True)
class Type:
    name: str  # as format_type() writes it
    samples: list  # texts
    parse: Callable = str  # PostgreSQL's text -> the common form
    read: Callable = read_text  # a record's value, and whether scalars are Debezium's -> the common form
    key: Callable = None  # a number from 1 to 9999 -> a text that no other number gives
    large: str = None  # an expression for a TOASTed value, with a place for a seed
    select: str = "{}"  # how the table's value is read
    specials: tuple = ()  # samples that not every format can express

    def sample(self, random, specials=False):
        return literal(random.choice(self.samples + list(self.specials if specials else ())))


def integer(name, limit, key=str):
    return Type(name, ["0", "1", "-7", str(limit - 1), str(-limit)], int, read_integer, key)


def numeric(name, scale, samples, key=None, specials=("NaN",)):
    return Type(name, samples, parse_numeric, numeric_reader(scale), key, specials=specials)


def nested(name, samples, large=None):
    return Type(name, samples, json.loads, read_json, large=large, select="to_json({})")


def day(number):
    return str(datetime.date(1969, 12, 1) + datetime.timedelta(days=number))


MOMENTS = ["2016-11-04 13:51:30.5", "1969-12-31 23:59:59.999999", "2100-01-01 00:00:00"]
TYPES = {each.name: each for each in [
    integer("smallint", 2**15),
    integer("integer", 2**31),
    integer("bigint", 2**63, lambda n: str(2**53 + n)),
    Type("amount", ["0", "12"], int, read_integer, str),
    Type("boolean", ["t", "f"], lambda text: text == "t", read_integer),
    Type("real", ["0.1", "-1.5", "3e20"], parse_real, parse_real, specials=("NaN", "Infinity")),
    Type("double precision", ["0.1", "-2", "1e-300"], parse_double, parse_double, specials=("NaN", "-Infinity")),
    numeric("numeric", None, ["0", "1.10", "-12345678901234567890.123"], lambda n: f"{n}.5", ("NaN", "Infinity")),
    numeric("numeric(10,2)", 2, ["0", "19.9", "-1.28", "99999999.99"], lambda n: f"{n}.25"),
    numeric("numeric(14,2)", 2, ["0.01", "-999999999999.99"]),
    numeric("numeric(14,4)", 4, ["0.0001", "-3"]),
    # Debezium's scalars have the scale that PostgreSQL's JDBC driver reads from the type modifier.
    numeric("numeric(5,-2)", 2046, ["0", "1200", "-9999900"]),
    Type("text", TEXTS, key=lambda n: f'k"é {n}', large="noise({}, 4000)"),
    Type("character varying(20)", TEXTS, key=lambda n: f"k{n}"),
    Type("character varying(40)", TEXTS, key=lambda n: f"k{n}"),
    Type("character(6)", ["", "a", "é表"], key=str),
    Type("bytea", ["", "\\x00ff", "\\x616263"], lambda text: bytes.fromhex(text[2:]), read_bytes,
         lambda n: f"\\x{n:06x}", "decode(noise({}, 6400), 'hex')"),
    Type("uuid", ["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"], key=lambda n: f"00000000-0000-4000-8000-{n:012x}"),
    Type("date", ["2016-11-04", "1969-12-31", "0001-01-01"], read_date, read_date, day),
    Type("timestamp without time zone", MOMENTS, read_timestamp, read_timestamp, lambda n: day(n) + " 01:02:03.4"),
    Type("timestamp with time zone", MOMENTS, read_timestamp, read_timestamp, lambda n: day(n) + " 01:02:03+05"),
    Type("inet", ["10.0.0.1/8", "::1"]),
    Type("int4range", ["[2,6)", "empty"]),
    Type("mood", ["sad", "so so", 'o"k']),
    nested("jsonb", ['{"a": null, "b": [1, "é"]}', "[]", "{}"], "jsonb_build_object('a', noise({}, 4000))"),
    nested("integer[]", ["{}", "{1,2}", "{3,NULL}"], "numbers({}, 700)"),
    nested("double precision[]", ["{}", "{0.5,-2}"], "numbers({}, 700)::float8[]"),
    nested("text[]", ["{}", '{a,"b c",""}', "{NULL}"], "ARRAY['a', noise({}, 4000)]"),
    nested("hstore", ["", "a=>1, b=>NULL", '"x y"=>é'], "hstore('a', noise({}, 4000))"),
    nested("pair", ["(1,a)", '(2,"b c")', "(3,)"]),
]}

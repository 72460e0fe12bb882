#!/usr/bin/env -S PYTHONPATH=build/relay python3.15 -B
"""Writes kafka_relay/relay.schema.json, the JSON Schema of a relay's file. "make schema" runs this program.

Names, words and ranges come from the tables by which the extension and kafka_relay read them, and descriptions from
doc/reference.md. A new kind of option, or a new key of the file, is an error until this file has its form.
"""
import json
import re
from collections.abc import Collection, Iterable
from functools import cache
from pathlib import Path
from typing import Any

from kafka_relay import java_client, settings

Schema = dict[str, Any]

TOP = Path(__file__).resolve().parents[1]
TARGET = TOP / "docker/kafka_relay/relay.schema.json"

# The tables of options.c, with the headings of their rows in the reference
HEADINGS = {"pipeline_specs": "Options of a pipeline", "table_specs": "Options of a table",
            "outbox_specs": "Options of an outbox"}

# kafka_relay/defaults.py needs the defaults of these options.
WITH_DEFAULT = "follow", "auto_repair", "resend_history", "snapshot"

STRING: Schema = {"type": "string", "minLength": 1}
SCALAR: Schema = {"type": ["string", "number", "boolean"]}
NULL: Schema = {"type": "null"}


@cache
def read(pattern: str) -> str:
    return "".join(path.read_text() for path in sorted(TOP.glob(pattern)))


def find_all(pattern: str, files: str) -> list[str]:
    if not (found := re.findall(pattern, read(files))):
        raise LookupError(f"{files} has nothing like {pattern}")
    return found


def refer(name: str) -> Schema:
    return {"$ref": f"#/definitions/{name}"}


def any_of(*forms: Schema) -> Schema:
    return {"anyOf": [each for form in forms for each in (form["anyOf"] if list(form) == ["anyOf"] else [form])]}


def one_word(words: Iterable[str]) -> Schema:
    return any_of({"enum": list(words)}, refer("variable"))


def array(item: Schema) -> Schema:
    return {"type": "array", "items": item}


def one_or_more(item: Schema) -> Schema:
    return any_of(item, array(item))


def word_list(words: Collection[str]) -> Schema:
    """The extension also takes one string with commas."""
    word = f"({'|'.join(words)})"
    return any_of(one_or_more(one_word(words)), {"type": "string", "pattern": f"^{word}( *, *{word})+$"})


def mapping(value: Schema) -> Schema:
    return {"type": "object", "additionalProperties": value}


def closed(members: dict[str, Schema], *required: str) -> Schema:
    return {"type": "object", "properties": members, "additionalProperties": False} | (
        {"required": list(required)} if required else {})


def describe(form: Schema, text: str | None) -> Schema:
    """Draft 7 ignores the neighbours of $ref."""
    return {"description": text} | (any_of(form) if "$ref" in form else form) if text else form


def choose(forms: dict[str, Schema], keys: Iterable[str]) -> dict[str, Schema]:
    return {key: forms[key] for key in keys}


def read_descriptions(heading: str) -> dict[str, str]:
    """Reads the rows of all sections whose headings contain this one, such as "Further options of a table"."""
    section = "".join(re.findall(rf"(?ims)^## [^\n]*{heading}.*?(?=^## )", read("doc/reference.md")))
    section = re.sub(r"\[([^][]*)\]\([^()]*\)", r"\1", section)
    texts: dict[str, str] = {}
    for names, default, text in re.findall(r"^\| (`.*?) \| (.*?) ?(?<!\\)\| (.*?) ?\|$", section, re.MULTILINE):
        parts = [f"default: {default}" if default else "", text.replace("\\|", "|")]
        whole = (f"{names}: " if "," in names else "") + "; ".join(filter(None, parts))
        texts |= dict.fromkeys(re.findall(r"`(\w+)`", names), whole)
    return texts


def read_rows(table: str) -> list[tuple[str, str, str]]:
    """Returns each option's name, its kind, and the rest of its row with the file's macros expanded."""
    source = read("src/options/options.c").replace("\\\n", "")
    body = source.split(f"OptionSpec {table}[] = {{")[1].split("\t{0}\n")[0]
    for name, text in re.findall(r"^#define (\w+) (.*)", source, re.MULTILINE):
        body = re.sub(rf"\b{name}\b", text.replace("\\", "\\\\"), body)
    parts = re.split(r'\{"(\w+)", OPTION_(\w+)', body)[1:]
    return list(zip(parts[::3], parts[1::3], parts[2::3], strict=True))


def evaluate(text: str) -> int:
    if text == "INT_MAX":
        return 2**31 - 1
    return int(find_all(rf"#define {text}\s+(\d+)", "src/**/*.h")[0] if text.startswith("TK_") else text)


def convert_row(name: str, kind: str, rest: str) -> Schema:
    words = re.findall(r'\{"([\w-]+)", \w+\}', rest)
    members = "".join(re.findall(r"\.members = (\w+)", rest))
    match kind:
        case "WORD":
            return one_word(words)
        case "FLAGS":
            return word_list(words)
        case "INT":
            low, high = map(evaluate, re.findall(r"RANGE\((\S+), (\w+)\)", rest)[0])
            return any_of({"type": "integer", "minimum": low, "maximum": high},
                          {"type": "string", "pattern": "^-?[0-9]+$"}, refer("variable"))
        case "PREFIX" | "TOPIC":
            most = evaluate("".join(re.findall(r"AT_MOST\((\w+)\)", rest)) or "TK_TOPIC_MAX")
            return any_of({"type": "string", "pattern": f"^[a-zA-Z0-9._-]{{1,{most}}}$"}, refer("variable"))
        case "COLUMN_RULES" | "TABLE_RULES":
            forms = convert_table(members, is_required=True)
            return array(closed(forms, *forms))
        case "OBJECT" | "OUTBOX" | "BOOL_OR_OBJECT":
            # A relay works out the members of continue_source itself.
            takes_switch = kind == "BOOL_OR_OBJECT" or name == "continue_source"
            return any_of(closed(convert_table(members)), *[refer("switch")] * takes_switch)
        case _:
            return list_fixed_forms()[kind]


@cache
def list_fixed_forms() -> dict[str, Schema]:
    """The forms of the kinds that take nothing from their rows"""
    strings = one_or_more(STRING)
    of_topic_rules = {key: form for reader, form in (("text", STRING), ("bool", refer("switch")))
                      for key in find_all(rf'read_{reader}\(object, "(\w+)"', "src/options/topic_naming.c")}
    return {
        "BOOL": refer("switch"), "DURATION": refer("duration"), "SIZE": refer("size"), "STRING": STRING,
        "CONDITION": STRING, "LIST": strings, "PATTERNS": strings, "ADDITIONS": strings,
        "COLUMNS": any_of(strings, closed({"except": strings}, "except")),
        "CONFIGS": mapping(SCALAR), "RENAMES": mapping(SCALAR), "JSON": refer("table"),
        "MASKS": mapping(any_of(refer("mask"), NULL)), "RULE_MASK": any_of({"enum": ["none"]}, refer("mask")),
        "ENVELOPE": one_word(find_all(r'TkEncoder tk_encoder_\w+ = \{\s*\.name = "(\w+)"', "src/records/envelope/*.c")),
        "TOPIC_RULES": array(closed(of_topic_rules, "pattern", "topic")),
        "WARNINGS": word_list(["all", *find_all(r'X\(\w+, "(\w+)"', "src/base/warning_kinds.h")]),
        "OUTBOX_PARTS": array(any_of(STRING, mapping(STRING) | {"minProperties": 1, "maxProperties": 1})),
    }


def convert_table(table: str, is_required: bool = False) -> dict[str, Schema]:
    texts = read_descriptions(HEADINGS[table]) if table in HEADINGS else {}
    return {name: describe(any_of(convert_row(name, kind, rest), *[NULL] * (not is_required)), texts.get(name))
            for name, kind, rest in read_rows(table)}


def read_pipeline_defaults() -> dict[str, object]:
    defaults: dict[str, object] = {}
    for name, kind, rest in read_rows("pipeline_specs"):
        if name in WITH_DEFAULT:
            symbol = re.findall(r"\), (\w+)", rest)[0]
            defaults[name] = json.loads(symbol) if kind == "BOOL" else re.findall(rf'"(\w+)", {symbol}\}}', rest)[0]
    return defaults


def read_json_macro(name: str) -> dict[str, object]:
    strings = find_all(rf"#define {name}[\s\\]+((?:.*\\\n)*.*)", "src/relay/definition.h")[0]
    return dict(json.loads("".join(map(json.loads, strings.split("\\\n")))))


def add_defaults(forms: dict[str, Schema], defaults: dict[str, object]) -> dict[str, Schema]:
    return forms | {name: forms[name] | {"default": value} for name, value in defaults.items()}


def make_source() -> Schema:
    """The relay's options have no table in C, but the error for an unknown one lists them."""
    patterns = one_or_more(refer("text"))
    own = {
        "url": describe(refer("text"), "a URL, a JDBC URL or a connection string"),
        "password": describe(refer("text"), "${VARIABLE} or {file: PATH}"),
        "ca": describe(any_of(refer("text"), NULL), "certificates in PEM format, usually {file: PATH}"),
        "include": describe(patterns, "regular expressions for the whole of schema.table"),
        "exclude": describe(any_of(patterns, NULL), "regular expressions for the tables that are left out"),
    }
    forms = {"store": any_of({"enum": ["auto"]}, refer("switch"), STRING), "confirm": one_word(["kafka", "disk"]),
             "adopt": refer("switch"), "allow_publications": patterns, "login": one_word(["password", "aws"]),
             "publication": patterns, "trust_table_owners": refer("switch")}
    forms = choose(forms, re.findall(r'"(\w+)\\"', find_all(r'errhint\("Besides (.*\n.*)', "src/relay/calls.c")[0]))
    switches = read_json_macro("TK_RELAY_DEFAULT_OPTIONS")
    defaults = read_json_macro("TK_RELAY_OWN_DEFAULTS") | switches | {"login": "password"}
    texts = read_descriptions("Options of a relay")
    options = {name: describe(any_of(form, NULL), texts[name])
               for name, form in (forms | dict.fromkeys(switches, refer("switch"))).items()}
    return any_of(closed(choose(own, settings.SOURCE_KEYS) | add_defaults(options, defaults)), STRING)


def make_kafka() -> Schema:
    """It also takes the settings of Java's client that are translated or passed over."""
    rows = [row for row in find_all(r'\n\t((?:[A-Z_]+\(|\{)"[\w.]+".*)', "src/kafka/client/kafka_conf.c")
            if "RESERVED" not in row]
    names = {row.split('"')[1] for row in rows} | {
        *find_all(r'#define TK_(?:MASK_KEY|ALLOWED_TOPICS)\s+"(\w+)"', "src/**/*.h"), java_client.JAAS,
        *java_client.HANDLERS, *java_client.AGREEING, *java_client.SYNONYMS, *java_client.PEM_TEXTS,
        *(f"{store}.{key}" for store in java_client.PEM_FILES for key in ("type", "location"))}
    members = {"file": describe(STRING, "the path of a file with lines of name=value")}
    for_consumers = re.sub(r"\s", "", java_client.FOR_CONSUMERS.pattern)
    return any_of(closed(members | dict.fromkeys(sorted(names), refer("setting")))
                  | {"patternProperties": {f"^({for_consumers})$": refer("setting")}}, STRING)


def make_pipeline() -> Schema:
    own = {"connector": describe({"type": ["string", "object", "null"]},
                                 "a Debezium connector's configuration, or the path of its file"),
           "debezium_version": describe({"type": ["string", "number", "null"]},
                                        "the connector's version, such as 1.9, whose defaults the translation takes"),
           "start_offset": describe({"type": ["string", "object", "null"]},
                                    "the stopped connector's offset, usually {file: PATH}")}
    options = add_defaults(convert_table("pipeline_specs"), read_pipeline_defaults())
    return closed(options | choose(own, settings.OWN_KEYS) | {
        "start_slot": describe(any_of(STRING, NULL), "the slot of a connector from which the pipeline takes over"),
        "tables": describe(any_of(mapping(any_of(refer("table"), NULL)), NULL),
                           "each table's options; a name without a schema is in public")})


def make_quantity(units: str) -> Schema:
    return any_of({"type": "number", "minimum": 0}, {"type": "string", "pattern": f"^[0-9.]+ *({units})?$"},
                  refer("variable"))


def make_schema() -> Schema:
    switches = [spell(word) for word in ("true", "false", *settings.SWITCHES) for spell in (str, str.title, str.upper)]
    definitions = {
        "variable": {"type": "string", "pattern": r"\$\{[A-Za-z_][A-Za-z0-9_]*\}"},
        "text": any_of(SCALAR, closed({"file": STRING}, "file")),
        "setting": any_of(one_or_more(refer("text")), NULL),
        "switch": any_of({"type": "boolean"}, {"type": "string", "pattern": f"^({'|'.join(switches)})$"},
                         refer("variable")),
        "duration": make_quantity("us|ms|s|min|h|d"),
        "size": make_quantity("B|kB|MB|GB|TB"),
        "mask": any_of(one_word(["hash", "omit"]), closed({"replace": {"type": "string"}}, "replace"),
                       closed({"truncate": convert_row("truncate", "INT", "RANGE(1, INT_MAX)")}, "truncate")),
        "table": closed(convert_table("table_specs")),
        "pipeline": make_pipeline(),
    }
    # An editor takes a code such as 12345678 for a number.
    code = any_of({"type": "string", "pattern": "^[0-9a-f]{8}([, ]+[0-9a-f]{8})*$"}, {"type": "number"},
                  refer("variable"), closed({"file": STRING}, "file"))
    top = {
        "name": describe(any_of({"type": "string", "pattern": "^[a-z0-9_]+$"}, {"type": "integer"}, refer("variable"),
                                closed({"file": STRING}, "file")), "the relay's name, which can't change later"),
        "source": describe(make_source(), "the database that the relay follows, and the relay's options"),
        "kafka": describe(make_kafka(), "Kafka's settings, also the secrets"),
        "metrics": describe(any_of(refer("text"), NULL), "a port, or an address and a port"),
        "column_rules": describe(refer("pipeline/properties/column_rules"), "the rules for all pipelines"),
        "pipelines": describe(mapping(refer("pipeline")) | {"minProperties": 1}, "each pipeline with its options"),
        "allow": describe(any_of(one_or_more(code), NULL),
                          'the codes by which "plan" names changes that need permission'),
    }

    # No key is required, because a variable RELAY_* can stand for it.
    return ({"$schema": "http://json-schema.org/draft-07/schema#", "title": "The file of kafka-relay",
             "$comment": "docker/generate_schema.py writes this file."}
            | closed(choose(top, settings.TOP_KEYS))
            | {"patternProperties": {"^x-": {}}, "definitions": definitions})


def format_json(value: object, indent: str = "") -> str:
    """A value that fits takes one line."""
    line, inner = json.dumps(value), indent + " "
    if len(line) <= 80 or not isinstance(value, dict | list):
        return line
    items = ([f"{json.dumps(key)}: {format_json(each, inner)}" for key, each in value.items()]
             if isinstance(value, dict) else [format_json(each, inner) for each in value])
    return f"{line[0]}\n{inner}" + f",\n{inner}".join(items) + f"\n{indent}{line[-1]}"


def format_schema() -> str:
    return format_json(make_schema()) + "\n"


if __name__ == "__main__":
    TARGET.write_text(format_schema())

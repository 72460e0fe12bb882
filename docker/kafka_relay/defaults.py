"""The extension's defaults, as docker/generate_schema.py has copied them from src into the JSON Schema.

They are never passed to the extension. They only tell what an absent option means.
"""
import json
from importlib.resources import files

from .options import Options

SCHEMA_TEXT = files(__package__).joinpath("relay.schema.json").read_text()
SCHEMA = json.loads(SCHEMA_TEXT)


def list_defaults(form: Options) -> Options:
    return {name: each["default"] for name, each in form["properties"].items() if "default" in each}


SOURCE = SCHEMA["properties"]["source"]["anyOf"][0]
OF_RELAY = list_defaults(SOURCE)
OF_PIPELINE = list_defaults(SCHEMA["definitions"]["pipeline"])


def complete_stored(options: Options) -> Options:
    return OF_PIPELINE | options


def omit_unnamed_defaults(earlier: Options, wanted: Options) -> Options:
    """Returns the memory of a pipeline without the defaults that the settings don't name.

    The memory of 1.8 has the defaults as if the user had written them. A reset would undo what SQL has set since.
    """
    return {key: value for key, value in earlier.items() if key in wanted or value != OF_PIPELINE.get(key)}

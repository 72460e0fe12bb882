"""The rules by which a pipeline's options are merged and compared."""
import hashlib
import json
import re
from collections.abc import Collection, Iterable
from typing import Any

from .document import Hidden
from .problems import Problem

Options = dict[str, Any]

# Only create_pipeline() takes these, or they are no options of the pipeline itself.
NOT_ALTERED = "tables", "start_slot"


def drop_nulls(options: Options) -> Options:
    return {key: value for key, value in options.items() if value is not None}


def omit(options: Options, keys: Collection[str]) -> Options:
    return {key: value for key, value in options.items() if key not in keys}


def as_list(patterns: str | list[str] | None) -> list[str]:
    return [patterns] if isinstance(patterns, str) else patterns or []


def make_resets(keys: Iterable[str]) -> Options:
    return dict.fromkeys(keys)


def make_digest(value: object) -> str:
    """Each role can read the memory, so the value must have no secret."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]


def find_first_none(rules: list[Any]) -> int:
    allowing = (i for i, rule in enumerate(rules) if isinstance(rule, dict) and rule.get("mask") == "none")
    return next(allowing, len(rules))


def merge_rules(base: list[Any], added: list[Any]) -> list[Any]:
    """The first match decides. So the user's masks come before the connector's rules, and "none" after them."""
    place = find_first_none(added)
    return added[:place] + base + added[place:]


def merge(base: Options, over: Options) -> Options:
    """Objects are merged member by member, so that the user's mask doesn't replace those of the connector."""
    merged = dict(base)
    for key, value in over.items():
        if key == "column_rules" and isinstance(value, list) and key in base:
            value = merge_rules(base[key], value)
        elif isinstance(value, dict) and isinstance(base.get(key), dict):
            value = drop_nulls(merge(base[key], value))
        merged[key] = value
    return merged


def qualify_tables(options: Options, place: str) -> Options:
    """A name without a schema means "public", which can't be in search_path because others may write there."""
    if not isinstance(options.get("tables"), dict):
        return options
    tables: Options = {}
    for key, value in options["tables"].items():
        name = f"public.{key}" if re.fullmatch(r'([^."]|"[^"]*")*', key) else key
        if name in tables:
            raise Problem(f"{place} names the table {name} twice")
        if not isinstance(value, dict | None):
            raise Problem(f"{place} has no options for the table {name}", hint="Give it options, or remove it.")
        tables[name] = value
    return options | {"tables": tables}


def find_changes(earlier: Options, wanted: Options, present: Options) -> Options:
    """Returns what the file has changed, and what the server lacks. A value that SQL has set is left alone."""
    return {key: wanted.get(key) for key in earlier | wanted
            if wanted.get(key) != present.get(key) and (wanted.get(key) != earlier.get(key) or key not in present)}


def find_table_changes(earlier: Options, wanted: Options, present: Options, kept: Collection[str],
                       columns: Collection[str]) -> Options:
    """Masks count by column, so those of SQL stay. The result has all that remain, but the kept ones."""
    changes = find_changes(earlier, wanted, present)
    old, new, masks = earlier.get("mask") or {}, wanted.get("mask") or {}, present.get("mask") or {}
    if not isinstance(new, dict):
        return changes
    changes.pop("mask", None)

    # After a migration the file may still have the former name of a masked column.
    of_masks = {column: mask for column, mask in find_changes(old, new, masks).items()
                if (mask is not None or column not in kept) and (column in columns or mask != old.get(column))}
    if of_masks:
        changes["mask"] = drop_nulls(omit(masks, kept) | of_masks)
    return changes


def has_hidden(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(has_hidden, value.values()))
    return any(map(has_hidden, value)) if isinstance(value, list) else isinstance(value, Hidden)


def show(value: object) -> str:
    """Returns a value as the file can have it."""
    return "(from a variable)" if has_hidden(value) else json.dumps(value, ensure_ascii=False)

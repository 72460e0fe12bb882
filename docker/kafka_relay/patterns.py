"""Takes regular expressions apart, and finds the names that a mistyped one has meant."""
import os
import re
from collections.abc import Collection, Iterator
from difflib import SequenceMatcher

from .session import Session

# An escape, brackets, a bound, the beginning of a group, a word, or any other character
TOKEN = re.compile(r"\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^]\\])*\]|\{\d[\d,]*\}|\((?:\?<?.)?|[\w-]+|.", re.DOTALL)
DOTS = ".", r"\.", "[.]"

LIST_MATCHING = """
SELECT name FROM unnest(%s::text[]) name WHERE name ~* ANY (%s::text[]) AND name !~* ALL (%s::text[]) ORDER BY 1"""


def escape_pattern(name: str) -> str:
    return re.sub(r"[][^.$*+?(){}|\\]", r"\\\g<0>", name)


def list_outer_tokens(pattern: str) -> Iterator[re.Match[str]]:
    """Leaves out what is between the parentheses of a group."""
    depth = 0
    for token in TOKEN.finditer(pattern):
        depth -= token[0] == ")"
        if depth <= 0:
            yield token
        depth += token[0][0] == "("


def split_at(separator: str, pattern: str) -> list[str]:
    cuts = [token.start() for token in list_outer_tokens(pattern) if token[0] == separator]
    return [pattern[start + 1:end] for start, end in zip([-1, *cuts], [*cuts, len(pattern)], strict=True)]


def is_patterns(value: object) -> bool:
    return isinstance(value, str | None) or isinstance(value, list) and all(isinstance(each, str) for each in value)


def split_option(patterns: str | list[str] | None) -> list[str]:
    """Reads a pipeline's "include" or "exclude" as the extension does, for which commas make a string a list."""
    if isinstance(patterns, str):
        return [part.strip(" ") for part in split_at(",", patterns) if part.strip(" ")]
    return patterns or []


def expand_groups(pattern: str) -> list[str]:
    """Returns a pattern for each alternative, also in a group such as public\\.(users|keys), for any may be mistyped.

    Of two groups one stays whole, because not each pair of their words needs to exist.
    """
    if len(alternatives := split_at("|", pattern)) > 1:
        return [variant for alternative in alternatives for variant in expand_groups(alternative)]
    edges = [token for token in list_outer_tokens(pattern) if token[0][0] in "()"]
    return [pattern[:opening.start()] + word + pattern[closing.end():]
            for opening, closing in zip(edges[::2], edges[1::2], strict=False)
            if opening[0] in ("(", "(?:") and not pattern.startswith(tuple("?*+{"), closing.end())
            for word in expand_groups(pattern[opening.end():closing.start()])] or [pattern]


def is_near(typed: str, name: str) -> bool:
    """Is one word of the name left out, or do two thirds agree in the words that differ?

    So "audit" is near "audit_log", but "orders_old" is not near "orders_new". Another number means a future table.
    """
    if len(name) < 3 or re.findall(r"\d+", typed) not in ([], re.findall(r"\d+", name)):
        return False
    ours, theirs = re.findall(r"[^_-]+", typed), re.findall(r"[^_-]+", name)
    for _ in "beginning", "end":
        common = len(os.path.commonprefix([ours, theirs]))
        ours, theirs = ours[common:][::-1], theirs[common:][::-1]
    if not ours:
        return len(theirs) <= 1
    left, right = "_".join(ours), "_".join(theirs)
    longer = max(len(left), len(right))
    needed = max(1, longer - max(1, longer // 3))
    matcher = SequenceMatcher(None, left, right)
    return min(len(left), len(right)) >= needed and sum(each.size for each in matcher.get_matching_blocks()) >= needed


def list_beginnings(typed: str, parts: Collection[str]) -> set[str]:
    """Cuts names to what stands before a wildcard. If there is a table "orders", "orders_p" has that word right."""
    *words, last = typed.split("_")
    root = max((f"{part}_" for part in parts if typed.startswith(f"{part}_")), key=len, default="")
    form = re.compile(f"(?:[^_]*_){{{len(words)}}}[^_]{{0,{len(last)}}}|.*", re.DOTALL)
    return {text for part in parts if part.startswith(root) for text in (part, form.findall(part)[0])}


def respell(pattern: str, names: Collection[str]) -> Iterator[str]:
    """Yields the pattern with one schema, table or column replaced by the near ones. It may also lack its schema."""
    parts = {part for name in names for part in name.lower().split(".")}
    tokens = [".", *TOKEN.findall(pattern.removeprefix("^")), "$"]
    for place, token in enumerate(tokens):
        if re.fullmatch(r"[\w-]+", token) and tokens[place - 1] in DOTS:
            typed, rest = token.lower(), "".join(tokens[place + 1:])
            is_whole = re.match(r"\$|\\\.|\[\.\]|\.\w", rest)
            others = (parts if is_whole else list_beginnings(typed, parts)) - {typed}
            if near := [part for part in others if is_near(typed, part)]:
                yield rf"(?:.*\.)?{''.join(tokens[1:place])}(?:{'|'.join(map(re.escape, sorted(near)))}){rest}"


def list_matching(session: Session, names: list[str], include: list[str], exclude: Collection[str] = ()) -> list[str]:
    anchored = [[f"^(?:{pattern})$" for pattern in patterns] for patterns in (include, exclude)]
    return session.fetch_list(LIST_MATCHING, names, *anchored)


def list_near(session: Session, pattern: str, names: list[str], exposed: list[str]) -> list[str]:
    """Returns those of the exposed names that a pattern, which matches none of all the names, may have meant.

    The extension guesses first: a schema, or a regular expression in place of LIKE's syntax.
    """
    guess = session.fetch("SELECT kafka.guess_pattern(%s, %s::text[], 'i')", pattern, exposed)
    return list_matching(session, exposed, [guess] if guess else list(respell(pattern, names)))

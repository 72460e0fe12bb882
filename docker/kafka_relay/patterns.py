"""Takes regular expressions apart, and lets the extension match them."""
import re
from collections.abc import Collection, Iterator

from .session import Facts, Session

# The extension refuses a new pattern with more levels of parentheses, but only when it gets the pattern.
MAX_LEVELS = 30

# The groups of a pattern are expanded only while the results have at most so many times the pattern's length.
MAX_GROWTH = 128

# An escape, brackets, a bound, the beginning of a group, a word, or any other character. A bracket that isn't closed
# takes the rest of the pattern, or each further one would scan that again.
TOKEN = re.compile(r"\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^]\\])*+\]?|\{\d[\d,]*\}|\((?:\?<?.)?|[\w-]+|.", re.DOTALL)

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


def spell_words(pattern: str, levels: int) -> Iterator[str]:
    """Yields the words for expand_groups(). levels: how deeply it may still enter groups"""
    for alternative in split_at("|", pattern):
        edges = [token for token in list_outer_tokens(alternative) if levels and token[0][0] in "()"]
        groups = [(opening, closing) for opening, closing in zip(edges[::2], edges[1::2], strict=False)
                  if opening[0] in ("(", "(?:") and not alternative.startswith(tuple("?*+{"), closing.end())]
        if not groups:
            yield alternative
        for opening, closing in groups:
            for word in spell_words(alternative[opening.end():closing.start()], levels - 1):
                yield alternative[:opening.start()] + word + alternative[closing.end():]


def expand_groups(pattern: str) -> list[str]:
    """Returns a pattern for each alternative, also in a group such as public\\.(users|keys), for any may be mistyped.

    Of two groups one stays whole, because not each pair of their words needs to exist. If the words would be too long
    together, all groups stay whole.
    """
    words, room = [], MAX_GROWTH * len(pattern)
    for word in spell_words(pattern, MAX_LEVELS):
        if (room := room - len(word)) < 0:
            return split_at("|", pattern)
        words.append(word)
    return words


def list_matching(session: Session, names: list[str], include: list[str], exclude: Collection[str] = ()) -> list[str]:
    """The patterns are joined, because PostgreSQL keeps only 32 compiled, and would compile each for each name."""
    anchored = [[f"^(?:{'|'.join(patterns)})$"] if patterns else [] for patterns in (include, exclude)]
    return session.fetch_list(LIST_MATCHING, names, *anchored)


def review_patterns(session: Session, item: str, patterns: list[str], names: list[str],
                    applied: list[str] | None = None, exposed: Collection[str] = ()) -> list[Facts]:
    """Returns the rows of kafka.review_patterns(), which is the guard against mistyped patterns."""
    return session.fetch_objects("SELECT * FROM kafka.review_patterns(%s, %s::text[], %s::text[], %s::text[], "
                                 "%s::text[])", item, patterns, names, applied, list(exposed))

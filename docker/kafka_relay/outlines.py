"""Tells from their texts whether two patterns of column_rules can match the same name, such as a later column's.

An "outline" is one alternative of a pattern, in which only the plain characters are exact. Each other part stands for
any one character, or for any text. So an outline matches at least the names of its alternative, and two patterns whose
outlines don't overlap have no name in common.
"""
import re
from collections.abc import Iterator
from typing import Literal, NamedTuple

from .patterns import list_outer_tokens, split_at

MAX_OUTLINES = 20_000  # of one alternative; a group that would give more stands for any text


class Part(NamedTuple):
    stands_for: Literal["itself", "a character", "any text"]
    text: str


Outline = tuple[Part, ...]

DOT, ANY_CHARACTER = Part("itself", "."), Part("a character", ".")


def spell(name: str) -> Outline:
    return tuple(Part("itself", character.lower()) for character in name)


def list_pieces(alternative: str) -> Iterator[tuple[str, str]]:
    """Yields each character, escape, pair of brackets and group, with the quantifier that follows it."""
    piece, quantifier, opening = "", "", 0
    for token in list_outer_tokens(alternative):
        text = token[0]
        if text[0] == "(":
            opening = token.start()
        elif text[0] in "*+?" or re.match(r"\{\d", text):
            quantifier += text
        else:
            pieces = [alternative[opening:token.end()]] if text == ")" else [text] if text[0] in "[\\" else list(text)
            for following in pieces:
                yield piece, quantifier
                piece, quantifier = following, ""
    yield piece, quantifier


def outline_piece(piece: str) -> list[Outline]:
    if piece in ("", "^", "$"):
        return [()]
    if group := re.fullmatch(r"\((?:\?:|(?!\?))(.*)\)", piece, re.DOTALL):
        return list_outlines(group[1])
    if plain := re.fullmatch(r"\\([^a-zA-Z])|\[([.\w])\]|([^.])", piece):
        return [spell("".join(plain.groups("")))]
    is_one = re.fullmatch(r"\.|\\[dswDSW]|\[(?!\[:[<>]).*", piece, re.DOTALL)
    return [(Part("a character" if is_one else "any text", piece),)]


def outline_alternative(alternative: str) -> list[Outline]:
    """The characters after an escape such as \\x2e aren't plain, nor are those after an option such as (?x)."""
    if re.search(r"\\[\dcuUx]|\(\?[a-z]|\[\[[.=]", alternative):
        return [(Part("any text", alternative),)]
    outlines: list[Outline] = [()]
    for piece, quantifier in list_pieces(alternative):
        endings = outline_piece(piece) + ([()] if quantifier else [])
        if quantifier not in ("", "?") or len(outlines) * len(endings) > MAX_OUTLINES:
            endings = [(Part("any text", piece + quantifier),)]
        outlines = [outline + ending for outline in outlines for ending in endings]
    return outlines


def list_outlines(pattern: str) -> list[Outline]:
    """Version 1.7 has stored a pattern of a YAML block with its line break."""
    return [outline for each in split_at("|", pattern.rstrip("\n")) for outline in outline_alternative(each)]


def names_its_column(outline: Outline) -> bool:
    """For example, ".*[.]id" does, but ".*_id" and "public[.]orders[.].*" take columns by a wildcard."""
    ends = [part for part in outline if part.stands_for == "any text" or part in (DOT, ANY_CHARACTER)]
    return not ends or ends[-1].stands_for != "any text"


def make_example(outline: Outline, filler: str) -> str:
    return "".join(part.text if part.stands_for == "itself" or part == ANY_CHARACTER else filler for part in outline)


def can_overlap(one: Outline, other: Outline) -> bool:
    """Searches for a name that both outlines match. A name has two dots, unless an outline spells more."""
    most_dots = max(2, one.count(DOT), other.count(DOT))
    seen, states = set(), [(0, 0, 0)]  # the place in each outline, and the dots so far
    while states:
        state = left, right, dots = states.pop()
        if state in seen or dots > most_dots:
            continue
        seen.add(state)
        parts = one[left:left + 1] + other[right:right + 1]
        if not parts:
            return True
        stays = [outline[place:place + 1] != () and outline[place].stands_for == "any text"
                 for outline, place in ((one, left), (other, right))]
        states += [following for following, may_end in zip([(left + 1, right, dots), (left, right + 1, dots)], stays,
                                                           strict=True) if may_end]
        if len(parts) == 2 and len({part for part in parts if part.stands_for == "itself"}) <= 1:
            states.append((left + (not stays[0]), right + (not stays[1]), dots + (DOT in parts)))
    return False

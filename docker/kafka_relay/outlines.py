"""Tells from their texts whether two patterns of column_rules can match the same name, such as a later column's.

An "outline" is one alternative of a pattern, in which only the plain characters are exact. Each other part stands for
any one character, or for any text. So an outline matches at least the names of its alternative, and two patterns whose
outlines don't overlap have no name in common.
"""
import itertools
import re
from collections.abc import Iterator
from typing import Literal, NamedTuple

from .patterns import MAX_GROWTH, MAX_LEVELS, list_outer_tokens, split_at

# The steps of one review of a pipeline's rules, which take some seconds. A step compares two numbers.
MAX_STEPS = 40_000_000
STEPS_OF_A_STATE = 40


class OutOfStepsError(Exception):
    """The rules are too many or too intricate to be compared."""


class Budget:
    """Bounds the comparisons of each outline with each other one, whose number is quadratic in the file's size."""

    def __init__(self) -> None:
        self.steps = MAX_STEPS

    def spend(self, steps: int) -> None:
        self.steps -= steps
        if self.steps < 0:
            raise OutOfStepsError


class Part(NamedTuple):
    stands_for: Literal["itself", "a character", "any text"]
    text: str


Outline = tuple[Part, ...]

DOT, ANY_CHARACTER = Part("itself", "."), Part("a character", ".")


def spell(name: str) -> Outline:
    return tuple(Part("itself", character.lower()) for character in name)


def list_pieces(alternative: str) -> Iterator[tuple[str, str]]:
    """Yields each character, escape, pair of brackets and group, with the quantifier that follows it."""
    piece, opening = "", 0
    quantifiers: list[str] = []
    for token in list_outer_tokens(alternative):
        text = token[0]
        if text[0] == "(":
            opening = token.start()
        elif text[0] in "*+?" or re.match(r"\{\d", text):
            quantifiers.append(text)
        else:
            pieces = [alternative[opening:token.end()]] if text == ")" else [text] if text[0] in "[\\" else list(text)
            for following in pieces:
                yield piece, "".join(quantifiers)
                piece, quantifiers = following, []
    yield piece, "".join(quantifiers)


def outline_piece(piece: str, levels: int) -> list[Outline]:
    if piece in ("", "^", "$"):
        return [()]
    if levels and (group := re.fullmatch(r"\((?:\?:|(?!\?))(.*)\)", piece, re.DOTALL)):
        return list_outlines(group[1], levels - 1)
    if plain := re.fullmatch(r"\\([^a-zA-Z])|\[([.\w])\]|([^.])", piece):
        return [spell("".join(plain.groups("")))]
    is_one = re.fullmatch(r"\.|\\[dswDSW]|\[(?!\[:[<>]).*", piece, re.DOTALL)
    return [(Part("a character" if is_one else "any text", piece),)]


def outline_alternative(alternative: str, levels: int) -> list[Outline]:
    """The characters after an escape such as \\x2e aren't plain, nor are those after an option such as (?x).

    A group stands for any text if its words would give the outlines too many parts.
    """
    if re.search(r"\\[\dcuUx]|\(\?[a-z]|\[\[[.=]", alternative):
        return [(Part("any text", alternative),)]
    pieces = list(list_pieces(alternative))
    choices: list[list[Outline]] = []
    count, length = 1, len(pieces)  # of the outlines, as far as they are known
    for piece, quantifier in pieces:
        endings = outline_piece(piece, levels) + ([()] if quantifier else []) if quantifier in ("", "?") else []
        longer = length + sum(map(len, endings)) // (len(endings) or 1)
        if len(endings) == 1 and len(endings[0]) <= 1:
            choices.append(endings)
        elif endings and count * len(endings) * longer <= MAX_GROWTH * len(alternative):
            choices.append(endings)
            count, length = count * len(endings), longer
        else:
            choices.append([(Part("any text", piece + quantifier),)])
    return [tuple(itertools.chain.from_iterable(chosen)) for chosen in itertools.product(*choices)]


def list_outlines(pattern: str, levels: int = MAX_LEVELS) -> list[Outline]:
    """Version 1.7 has stored a pattern of a YAML block with its line break."""
    return [outline for each in split_at("|", pattern.rstrip("\n")) for outline in outline_alternative(each, levels)]


def names_its_column(outline: Outline) -> bool:
    """For example, ".*[.]id" does, but ".*_id" and "public[.]orders[.].*" take columns by a wildcard."""
    ends = [part for part in outline if part.stands_for == "any text" or part in (DOT, ANY_CHARACTER)]
    return not ends or ends[-1].stands_for != "any text"


def make_example(outline: Outline, filler: str) -> str:
    return "".join(part.text if part.stands_for == "itself" or part == ANY_CHARACTER else filler for part in outline)


def can_overlap(one: Outline, other: Outline, budget: Budget) -> bool:
    """Searches for a name that both outlines match. A name has two dots, unless an outline spells more."""
    budget.spend(len(one) + len(other))
    most_dots = max(2, one.count(DOT), other.count(DOT))
    seen, states = set(), [(0, 0, 0)]  # the place in each outline, and the dots so far
    while states:
        state = left, right, dots = states.pop()
        if state in seen or dots > most_dots:
            continue
        budget.spend(STEPS_OF_A_STATE)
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

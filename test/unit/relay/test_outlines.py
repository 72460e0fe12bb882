"""Whether two patterns of column_rules can match the same name."""
import itertools
import random
import re
import unittest

from kafka_relay.outlines import Budget, can_overlap, list_outlines, names_its_column, spell


def have_common_name(one, other):
    return any(can_overlap(*pair, Budget()) for pair in itertools.product(list_outlines(one), list_outlines(other)))


class OutlinesTest(unittest.TestCase):
    def test_patterns_that_share_a_name_overlap(self):
        for pattern in (r"public\.orders\..*", r"public.orders.[a-z_]+", r"PUBLIC\.later\.\w*", r".*\.(id|ph.*)",
                        r".*[.]phones?", r".*\.(?!id).*", r"s\.t\.\x70hone", r"(?x) s\.t\. phone", "^.*e$\n"):
            self.assertTrue(have_common_name(pattern, r".*\.(iban|phone)"), pattern)

    def test_patterns_that_share_no_name_do_not(self):
        for pattern in (r".*_at", r"public\.orders\.address_.*", r".*\.(id|notes?|line\d)", r".*\.phone_[a-z]+_kind"):
            self.assertFalse(have_common_name(pattern, r".*\.(iban|phone)"), pattern)
        self.assertFalse(have_common_name(r"public\.orders\..*", r"public\.users\.phone"))

    def test_a_column_may_have_a_dot(self):
        self.assertTrue(have_common_name(r"s\.t\..*", r"s\.t\.home\.phone"))

    def test_a_wildcard_differs_from_a_named_column(self):
        for pattern, expected in ((r".*\.id", True), (r"s.t.line[12]", True), (r"s\.t\d+\.notes?", True),
                                  (r".*_id", False), (r"s\.t\.[a-z]+", False), (r"s.t..*", False)):
            self.assertEqual(set(map(names_its_column, list_outlines(pattern))), {expected}, pattern)

    def test_many_groups_give_a_bounded_number_of_outlines(self):
        self.assertTrue(have_common_name("(a|b|c|d|e|f|g|h)" * 8, "hhhhhhhh"))

    def test_an_outline_has_each_name_of_its_pattern(self):
        choose = random.Random(1)
        pieces = ["a", "b", "ab", ".", r"\.", "[.]", "[ab]", "[^a]", r"\w", "(a|b.)", r"(?:a\.|(b|ba))", "(?!a)", "|"]
        names = ["".join(each) for size in range(5) for each in itertools.product("ab.", repeat=size)]
        matches = 0
        for _ in range(1000):
            pattern = "".join(piece + ("" if piece in ("|", "(?!a)") else choose.choice(["", "", *"?*+", "{0,2}"]))
                              for piece in choose.choices(pieces, k=3))
            outlines = list_outlines(pattern)
            for name in filter(re.compile(pattern).fullmatch, names):
                matches += 1
                self.assertTrue(any(can_overlap(each, spell(name), Budget()) for each in outlines), (pattern, name))
        self.assertGreater(matches, 10_000)

"""Odd inputs below the limits are read in linear time, whether they are accepted or refused.

Each shape is read at two sizes. Eight times the size may take 24 times the CPU time, and a quadratic reader takes 64.
"""
import gc
import os
import random
import tempfile
import time
import unittest
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import javaproperties

from kafka_relay import outlines
from kafka_relay.connector import convert_connector, list_publications
from kafka_relay.document import join_alternatives
from kafka_relay.guards import State, object_to_change
from kafka_relay.init import find_connector_login
from kafka_relay.outlines import list_outlines
from kafka_relay.patterns import expand_groups, split_at, split_option
from kafka_relay.permission import Permission
from kafka_relay.problems import Problem
from kafka_relay.properties import parse_properties, read_lines
from kafka_relay.rules import review_column_rules
from kafka_relay.settings import Inputs

GROWTH, MOST = 8, 24

FIRST = "name: shop\nsource:\n  url: postgresql://db/shop\n  include: .*\n"
KAFKA = "kafka:\n  bootstrap.servers: kafka:9092\n"


def measure(read, given):
    gc.disable()
    try:
        start = time.thread_time()
        with suppress(Problem):
            read(given)
        return time.thread_time() - start
    finally:
        gc.enable()


def join(form, count, separator="|"):
    return separator.join(form.format(number) for number in range(count))


def make_rules(form, count, mask):
    return [{"pattern": form.format(number), "mask": mask} for number in range(count)]


def judge_change(options):
    objections = object_to_change(*map(State, options), lambda pattern: split_at("|", pattern))
    return Permission([]).judge(objections)


def review_rules(options):
    """The hiding rules are applied already, and the server finds that no wildcard lies within one."""
    before, after = ({"column_rules": rules} for rules in options)
    step = SimpleNamespace(options=after, wanted=SimpleNamespace(given=after),
                           session=SimpleNamespace(fetch_list=lambda *_: []))
    return list(review_column_rules(step, before, [], State()))


class LinearTest(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def read_file(self, text):
        (self.folder / "relay.yaml").write_text(text)
        with mock.patch.dict(os.environ, RELAY_CONFIG_FILE=str(self.folder / "relay.yaml"), A="a", clear=True):
            return Inputs().read_settings()

    def assert_linear(self, read, shapes):
        """shapes: for each name the smaller size, and a function that makes the input. A retry evens out noise."""
        for name, (size, make) in shapes.items():
            with self.subTest(name):
                small, large = make(size), make(GROWTH * size)
                ratios = (measure(read, large) / max(measure(read, small), 0.001) for _ in range(3))
                self.assertTrue(any(ratio < MOST for ratio in ratios))

    def test_a_file(self):
        self.assert_linear(self.read_file, {
            "aliases of empty lines": (100, lambda n: "x-a: &a >-\n  a" + "\n" * 20 * n + f"x-b: [{'*a, ' * n}]"),
            "brackets in brackets": (30, lambda n: "x-a: [" + ("[" * n + "a, " * n + "]" * n + ", ") * 5 + "]"),
            "spaces in a pattern": (5000, lambda n: f"{FIRST}  exclude: |\n    a|\n    b{' ' * n}c"),
            "a long key": (5000, lambda n: f"{FIRST}{KAFKA}? {'name' * n}\n: a"),
            "escaped variables": (500, lambda n: f"{FIRST}kafka: |\n  bootstrap.servers=a\n  sasl.jaas.config="
                                  + "\\u0024{A}=   " * n),
            "a login of Java": (2000, lambda n: f"{FIRST}{KAFKA}  sasl.jaas.config: a required {'a=b  ' * n}"),
            "a JDBC URL": (2000, lambda n: FIRST.replace("postgresql://db/", f"jdbc:postgresql://{'a/' * n}@") + KAFKA),
            "an address": (5000, lambda n: f"{FIRST}{KAFKA}metrics: {':1' * n}x"),
            "a table's name": (5000, lambda n: f"{FIRST}{KAFKA}pipelines: {{a: {{tables: {{'{'"a' * n}.': {{}}}}}}}}")})

    def test_properties(self):
        shapes = {
            "continued lines": (1000, lambda n: "a=" + "b\\\n" * n),
            "backslashes": (5000, lambda n: "a=" + "\\\\" * n + "b"),
            "spaces": (5000, lambda n: " " * n + "a" + " " * n + "b" + " " * n),
            "names": (300, lambda n: join("a{}=b", n, "\n"))}
        self.assert_linear(lambda text: parse_properties("file", text), shapes)
        self.assert_linear(find_connector_login, shapes)

    def test_a_connector(self):
        self.assert_linear(lambda text: list_publications(convert_connector(text, "file")), {
            "aliased resources": (300, lambda n: f"---\nx: &a {{{join('k{}: a', n, ',')}}}\nitems: [{'*a,' * 9 * n}]"),
            "spaces": (5000, lambda n: " " * n + "\n" * n + "publication.name" + " " * n + ",")})

    def test_a_pattern(self):
        shapes = {
            "open brackets": (1000, lambda n: "[" * n),
            "nested groups": (300, lambda n: "(" * n + "a" + ")" * n),
            "groups in a row": (500, lambda n: "(a)" * n),
            "alternatives in groups": (200, lambda n: "(a|b)" * n),
            "words with a long tail": (500, lambda n: f"({join('w{}', n)})" + "t" * 10 * n),
            "a long name": (2000, lambda n: "a" * n),
            "quantifiers": (2000, lambda n: "a" + "*" * n)}
        for read in expand_groups, list_outlines, split_option, join_alternatives:
            with self.subTest(read.__name__):
                self.assert_linear(read, shapes)

    def test_a_change_of_all_patterns(self):
        def make_table_rules(form, count):
            return [{"pattern": form.format(number), "options": {"where": "a"}} for number in range(count)]

        forms = "a{}", "b{}"
        with mock.patch("kafka_relay.guards.MAX_SHARED_SIZE", 1000):
            self.assert_linear(judge_change, {
                "exclude": (100, lambda n: [{"exclude": join(form, n)} for form in forms]),
                "column_rules": (100, lambda n: [{"column_rules": make_rules(form, n, "omit")} for form in forms]),
                "table_rules": (100, lambda n: [{"table_rules": make_table_rules(form, n)} for form in forms])})

    def test_rules_that_stay_or_come_last(self):
        def make_both(count):
            return make_rules("s[.]t{}[.].*", count, "none") + make_rules(".*[.]c{}", count, "omit")

        self.assert_linear(review_rules, {
            "unchanged": (50, lambda n: (make_both(n), make_both(n))),
            "new at the end": (30, lambda n: (make_both(n)[n:], make_both(n)[n:] + make_both(n)[:n]))})

    def test_rules_that_take_too_long_to_compare_need_permission(self):
        hiding = make_rules(".*[.]c{}", 20, "omit")
        clear = make_rules(".*[.]d{}_.*", 20, "none")
        self.assertEqual(review_rules((hiding, hiding + clear)), [])
        self.assertEqual({each.kind for each in review_rules((hiding, clear + hiding))}, {"column_rule_shadowed"})
        with mock.patch.object(outlines, "MAX_STEPS", 10_000):
            self.assertEqual(review_rules((hiding, hiding + clear)), [])
            self.assertEqual([each.kind for each in review_rules((hiding, clear + hiding))], ["column_rules_unjudged"])

    def test_what_would_multiply_is_refused(self):
        (self.folder / "connector.json").write_text("{}")
        for text, message in ((f"%TAG ! tag:yaml.org,2002:\n---\n{FIRST}", "%TAG is not supported"),
                              (f'{FIRST}x-a: "\\UFFFFFFFF"', "number is too large"),
                              (f"{FIRST}{KAFKA}? {'a' * 1025}\n: a", "the key is not a name"),
                              (f"{FIRST}{KAFKA}pipelines:\n" + join("  p{}: {{connector: connector.json}}", 101, "\n"),
                               "more than 100 files")):
            with self.subTest(message), self.assertRaisesRegex(Problem, message):
                self.read_file(text)

    def test_long_lists_keep_their_words(self):
        words = [f"public[.]table_{number}[.]email" for number in range(5000)]
        pattern = f"public[.]({join('table_{}', 5000)})[.]email"
        self.assertEqual(expand_groups(pattern), words)
        self.assertEqual(list_outlines(pattern), [outlines.spell(word.replace("[.]", ".")) for word in words])

    def test_joined_lines_are_read_as_the_library_reads_them(self):
        choose = random.Random(1)
        for _ in range(3000):
            text = "".join(choose.choices(["a", "=", " ", "\t", "\\", "\\", "\n", "\r\n", "\r", "\n#", "n"], k=12))
            ours, theirs = ([line for line in read(text) if isinstance(line, javaproperties.KeyValue)]
                            for read in (read_lines, javaproperties.parse))
            self.assertEqual(ours, theirs, repr(text))

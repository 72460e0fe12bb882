"""Each kind of objection has a case that CI runs. test/t/lib/Objections.pm has the form of a case."""
import ast
import re
import unittest
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from kafka_relay.guards import Keys, State, Table, object_to_keys

TOP = Path(__file__).resolve().parents[3]

# No file can cause the first, whose case is below. The second takes seconds, and its case is in test_linear.py.
WITHOUT_SERVER = ["key_unknown", "column_rules_unjudged"]


def list_difference_kinds() -> list[str]:
    """Returns the kinds that the comment on kafka.relay_compare_heir() lists. "mask_key" has its own objection."""
    comment = (TOP / "src/relay/receiver/differences.sql").read_text().split("These are the kinds:")[1]
    kinds = re.findall(r"^--   (\w+) ", comment.split("CREATE FUNCTION")[0], re.MULTILINE)
    return [kind for kind in kinds if kind != "mask_key"]


def list_raised_kinds() -> Iterator[str]:
    """Yields a kind once for each place that makes such an objection."""
    for path in TOP.glob("docker/kafka_relay/**/*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] == "Objection":
                if ast.unparse(kind := node.args[0]) == "f'lost_{self.kind}'":
                    yield from (f"lost_{each}" for each in list_difference_kinds())
                else:
                    yield ast.literal_eval(kind)


def list_tested_kinds() -> Iterator[str]:
    for path in TOP.glob("test/t/*/*.pl"):
        text = path.read_text()
        if "use Objections;" in text:
            yield from re.findall(r"^[^#\n]*?(\w+) +=> qr/", text, re.MULTILINE)
    yield from WITHOUT_SERVER


class ObjectionsTest(unittest.TestCase):
    def test_each_objection_has_a_case(self) -> None:
        self.assertEqual(sorted(Counter(list_raised_kinds()) - Counter(list_tested_kinds())), [],
                         "add a case to test/t/managed/relay_container_guards.pl or relay_container_heirs.pl")

    def test_each_case_names_a_kind_that_exists(self) -> None:
        self.assertEqual(set(list_tested_kinds()) - set(list_raised_kinds()), set())

    def test_keys_that_cannot_be_compared_need_permission(self) -> None:
        tables = {"t": Table("topic", ["id"], None)}
        before = State(tables=tables, keys={"t": Keys(1, 1)}, written_topics={"topic": 1})
        self.assertEqual([each.kind for each in object_to_keys(before, State(tables=tables))], ["key_unknown"])

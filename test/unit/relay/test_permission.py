"""What a code allows, and what it doesn't."""
import unittest
from dataclasses import replace

from kafka_relay.document import Hidden
from kafka_relay.guards import Column, Keys, State, Table, object_to_change
from kafka_relay.permission import Objection, Permission, conceal, make_code
from kafka_relay.problems import Problem
from kafka_relay.relay import name_database


def reveal(column, pipeline="shop"):
    return Objection("column", ("t", column), "omit", "clear", f"reveals {column}", pipeline)


def refuse(objections, of_command=(), of_file=None):
    return next(iter(Permission(of_command, of_file).judge(objections)), None)


def make_state(topic="t", key="id", where=None, length=1, form=1, of_table=None, **options):
    table = Table(topic, [key], where, {"card": Column("truncate", {"truncate": length}, None, length)})
    return State(options, {"t": table}, {"t": of_table or {}}, keys={"t": Keys(form, 1)}, written_topics={topic: 2})


class PermissionTest(unittest.TestCase):
    MOVE = Objection("topic", ("t",), "a", "b", "moves t", "shop")
    RULE = Objection("column_rule_unmatched", (), None, "crad", "has a slip", "shop", is_late=True)

    def test_a_code_stays_in_later_versions(self):
        self.assertEqual(make_code([reveal("card")]), "b210aaff")

    def test_no_name_begins_a_line_of_a_refusal_or_a_warning(self):
        name = "note\r\x1b[2K\n  + table forged"
        self.assertEqual([line[:7] for line in str(refuse([reveal(name)])).splitlines()],
                         ["ERROR: ", "DETAIL:", "HINT:  "])
        warning = Problem(name, name, name).format("WARNING")
        self.assertNotRegex(warning, r"(?m)[\r\x1b]|^ {0,4}\+")

    def test_each_field_counts_but_not_the_text(self):
        code = make_code([self.MOVE])
        self.assertIsNone(refuse([replace(self.MOVE, text="other words", is_late=True)], [code]))
        for change in {"kind": "key"}, {"subject": ("u",)}, {"old": "c"}, {"new": "c"}, {"pipeline": "other"}:
            self.assertIsNotNone(refuse([replace(self.MOVE, **change)], [code]), change)

    def test_each_guard_tells_old_and_new_values_apart(self):
        for name, values in {
            "topic": "abc", "key": "abc", "where": "abc", "length": (1, 2, 3), "form": (1, 2, 3), "exclude": "abc",
            "of_table": [{"partition_by": [column]} for column in "abc"],
            "column_rules": [[{"pattern": pattern, "mask": "omit"}] for pattern in "abc"],
            "table_rules": [[{"pattern": "t", "options": {"where": where}}] for where in "abc"],
        }.items():
            first, second, third = (make_state(**{name: value}) for value in values)
            changes = [object_to_change(old, new, str.split)
                       for old, new in ((first, second), (first, third), (second, third))]
            self.assertTrue(all(changes), name)
            self.assertEqual(len(set(map(make_code, changes))), 3, name)

    def test_one_code_allows_many_columns_but_no_further_one(self):
        columns = [reveal(f"c{number}") for number in range(200)]
        code, = refuse(columns).groups
        self.assertIsNone(refuse(columns[::-1], of_file=[code]))
        self.assertIn("reveals ssn", refuse([*columns, reveal("ssn")], of_file=[code]).detail)

    def test_a_code_lifts_only_its_own_objections(self):
        code, = refuse([reveal("a"), reveal("b")]).groups
        refusal = refuse([reveal("a"), self.MOVE, reveal("b"), reveal("a", "audit")], of_file=[code])
        self.assertEqual(refusal.detail, "moves t\nreveals a")
        self.assertIn(f'add {", ".join(refusal.groups)} to the file\'s list "allow"', refusal.hint)

    def test_the_codes_of_two_commits_allow_both_changes(self):
        self.assertIsNone(refuse([reveal("a"), reveal("b")], of_file=[refuse([reveal(name)]).code for name in "ab"]))

    def test_the_hint_ends_with_one_code_for_the_command(self):
        objections = [reveal("a"), self.MOVE]
        refusal = refuse(objections)
        self.assertRegex(refusal.hint, r'"allow: \[\w{8}, \w{8}\]" .*run: kafka-relay apply --allow [0-9a-f]{8}\Z')
        self.assertIsNone(refuse(objections, refusal.hint.split()[-1:]))
        self.assertIsNone(refuse(objections, of_file=refusal.hint.split()[-1:]))

    def test_a_permission_lasts_while_apply_makes_the_changes(self):
        permission = Permission(refuse([reveal("a"), self.MOVE, self.RULE]).code.split(","))
        self.assertEqual(permission.judge([reveal("a"), self.MOVE]), [])
        self.assertEqual(permission.judge([self.MOVE, self.RULE]), [])

    def test_a_code_without_an_objection_is_not_needed(self):
        permission = Permission(["a0000000"], [make_code([self.MOVE]), "b0000000"])
        permission.judge([self.MOVE])
        self.assertEqual(permission.list_unneeded(), ["b0000000"])

    def test_no_code_looks_like_a_number(self):
        for number in range(200):
            self.assertRegex(make_code([reveal(str(number))]), r"\A[a-f][0-9a-f]{7}\Z")

    def test_a_secret_counts_by_16_bits_and_a_password_not_at_all(self):
        self.assertEqual(conceal({"a": [Hidden("hello"), "b"]}), {"a": ["5d41", "b"]})
        self.assertEqual(name_database("postgresql://u:hush@db/shop?passfile=x"), name_database("host=db dbname=shop"))
        self.assertNotEqual(name_database("host=db dbname=shop"), name_database("host=db dbname=other"))

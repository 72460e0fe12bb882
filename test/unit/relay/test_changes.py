"""Which options a file changes, and which changes need permission."""
import copy
import unittest

from kafka_relay.capacity import find_lacks
from kafka_relay.defaults import complete_stored, omit_unnamed_defaults
from kafka_relay.document import Hidden, Node
from kafka_relay.guards import Column, Keys, State, Table, object_to_change, object_to_joining, warn_of_late_masks
from kafka_relay.options import find_changes, find_table_changes, merge, show
from kafka_relay.patterns import expand_groups, split_option
from kafka_relay.places import find_place


def make_rules(*pairs):
    return [{"pattern": pattern, "mask": mask} for pattern, mask in pairs]


class OptionsTest(unittest.TestCase):
    def test_a_rule_does_not_reveal_what_a_connector_hides(self):
        merged = merge({"column_rules": make_rules(("card", "omit"))},
                       {"column_rules": make_rules(("pin", "omit"), (".*", "none"))})
        self.assertEqual([rule["pattern"] for rule in merged["column_rules"]], ["pin", "card", ".*"])

    def test_only_what_the_file_changes_or_the_server_lacks_is_set(self):
        self.assertEqual(find_changes(earlier={"gone": 1, "new": 1, "by_sql": 1, "lost": 1},
                                      wanted={"new": 2, "by_sql": 1, "lost": 1},
                                      present={"gone": 1, "new": 1, "by_sql": 2, "other": 1}),
                         {"gone": None, "new": 2, "lost": 1})

    def test_masks_change_by_column(self):
        present = {"mask": {"card": "omit", "by_sql": "hash", "kept": "omit"}}
        changes = find_table_changes({"mask": {"card": "omit"}}, {"mask": {"pin": "omit"}}, present, ["kept"], [])
        self.assertEqual(changes, {"mask": {"by_sql": "hash", "pin": "omit"}})

    def test_the_former_name_of_a_masked_column_changes_nothing(self):
        in_file = {"mask": {"card": "omit"}}
        self.assertEqual(find_table_changes(in_file, in_file, {"mask": {"pan": "omit"}}, [], ["pan"]), {})
        self.assertEqual(find_table_changes(in_file, in_file, {}, [], ["card"]), in_file)

    def test_defaults_in_an_older_memory_reset_nothing(self):
        earlier = {"follow": "name", "auto_repair": "all", "snapshot": "initial", "tombstones": False}
        present = complete_stored({"follow": "name", "auto_repair": "off", "tombstones": False, "resend_history": True})
        for wanted, changes in (({}, {"tombstones": None}),
                                ({"tombstones": False, "resend_history": False}, {"resend_history": False})):
            self.assertEqual(find_changes(omit_unnamed_defaults(earlier, wanted), wanted, present), changes)

    def test_a_plan_shows_no_value_of_a_variable(self):
        self.assertEqual(show({"replace": [Hidden("hush")]}), "(from a variable)")

    def test_an_error_has_the_line_of_the_rule_that_causes_it(self):
        rules = Node([Node("", f"rule {n}") for n in (1, 2, 3)], "rules")
        node = Node({"a": Node("", "a"), "rules": rules, "z": Node("", "z")}, "pipeline")
        options = {"default": 0, "a": 0, "rules": [1, 2, 3], "z": 0}
        for fails, place in ((lambda part: 2 in part.get("rules", []), "rule 2"), (lambda part: "z" in part, "z"),
                             (lambda part: "rules" in part, "rules"), (lambda part: "default" in part, "pipeline"),
                             (lambda _: True, "pipeline")):
            self.assertEqual(find_place(node, options, fails), place)


class CapacityTest(unittest.TestCase):
    def test_a_fourth_pipeline_lacks_a_worker_for_repairs(self):
        limits = {"max_worker_processes": 8, "max_replication_slots": 10}
        self.assertEqual(find_lacks(limits, 3), [])
        lack, = find_lacks(limits, 4)
        self.assertRegex(str(lack), '(?s)is 8, but 4 pipelines need 9.*"-c max_worker_processes=80"')


class ExcludesTest(unittest.TestCase):
    def test_only_outer_commas_separate_patterns(self):
        self.assertEqual(split_option(r"p_\d{4,6}, [],](a,b) ,\(,c{,d}"),
                         [r"p_\d{4,6}", "[],](a,b)", r"\(", "c{", "d}"])

    def test_each_word_of_a_list_counts(self):
        self.assertEqual(expand_groups(r"public\.(?:a|b)_x"), [r"public\.a_x", r"public\.b_x"])
        self.assertEqual(expand_groups("(a|b).(c.*|d(e|[|)]))"),
                         ["a.(c.*|d(e|[|)]))", "b.(c.*|d(e|[|)]))", "(a|b).c.*", "(a|b).de", "(a|b).d[|)]"])
        for pattern in "a(b|c)?", "(?!a|b).*", r"a\(b\)":
            self.assertEqual(expand_groups(pattern), [pattern])


class GuardsTest(unittest.TestCase):
    def setUp(self):
        self.before = State({"column_rules": make_rules((".*", "omit")), "exclude": "a|b"}, {
            "t": Table("topic", ["id"], None, {"card": Column("omit", "omit", ".*", -3),
                                               "name": Column("truncate", {"truncate": 2}, None, 2)})})
        self.after = copy.deepcopy(self.before)
        self.columns = self.after.tables["t"].columns

    def list_objections(self):
        return [each.text for each in object_to_change(self.before, self.after, lambda pattern: pattern.split("|"))]

    def test_a_new_rule_that_reveals_a_column_needs_permission(self):
        self.after.options["column_rules"] = make_rules(("card", "none"), (".*", "omit"))
        self.columns["card"] = Column("clear", None, "card")
        self.assertEqual(self.list_objections(), ['column "card" of table t would be sent in clear instead of omitted'])

    def test_a_lost_last_rule_is_missed_today_and_later(self):
        del self.after.options["column_rules"]
        self.columns["card"] = Column("clear")
        self.assertEqual(self.list_objections(), ['column "card" of table t would be sent in clear instead of omitted',
                                                  '"column_rules" no longer hides later columns that match ".*"'])

    def test_a_used_rule_may_only_grow(self) -> None:
        self.before.options["column_rules"] = make_rules((".*[.](card|iban)", "omit"))
        self.before.tables["t"].columns["card"] = Column("omit", "omit", ".*[.](card|iban)", -3)
        for pattern, count in (".*[.]card", 1), (".*[.](iban|pin|card)", 0), (".*[.]card|.*[.]iban", 0):
            self.after.options["column_rules"] = make_rules((pattern, "omit"))
            self.assertEqual(len(self.list_objections()), count, pattern)

    def test_only_a_weaker_mask_reveals(self):
        for length, count in (1, 0), (3, 1):
            self.columns["name"] = Column("truncate", {"truncate": length}, None, length)
            self.assertEqual(len(self.list_objections()), count)

    def test_the_guess_of_secrets_is_like_a_rule(self):
        self.after.options["omit_secrets"] = True
        self.assertEqual(self.list_objections(), [])
        self.before, self.after = self.after, self.before
        self.assertEqual(self.list_objections(),
                         ['"omit_secrets" no longer hides later columns that look like secrets'])

    def test_exclude_may_only_grow(self):
        self.after.options["exclude"] = ["c", "b"]
        self.assertEqual(self.list_objections(), ['"exclude" no longer has "a"'])

    def test_a_pattern_that_loses_its_line_break_is_not_lost(self):
        self.before.options = {"exclude": "a|b\n", "column_rules": make_rules(("pin\n", "omit"))}
        self.after.options["column_rules"] = make_rules(("pin", "omit"))
        self.assertEqual(self.list_objections(), [])

    def test_a_topic_with_records_must_keep_its_keys(self):
        self.before.keys["t"] = Keys(1, 1)
        for keys, partitions, expected in ((Keys(1, 1), 2, None), (Keys(2, 1), 1, "a new key"), (Keys(1, 2), 1, None),
                                           (Keys(1, 2), 2, "other partitions"), (None, 1, "could not be compared")):
            self.after.keys = {"t": keys} if keys else {}
            self.before.written_topics = {}
            self.assertEqual(self.list_objections(), [])
            self.before.written_topics = {"topic": partitions}
            self.assertEqual([expected in text for text in self.list_objections()], [True] if expected else [])

    def test_a_late_mask_names_the_values_that_the_topic_keeps(self):
        self.columns["name"] = Column("hash", exposure=-1)
        self.assertEqual(list(warn_of_late_masks("p", self.before, self.after)), [])
        self.before.written_topics = {"topic": 1}
        warning, = warn_of_late_masks("p", self.before, self.after)
        self.assertRegex(str(warning), r'(?s)topic "topic" keeps .* "name" truncated to 2\n.*kafka-relay rebuild p t')
        self.after.written_topics = {"topic": 1}
        self.assertEqual(list(warn_of_late_masks("p", self.after, self.before)), [])

    def test_a_table_rule_must_keep_what_it_hides(self):
        self.before.options["table_rules"] = [{"pattern": "p", "options": {"mask": {"a": "omit"}, "topic": "x"}}]
        self.after.options["table_rules"] = [{"pattern": "p", "options": {"mask": {"b": "omit"}}}]
        self.assertEqual(self.list_objections(),
                         ['"table_rules" no longer gives the mask of column "a" to later tables that match "p"',
                          '"table_rules" no longer gives the option "topic" to later tables that match "p"'])

    def test_a_table_rule_must_keep_its_route(self):
        self.before.options["table_rules"] = [{"pattern": "p", "options": {"route": "outbox", "auto_delete": []}}]
        self.assertEqual(self.list_objections(),
                         ['"table_rules" no longer gives the option "route" to later tables that match "p"'])

    def test_an_outbox_must_keep_its_topics(self):
        self.after.table_options["t"] = {"outbox": {"topic": "other", "expand": True}}
        self.assertEqual(self.list_objections(),
                         ['table t would have other topics, keys or partitions, because of "outbox.topic"'])

    def test_a_joining_table_must_hide_what_another_pipeline_hides(self):
        sent = self.before.tables
        sent["t"].filter = "(id > 0)"
        self.assertEqual(list(object_to_joining(sent, "p", sent, [])), [])
        self.columns["name"] = Column("hash", exposure=-1)
        del self.columns["card"]
        joining = self.after.tables | {"secrets": Table(None, None, None), "other": Table(None, None, None)}
        self.assertEqual([each.text for each in object_to_joining(joining, "p", sent, ["secrets"])], [
            'table t would be sent without the "where" of pipeline "p"',
            'column "card" of table t would be sent in clear, but is omitted in "p"',
            'table secrets would be sent, while pipeline "p" excludes it'])

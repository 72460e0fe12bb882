"""The guesses of "init", the URL that it writes, and its text for odd names."""
import json
import os
import re
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock

import yaml
from jsonschema import Draft7Validator
from psycopg.conninfo import conninfo_to_dict
from test_schema import SCHEMA

from kafka_relay.commands import CommandLine
from kafka_relay.connector import convert_connector
from kafka_relay.draft import Draft
from kafka_relay.guesses import propose_mask
from kafka_relay.init import find_connector_login
from kafka_relay.inventory import Source, Table, format_url, parse_url
from kafka_relay.problems import BadUsage, Problem
from kafka_relay.settings import Inputs
from kafka_relay.sinks import SINKS, find_sink

ODD_NAMES = "no", "it's", 'a"b', "a.b", "a|b(", "a, b", "${HOME}", "a\nb: c", "a\u2028b", "#", "größe", "a\\"
EXAMPLES = Path(__file__).parents[3] / "examples"


def make_table(name, columns, schema="public", key=("id",)):
    """The extension guesses a real table's secrets, and sql/name_reach.sql tests that guess."""
    secrets = [column for column in columns if re.search("(?i)password|token|^pin$", column)]
    return Table(schema, name, f"{schema}.{name}", "r", False, None, True, list(key), None, False,
                 dict.fromkeys(columns, "S"), [], secrets=secrets)


def make_typed(name, types, key=("id",), **facts):
    return replace(make_table(name, types, key=key), types=types, **{"without_old_rows": [name]} | facts)


def write(tables, name="shop", connector=None, sink=None):
    source = Source("postgresql://relay@db/shop", "shop", [], True, None, tables, [])
    return "\n".join(Draft(source, name, None, "kafka:9092", connector, sink and find_sink(sink)).list_lines())


def uncomment(text):
    return re.sub(r"^( *)# (- \{|[\w.]+:(?! \$schema))", r"\1\2", text, flags=re.MULTILINE)


class GuessesTest(unittest.TestCase):
    def test_personal_columns(self):
        for table, name, category, mask in (
                ("a", "billingEmail", "S", "hash"), ("a", "last_login_ip", "I", "hash"), ("a", "surname", "S", "omit"),
                ("a", "address_line2", "S", "omit"), ("a", "birth_date", "D", "omit"), ("users", "name", "S", "omit"),
                ("products", "name", "S", None), ("a", "email_verified", "B", None), ("a", "last_login", "D", None),
                ("a", "address_id", "N", None), ("a", "ship", "S", None), ("a", "task_display_name", "S", None)):
            with self.subTest(name):
                self.assertEqual(propose_mask(table, name, category), mask)


class UrlTest(unittest.TestCase):
    def test_a_written_url_has_the_same_parameters(self):
        for text in ("postgresql://a%40b@db:6432/my%20shop?sslmode=verify-full", "postgresql://a@[::1]:5/b",
                     "postgresql://a@one:1,two:2/b", "host=/run/x user=a dbname=${b} options='-c a=b'"):
            with self.subTest(text):
                self.assertEqual(conninfo_to_dict(format_url(parse_url(text)[0])), conninfo_to_dict(text))

    def test_secrets_are_known(self):
        self.assertEqual(parse_url("jdbc:postgresql://db/b?user=a&password=hush&sslpassword=hush")[1],
                         ["password", "sslpassword"])

    def test_no_error_has_a_part_of_a_malformed_password(self):
        for password in "a@hush", "hush/a", "1/hush", "%hush", "a hush/":
            with self.subTest(password), self.assertRaises(Problem) as error:
                parse_url(f"postgresql://relay:{password}@db/shop")
            self.assertNotIn("hush", str(error.exception))

    def test_a_connector_names_its_database(self):
        config = {"database.hostname": "db", "database.port": 6432, "database.user": "a", "database.dbname": "b",
                  "database.password": "${file:/secrets:password}"}
        for text in (json.dumps({"name": "shop", "config": config}),
                     yaml.safe_dump({"kind": "KafkaConnector", "spec": {"config": config}}),
                     *("\n".join(f"{prefix}{name}={value}" for name, value in config.items())
                       for prefix in ("", "debezium.source."))):
            with self.subTest(text):
                self.assertEqual(find_connector_login(convert_connector(text, "shop")),
                                 {"host": "db", "port": "6432", "user": "a", "dbname": "b"})
        for text in json.dumps([config, config]), json.dumps(config | {"database.user": "${env:USER}"}), "no file":
            with self.subTest(text), self.assertRaisesRegex(Problem, "Give the source's URL"):
                find_connector_login(text)


class DraftTest(unittest.TestCase):
    def read(self, text):
        Draft7Validator(SCHEMA).validate(yaml.safe_load(text))
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), "relay.yaml")
        path.write_text(text)
        variables = dict.fromkeys(["SOURCE_PASSWORD", "KAFKA_PASSWORD", "MASK_KEY", "SCHEMA_REGISTRY_URL"], "hush")
        with mock.patch.dict(os.environ, variables | {"RELAY_CONFIG_FILE": str(path)}, clear=True):
            return Inputs().read_settings()

    def list_rules(self, text):
        return [(rule["pattern"], rule["mask"]) for rule in self.read(text).pipelines[0].given.get("column_rules", [])]

    def test_each_pattern_matches_only_its_own_odd_name(self):
        text = write([make_table(name, ["id", f"{name} password"], schema=name) for name in ODD_NAMES], name="no")
        names = [f"{name}.{name}.{name} password" for name in (*ODD_NAMES, "aXb")]
        matches = [[name for name in names if re.fullmatch(pattern, name)] for pattern, _ in self.list_rules(text)]
        self.assertEqual(matches, [[name] for name in names[:-1]])
        settings = self.read(text)
        self.assertEqual((settings.relay.name, settings.pipelines[0].name), ("no", "no"))
        self.assertEqual([name for name in names if re.fullmatch(settings.relay.include, name, re.DOTALL)],
                         names[:-1])

    def test_the_comments_work_when_they_are_taken_in(self):
        text = write([make_table("sessions", ["token", "email", "password", "street"], key=["token"])])
        omitted = (r"public\.sessions\.password", "omit")
        self.assertEqual(self.list_rules(text), [omitted])
        self.assertEqual(self.list_rules(uncomment(text)), [
            omitted, (r"public\.sessions\.token", "hash"), (r"public\.sessions\.email", "hash"),
            (r"public\.sessions\.street", "omit")])

    def test_no_rule_hides_the_key_of_a_table_that_differs_only_in_case(self):
        tables = [make_table("a", ["token"], key=["token"]), make_table("A", ["Token"])]
        self.assertEqual(self.list_rules(write(tables)), [])

    def test_a_takeover_hides_no_more_than_the_connector(self):
        text = write([make_table("users", ["id", "password"])], connector=__file__)
        self.assertEqual(self.list_rules(text), [])
        self.assertIn(r"# - {pattern: 'public\.users\.password', mask: omit}", text)

    def test_the_list_of_very_many_tables_is_cut(self):
        text = write([make_table(f"{'t' * 55}{number}", ["id"]) for number in range(20000)])
        self.assertTrue(text.endswith("and 17000 more"))
        self.assertEqual(self.read(text).relay.include, r"public\..*")

    def test_each_recipe_is_a_sink_with_its_options(self):
        recipes = {path.parent.name.removeprefix("sink_"): path for path in EXAMPLES.glob("sink_*/relay.yaml")}
        self.assertEqual(set(recipes), set(SINKS))
        for name, path in recipes.items():
            with self.subTest(name):
                recipe = yaml.safe_load(path.read_text())
                settings = self.read(write([make_typed("a", {"id": "int4"})], sink=name))
                self.assertEqual(settings.pipelines[0].given, {"transactional_id_prefix": "relay", "omit_secrets": True}
                                 | recipe.get("pipelines", {"shop": {}})["shop"])
                self.assertEqual(set(settings.kafka), set(recipe["kafka"]))
                self.assertIn(name, CommandLine().commands.choices["init"].format_help())
        with self.assertRaisesRegex(BadUsage, "jdbc, clickhouse, flink_json, flink_avro, spark"):
            find_sink("flink")

    def test_the_name_of_an_unwritable_column_stays_hidden_only_if_it_looks_delicate(self):
        tables = [make_typed("a", {"id": "int4", "days": "date[]", "Token": "bytea[]", "a\nb": "x\ny"}),
                  make_typed("b", {"id": "int4", "address": "composite"})]
        self.assertEqual([rule for rule in self.list_rules(write(tables, sink="jdbc")) if rule[1] == "none"],
                         [(r".*\.(a\u000ab|days)", "none")])
        self.assertEqual(self.list_rules(write(tables, sink="spark")), [(r"public\.a\.Token", "omit")])

    def test_a_table_is_stored_only_if_the_sink_would_suffer(self):
        tables = [make_typed("small", {"id": "int4", "body": "jsonb"}),
                  make_typed("list", {"id": "int4", "a": "text[]"}),
                  make_typed("full", {"id": "int4", "a": "text[]"}, without_old_rows=[])]
        for sink, store in (("jdbc", None), ("spark", r"auto|public\.list"), ("flink_json", None), (None, None)):
            with self.subTest(sink):
                self.assertEqual(self.read(write(tables, sink=sink)).relay.options.get("store"), store)

    def test_a_table_without_a_key_is_a_link_table_or_is_excluded(self):
        ids = {"${a}": "int4", "b, c": "uuid"}
        settings = self.read(write([
            make_typed("links", ids, key=[], has_nullable=False), make_typed("loose", ids, key=[]),
            make_typed("pins", {"a": "int4", "pin": "int4"}, key=[], has_nullable=False)], sink="spark"))
        self.assertEqual(settings.pipelines[0].given["table_rules"],
                         [{"pattern": r"public\.links", "options": {"key": list(ids)}}])
        self.assertEqual(settings.relay.exclude, r"public\.loose|public\.pins")

    def test_the_jdbc_sink_gets_its_tables(self):
        types = {"id": "uuid", "order": "varchar", "days": "date[]", "token": "text", "note": "text"}
        not_null = ["id", "order", "days", "token"]
        tables = [make_typed("a.b", types, not_null=not_null),
                  make_typed("full", types, not_null=not_null, without_old_rows=[]),
                  make_typed("links", {"a": "int4", "b": "int8"}, key=[], has_nullable=False, has_identity=False)]
        text = write(tables, sink="jdbc")
        self.assertEqual(re.findall("CREATE TABLE (.*);", text), [
            '"a_b" ("id" uuid, PRIMARY KEY ("id"))', '"full" ("id" uuid, "order" text, PRIMARY KEY ("id"))',
            '"links" ("a" int4, "b" int8, PRIMARY KEY ("a", "b"))'])
        self.assertRegex(text, r"new NOT NULL column.*\n.*\n#   public.full\n#   public.links\n\n")
        self.assertNotIn("CREATE TABLE", write(tables, sink="spark"))

    def test_a_table_with_the_columns_of_an_outbox_gets_its_rule(self):
        types = dict.fromkeys(["id", "aggregatetype", "aggregateid", "type", "payload"], "text")
        tables = [make_typed("outbox", types), make_typed("wider", types | {"note": "text"})]
        for sink in None, "jdbc":
            self.assertEqual(self.read(write(tables, sink=sink)).pipelines[0].given["table_rules"],
                             [{"pattern": r"public\.outbox", "options": {"route": "outbox"}}])
        self.assertNotIn("route: outbox", write(tables, connector=__file__))

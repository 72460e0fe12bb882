"""Connectors as people keep them."""
import json
import os
import tempfile
import textwrap
import unittest
from pathlib import Path
from unittest import mock

from kafka_relay.connector import convert_connector
from kafka_relay.document import Node
from kafka_relay.problems import Problem
from kafka_relay.settings import Inputs, read_version

CLASS = "io.debezium.connector.postgresql.PostgresConnector"
CONNECT = """\
apiVersion: kafka.strimzi.io/v1
kind: KafkaConnect
metadata: {name: workers, managedFields: [{"f:spec": {}}]}
spec:
  config:
    config.providers: secrets
"""


def make_resource(name, config="a: b", connector_class=CLASS):
    return (f"apiVersion: kafka.strimzi.io/v1\nkind: KafkaConnector\nmetadata:\n  name: {name}\n"
            f"spec:\n  class: {connector_class}\n  config:\n{textwrap.indent(config, '    ')}\n")


def convert(*documents, pipeline="shop"):
    return json.loads(convert_connector("---\n".join(documents), "shop.yaml", pipeline))


class ConnectorTest(unittest.TestCase):
    def assert_refused(self, pattern, *documents):
        with self.assertRaises(Problem) as caught:
            convert(*documents)
        self.assertRegex(str(caught.exception), f"(?s){pattern}")
        self.assertNotIn("hush", str(caught.exception))

    def read_inline(self, value):
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), "relay.yaml")
        path.write_text("name: shop\nsource: {url: host=db, include: .*}\nkafka: {bootstrap.servers: kafka}\n"
                        f"pipelines:\n  shop:\n    connector: {textwrap.indent(value, '      ').lstrip(' ')}")
        with mock.patch.dict(os.environ, {"RELAY_CONFIG_FILE": str(path)}, clear=True):
            return convert_connector(Inputs().read_settings().pipelines[0].connector, "shop")

    def test_json_and_properties_pass_unchanged(self):
        for text in ('{"name": "a",\n"config": {"a": "${file:/a:b}"}}', "a=b\\\\.c\n# spec:\nconfig.providers=env", "",
                     "tombstones.on.delete: no\nslot.name: 010", "a=b,\\\n  config: c", "debezium.source.a=${B:c}"):
            self.assertEqual(convert_connector(text, "shop"), text)

    def test_values_are_those_that_kubernetes_reads(self):
        for typed, value in (("no", False), ("True", True), ("'no'", "no"), ("nO", "nO"), ("5432", 5432), ("-1", -1),
                             ("010", 8), ("0x10", 16), ("1_000", 1000), ("'010'", "010"), ("1:30", "1:30"), ("", None),
                             (r'"a\\.b" # c', r"a\.b"), (r"a\.b", r"a\.b"), (">-\n  a,\n  b", "a, b"), ("ö", "ö"),
                             ("${secrets:kafka/db:password}",) * 2, ("${directory:/run/db:user}",) * 2):
            self.assertEqual(convert(make_resource("a", f"name: {typed}")), {"class": CLASS, "config": {"name": value}})

    def test_other_resources_are_passed_over(self):
        sink = make_resource("shop", connector_class="io.debezium.connector.jdbc.JdbcSinkConnector")
        resources = [CONNECT, sink, make_resource("source", "chosen: 1")]
        self.assertEqual(convert("# empty\n", *resources, "")["config"], {"chosen": 1})
        items = "".join("-" + textwrap.indent(each, "  ")[1:] for each in resources)
        self.assertEqual(convert(f"apiVersion: v1\nkind: List\nitems:\n{items}")["config"], {"chosen": 1})

    def test_the_name_of_the_pipeline_chooses_among_connectors(self):
        resources = make_resource("shop-a"), make_resource("shop-b", "chosen: 1")
        self.assertEqual(convert(*resources, pipeline="shop_b")["config"], {"chosen": 1})
        self.assert_refused("several connectors.*shop-a, shop-b.*Give the pipeline the name", *resources)

    def test_a_part_of_a_resource_suffices(self):
        for text in "spec:\n  config: {a: b}", "  config:\n    a: b":
            self.assertEqual(convert(text), {"config": {"a": "b"}})

    def test_an_error_has_its_line_and_no_secret(self):
        self.assert_refused("shop.yaml has no KafkaConnector", CONNECT)
        self.assert_refused("shop.yaml, line 15", CONNECT, make_resource("a", "database.password: hush: x"))
        self.assert_refused('line 9: the key "a" is given twice', make_resource("a", "a: hush\na: hush"))
        self.assert_refused("line 8: the key is not a name", make_resource("a", "a: {{ .Values.hush }}"))

    def test_a_version_that_helm_has_shortened_is_whole(self):
        self.assertEqual(read_version(Node("3", "relay.yaml, line 9", is_plain=True)), "3.0")

    def test_the_file_expands_nothing_in_a_connector(self):
        config = {"database.password": "${file:/run/db:password}", "database.user": "${env:USER}",
                  "transforms.outbox.route.topic.replacement": "${routedByValue}"}
        lines = "".join(f"{name}: {value}\n" for name, value in config.items())
        self.assertEqual(json.loads(self.read_inline("\n" + lines)), config)
        self.assertEqual(json.loads(self.read_inline(json.dumps(config))), config)
        self.assertEqual(self.read_inline("|\n" + lines.replace(": ", "=")), lines.replace(": ", "="))
        self.assertEqual(json.loads(self.read_inline("|\n" + make_resource("a", lines)))["config"], config)

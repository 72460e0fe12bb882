"""Reads a connector as people keep it, and returns a text that kafka.from_debezium() takes.

That function reads JSON and properties itself, also those of Debezium Server, so these pass unchanged. YAML becomes
JSON with the values that Kubernetes would give Strimzi. No ${...} is expanded, because it belongs to the connector.
"""
import json
import re
from pathlib import Path

import yaml

from .document import Converter, Node, compose_documents
from .problems import Problem

# kafka.from_debezium() refuses a text with such a line. So no text that it has ever translated is now read as YAML.
YAML_LINE = re.compile(r"^(?<!\\\n)[ \t]*(---|(apiVersion|spec|config):)(\s|\Z)", re.MULTILINE)

# Kubernetes reads YAML 1.1.
BOOLEANS = {spelling: value for value, words in ((True, "true yes on y"), (False, "false no off n"))
            for word in words.split() for spelling in (word, word.title(), word.upper())}
INTEGERS = {r"[-+]?0[0-7_]+": 8, r"[-+]?0x[0-9a-fA-F][0-9a-fA-F_]*": 16, r"[-+]?[0-9][0-9_]*": 10}


def convert_value(node: Node) -> object:
    """Kafka Connect takes each number and Boolean as its text."""
    if isinstance(node.value, dict):
        return {key: convert_value(member) for key, member in node.value.items()}
    if isinstance(node.value, list):
        return [convert_value(item) for item in node.value]
    if not node.is_plain:
        return node.value
    for form, base in INTEGERS.items():
        if len(node.value) < 30 and re.fullmatch(form, node.value):
            return int(node.value.replace("_", ""), base)
    return None if node.is_null() else BOOLEANS.get(node.value, node.value)


def convert_tree(node: Node) -> str:
    return json.dumps(convert_value(node), ensure_ascii=False)


def find_member(node: yaml.Node | None, *keys: str) -> yaml.Node | None:
    for key in keys:
        members = node.value if isinstance(node, yaml.MappingNode) else []
        node = next((member for name, member in members if name.value == key), None)
    return node


def find_text(node: yaml.Node, *keys: str) -> str:
    found = find_member(node, *keys)
    return str(found.value) if isinstance(found, yaml.ScalarNode) else ""


def list_resources(documents: list[yaml.Node]) -> list[yaml.Node]:
    """Opens the lists that kubectl prints, and leaves out empty documents."""
    resources: list[yaml.Node] = []
    for document in documents:
        items = find_member(document, "items")
        resources += items.value if isinstance(items, yaml.SequenceNode) else [document]
    return [each for each in resources if isinstance(each, yaml.MappingNode)]


def simplify(name: str) -> str:
    return re.sub("[-.]", "_", name)


def choose_resource(resources: list[yaml.Node], origin: str, pipeline: str) -> yaml.Node:
    """Of several connectors for PostgreSQL, the one with the pipeline's name counts."""
    if len(resources) == 1 and not find_text(resources[0], "kind"):
        return resources[0]
    connectors = [each for each in resources if find_text(each, "kind") == "KafkaConnector"]
    if len(connectors) > 1:
        connectors = [each for each in connectors if "Postgres" in find_text(each, "spec", "class")]
    if not connectors:
        raise Problem(f"{origin} has no KafkaConnector for PostgreSQL",
                      hint='Save the output of "kubectl get kafkaconnector NAME -o yaml".')
    names = [find_text(each, "metadata", "name") for each in connectors]
    named = [each for each, name in zip(connectors, names, strict=True) if simplify(name) == simplify(pipeline)]
    if len(connectors) > 1 and len(named) != 1:
        raise Problem(f"{origin} has several connectors for PostgreSQL", f"They are: {', '.join(names)}.",
                      "Give the pipeline the name of one of them, with _ for each -, or save that one in a file of its "
                      "own.")
    return (named or connectors)[0]


def list_values(text: str, name: str) -> list[str]:
    """Returns the values of a property in any format. A translation needs the relay, and so comes too late."""
    settings = re.sub(r"(?m)^[ \t\f]*[#!].*", "", text)
    return re.findall(rf"""(?i){name.replace(".", "[._]")}["']?[ \t:=]+["']?([^\s"',}}]+)""", settings)


def list_publications(text: str) -> list[str]:
    return list_values(text, "publication.name")


def find_publication(text: str) -> str | None:
    """Returns the publication that a connector reads. Only the plugin pgoutput reads a publication."""
    has_pgoutput = any(plugin.lower().startswith("pgoutput") for plugin in list_values(text, "plugin.name"))
    return next(iter(list_publications(text)), "dbz_publication") if has_pgoutput else None


def convert_connector(text: str, origin: str, pipeline: str = "") -> str:
    """origin: names the text in errors, such as "shop.yaml". pipeline: chooses among several connectors"""
    if text.lstrip().startswith(("{", "[", "/")) or not YAML_LINE.search(text):
        return text

    # The other parts may have what our tree refuses, such as the keys of managedFields.
    resource = choose_resource(list_resources(compose_documents(text, origin)), origin, pipeline)
    return convert_tree(Converter(Path(origin)).convert(find_member(resource, "spec") or resource, origin, 0))

"""Compares the registry with Java's Avro on generated schema pairs: validity, compatibility and lookup.

Usage: avro_pairs.py PAIRS [FIRST_SEED]
"""

import collections
import http.client
import json
import os
import random
import subprocess
import sys
from pathlib import Path

# Each primitive type with a default.
PRIMITIVES = {"null": None, "boolean": True, "int": 1, "long": 1 << 40, "float": 1.5, "double": 2, "bytes": "A", "string": "A"}
LOGICAL_TYPES = {"int": "date", "long": "timestamp-millis", "bytes": "decimal", "string": "uuid"}
FIELD_NAMES = ["a", "b", "c", "d", "e", "f", "größe"]


class Generator:
    """A graph of types. A named type is defined at its first use, so a change can move its definition."""

    def __init__(self, seed: int):
        self.random = random.Random(seed)
        self.named: list[dict] = []
        self.names = 0
        # Avro 1.11 and 1.12 differ on a reference from a namespace to the null one, so they are not mixed.
        self.namespaces = self.random.choice([[""], ["n"], ["n", "n.m"]])
        self.root = self.new_type(0, "record")

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def new_name(self) -> str:
        self.names += 1
        return f"T{self.names}"

    def new_type(self, depth: int, kind: str = "") -> dict:
        if not kind and self.chance(0.25):
            return self.random.choice(self.named)
        nested = ["record", "record", "record", "union", "union", "array", "map"] if depth < 3 else []
        kind = kind or self.random.choice([*PRIMITIVES, "enum", "enum", "fixed", *nested])
        node: dict = {"type": kind}
        if kind in ("record", "enum", "fixed"):
            node |= {"name": self.new_name(), "namespace": self.random.choice(self.namespaces)}
            self.named.append(node)
        if kind == "record":
            node["type"] = "error" if self.chance(0.05) else kind
            node["fields"] = [self.new_field(name, depth) for name in self.random.sample(FIELD_NAMES, self.random.randint(1, 4))]
        elif kind == "enum":
            node["symbols"] = ["A", "B", "C"]
        elif kind == "fixed":
            node["size"] = 1
        elif kind == "union":
            branches = [self.new_type(depth + 1) for _ in range(self.random.randint(1, 3))]
            node["branches"] = list({one.get("name", one["type"]): one for one in branches if one["type"] != "union"}.values())
        elif kind in ("array", "map"):
            node["items" if kind == "array" else "values"] = self.new_type(depth + 1)
        elif kind in LOGICAL_TYPES and self.chance(0.3):
            node |= {"logicalType": LOGICAL_TYPES[kind], "precision": self.random.randint(1, 12)}
        return node

    def new_field(self, name: str, depth: int) -> dict:
        node = self.new_type(depth + 1)
        field = {"name": name, "type": node}
        kind = self.random.choice(node.get("branches") or [node])["type"]
        defaults = PRIMITIVES | {"enum": "A", "fixed": "A", "array": [], "map": {}}
        if self.chance(0.01):
            field["default"] = self.random.choice(list(defaults.values()))
        elif kind in defaults and self.chance(0.5):
            field["default"] = defaults[kind]
        return field

    def mutate(self) -> None:
        node = self.random.choice(self.named)
        if self.chance(0.2):
            if self.chance(0.7):
                node["aliases"] = [self.random.choice([node["name"], full_name(node)])]
            node |= self.random.choice([{"name": self.new_name()}, {"namespace": self.random.choice(self.namespaces)}])
        elif "size" in node:
            node["size"] += 1
        elif "symbols" in node:
            node["symbols"] = ["A", *self.random.sample("BCD", self.random.randint(1, 3))]
            node |= self.random.choice([{}, {"default": "A"}])
        elif node["fields"]:
            self.mutate_fields(node["fields"])

    def mutate_fields(self, fields: list[dict]) -> None:
        index = self.random.randrange(len(fields))
        field = fields[index]
        match self.random.randrange(8):
            case 0:
                del fields[index]
            case 1:
                fields.insert(index, self.new_field(self.random.choice([self.new_name(), "a"]), 1))
            case 2:
                self.random.shuffle(fields)
            case 3:
                field |= {"name": self.new_name(), "aliases": [field["name"], self.random.choice("axyz")]}
            case 4:
                optional = {"type": "union", "branches": [{"type": "null"}, field["type"]]}
                field |= {"name": self.random.choice([field["name"], self.new_name()]), "type": optional, "default": None}
            case 5 | 6 if "branches" in field["type"]:
                field["type"]["branches"][: self.random.randrange(2)] = [self.new_type(2)]
            case _:
                fields[index] = self.new_field(field["name"], 2)

    def text(self) -> str:
        return json.dumps(self.spell(self.root, "", set()))

    def spell(self, node: dict, namespace: str, defined: set[str]):
        """Writes a type in one of its equivalent spellings."""
        if "branches" in node:
            return [self.spell(one, namespace, defined) for one in node["branches"]]
        if len(node) == 1 and self.chance(0.8):
            return node["type"]
        spelled = dict(node)
        if "name" in node:
            name = node["name"] if node["namespace"] == namespace and self.chance(0.5) else full_name(node)
            if node["name"] in defined:
                return name
            defined.add(node["name"])
            namespace = node["namespace"]
            if self.chance(0.6):
                spelled["name"] = name
                del spelled["namespace"]
        for key in node.keys() & {"items", "values"}:
            spelled[key] = self.spell(node[key], namespace, defined)
        extras = [{}, {}, {"doc": None}, {"doc": "text"}, {"order": "ascending"}, {"custom": {"b": 1, "a": [2]}}]
        if "fields" in node:
            spelled["fields"] = [
                field | {"type": self.spell(field["type"], namespace, defined)} | self.random.choice(extras)
                for field in node["fields"]
            ]
        return spelled | self.random.choice(extras)


def full_name(node: dict) -> str:
    return f"{node['namespace']}.{node['name']}".lstrip(".")


def generate(seed: int) -> list[str]:
    generator = Generator(seed)
    before = generator.text()
    for _ in range(generator.random.randint(1, 3)):
        generator.mutate()
    return generator.random.sample([before, generator.text()], 2)


def registry_verdict(registry: http.client.HTTPConnection, subject: str, writer: str, reader: str, printed: str) -> str:
    def post(path: str, text: str) -> int:
        body = json.dumps({"schema": text}).encode()
        registry.request("POST", f"/subjects/{subject}{path}", body, {"Content-Type": "application/json"})
        with registry.getresponse() as response:
            response.read()
            return response.status

    if post("/versions", writer) == 422:
        return "INVALID_WRITER"
    if post("", printed) != 200:
        return "NOT_FOUND"
    return {200: "COMPATIBLE", 409: "INCOMPATIBLE", 422: "INVALID_READER"}[post("/versions", reader)]


def main(count: int, first_seed: int = 0) -> None:
    pairs = {seed: generate(seed) for seed in range(first_seed, first_seed + count)}
    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{os.environ['CLIENTS']}/avro/*", Path(__file__).with_name("AvroVerdicts.java")]
    lines = subprocess.check_output(java, input="\n".join("\t".join(pair) for pair in pairs.values()), encoding="utf-8")
    registry = http.client.HTTPConnection(os.environ["BROKERS"].split(":")[0], 7070)
    counts: collections.Counter[str] = collections.Counter()
    for (seed, (writer, reader)), line in zip(pairs.items(), lines.splitlines(), strict=True):
        expected, printed = line.split("\t")
        actual = registry_verdict(registry, f"pair-{seed}", writer, reader, printed)
        counts[expected] += 1
        # Java throws if the aliases of a field match several fields. Such a reader must be refused.
        if expected != "NO_VERDICT" and actual != expected.replace("THROWS", "INCOMPATIBLE"):
            counts["mismatches"] += 1
            print(f"seed {seed}: {actual}, but Java says {expected}\n  writer {writer}\n  reader {reader}")
    print(dict(counts))
    assert not counts["mismatches"]
    assert counts["NO_VERDICT"] < count / 100
    assert min(counts["COMPATIBLE"], counts["INCOMPATIBLE"]) > count / 5


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))

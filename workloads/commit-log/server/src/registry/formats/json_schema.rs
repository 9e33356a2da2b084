//! JSON schemas. A reader is compatible if it accepts every document that the writer accepts. That is not decidable in general,
//! so a constraint that this module cannot compare must be unchanged.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::Imports;

const TYPES: [&str; 7] = [
    "null", "boolean", "object", "array", "number", "integer", "string",
];
const LOWER_BOUNDS: [&str; 5] = [
    "minimum",
    "exclusiveMinimum",
    "minLength",
    "minItems",
    "minProperties",
];
const UPPER_BOUNDS: [&str; 5] = [
    "maximum",
    "exclusiveMaximum",
    "maxLength",
    "maxItems",
    "maxProperties",
];
/// The keywords that hold a map of schemas, and those that hold one or a list.
const MAPS: [&str; 5] = [
    "properties",
    "patternProperties",
    "definitions",
    "$defs",
    "dependentSchemas",
];
const NESTED: [&str; 13] = [
    "items",
    "prefixItems",
    "additionalItems",
    "additionalProperties",
    "allOf",
    "anyOf",
    "oneOf",
    "not",
    "if",
    "then",
    "else",
    "contains",
    "propertyNames",
];
/// Further constraints. All other keywords are annotations.
const OTHERS: [&str; 12] = [
    "pattern",
    "uniqueItems",
    "dependencies",
    "dependentRequired",
    "dependentSchemas",
    "patternProperties",
    "minContains",
    "maxContains",
    "unevaluatedItems",
    "unevaluatedProperties",
    "$dynamicRef",
    "$recursiveRef",
];
/// Limits on the pairs of subschemas in one comparison, and on their nesting.
const MAX_STEPS: usize = 200_000;
const MAX_DEPTH: usize = 256;
/// Limit on the JSON values that one comparison reads. Many pairs can share one large subschema.
const MAX_VALUES: usize = 10_000_000;
const BYTES_PER_VALUE: usize = 64;

/// A schema, under the empty name, and its references.
pub struct JsonSchema(BTreeMap<String, Value>);

/// What a `$ref` can point to.
struct Targets<'a> {
    documents: &'a BTreeMap<String, Value>,
    /// The subschemas with an anchor, by document and name.
    anchors: BTreeMap<(*const Value, &'a str), &'a Value>,
}

/// A subschema. `Null` stands for an absent one, which accepts everything.
#[derive(Clone, Copy)]
struct Node<'a> {
    targets: &'a Targets<'a>,
    document: &'a Value,
    value: &'a Value,
}

impl JsonSchema {
    pub fn parse(text: &str, imports: &Imports) -> Result<Self> {
        let texts = imports
            .iter()
            .map(|(name, text)| (name.as_str(), text.as_str()))
            .chain([("", text)]);
        let schema = Self(
            texts
                .map(|(name, text)| Ok((name.to_owned(), serde_json::from_str(text)?)))
                .collect::<Result<_>>()?,
        );
        schema.targets().root().validate()?;
        Ok(schema)
    }

    pub fn can_read(&self, writer: &Self) -> Result<()> {
        let verdict = Comparison::default().check(self.targets().root(), writer.targets().root());
        verdict.map_err(anyhow::Error::msg)
    }

    /// The schema without whitespace, and with sorted keys.
    pub fn canonical(&self) -> String {
        self.0[""].to_string()
    }

    fn targets(&self) -> Targets<'_> {
        let mut anchors = BTreeMap::new();
        for document in self.0.values() {
            let mut open = vec![document];
            while let Some(value) = open.pop() {
                for (keyword, content) in value.as_object().into_iter().flatten() {
                    let name = match keyword.as_str() {
                        "$anchor" | "$dynamicAnchor" => content.as_str(),
                        // The form of drafts 4 to 7.
                        "$id" | "id" => content.as_str().and_then(|id| id.strip_prefix('#')),
                        _ => None,
                    };
                    anchors.extend(name.map(|name| ((&raw const *document, name), value)));
                    open.extend(subschemas(keyword, content));
                }
            }
        }
        Targets {
            documents: &self.0,
            anchors,
        }
    }
}

impl Targets<'_> {
    fn root(&self) -> Node<'_> {
        Node {
            targets: self,
            document: &self.documents[""],
            value: &self.documents[""],
        }
    }
}

/// The schemas in the value of a keyword.
fn subschemas<'a>(keyword: &str, value: &'a Value) -> Vec<&'a Value> {
    match value {
        Value::Object(map) if MAPS.contains(&keyword) || keyword == "dependencies" => {
            map.values().collect()
        }
        _ if NESTED.contains(&keyword)
            || matches!(keyword, "unevaluatedItems" | "unevaluatedProperties") =>
        {
            list(value).iter().collect()
        }
        _ => Vec::new(),
    }
}

/// The elements of an array, or the value itself.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

impl<'a> Node<'a> {
    fn at(self, value: &'a Value) -> Self {
        Self { value, ..self }
    }

    fn get(self, keyword: &str) -> Self {
        self.at(&self.value[keyword])
    }

    fn entries(self) -> impl Iterator<Item = (&'a String, &'a Value)> {
        self.value.as_object().into_iter().flatten()
    }

    /// The schema of a property.
    fn property(self, name: &str) -> Self {
        self.value["properties"]
            .get(name)
            .map_or(self.get("additionalProperties"), |value| self.at(value))
    }

    /// What its `$ref` points to.
    fn target(self) -> Result<Option<Self>> {
        let Some(reference) = self.value["$ref"].as_str() else {
            return Ok(None);
        };
        let (name, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let Targets { documents, anchors } = self.targets;
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy();
        // The undecoded text comes first, because release 3 resolved only that.
        let document = match name {
            "" => Some(self.document),
            _ => documents
                .get(name)
                .or_else(|| documents.values().find(|one| one["$id"] == name))
                .or_else(|| documents.get(&*decoded(name))),
        };
        let target = document.and_then(|document| {
            let value = document
                .pointer(fragment)
                .or_else(|| document.pointer(&decoded(fragment)))
                .or_else(|| anchors.get(&(&raw const *document, fragment)).copied())?;
            Some(Self {
                document,
                value,
                ..self
            })
        });
        target.map(Some).with_context(|| {
            format!("$ref {reference} is neither in the schema nor among its references")
        })
    }

    fn validate(self) -> Result<()> {
        ensure!(
            self.value.is_object() || self.value.is_boolean(),
            "a schema must be an object or a boolean"
        );
        self.target()?;
        for (keyword, value) in self.entries() {
            let is_valid = match keyword.as_str() {
                "type" => list(value)
                    .iter()
                    .all(|name| TYPES.iter().any(|known| name == known)),
                "required" => value
                    .as_array()
                    .is_some_and(|names| names.iter().all(Value::is_string)),
                "enum" => value.is_array(),
                "pattern" | "$ref" => value.is_string(),
                name if LOWER_BOUNDS.contains(&name) || UPPER_BOUNDS.contains(&name) => {
                    value.is_number() || name.starts_with("exclusive") && value.is_boolean()
                }
                name if MAPS.contains(&name) => self
                    .at(value)
                    .entries()
                    .try_for_each(|(_, one)| self.at(one).validate())
                    .map(|()| value.is_object())?,
                name if NESTED.contains(&name) => list(value)
                    .iter()
                    .try_for_each(|one| self.at(one).validate())
                    .map(|()| true)?,
                _ => true,
            };
            ensure!(is_valid, "the value of {keyword} is not valid");
        }
        Ok(())
    }
}

/// The error says why the reader is incompatible. A comparison discards up to `MAX_STEPS` of them,
/// so it is not an `anyhow::Error`, which captures a backtrace if `RUST_BACKTRACE` is set.
type Verdict<T> = Result<T, String>;

#[derive(Default)]
struct Comparison {
    /// The pairs being compared. A recursive schema comes back to one of them.
    open: BTreeSet<(*const Value, *const Value)>,
    /// The verdicts on the `enum` and `const` of a pair.
    subsets: BTreeMap<(*const Value, *const Value), bool>,
    /// The alternatives that were tried and failed.
    refused: BTreeSet<(*const Value, *const Value)>,
    steps: usize,
    values: usize,
}

impl Comparison {
    /// Counts values that are about to be read.
    fn charge(&mut self, values: usize) -> Verdict<()> {
        self.values += values;
        if self.steps > MAX_STEPS || self.values > MAX_VALUES || self.open.len() > MAX_DEPTH {
            return Err("the schemas are too complex to compare".into());
        }
        Ok(())
    }

    fn are_equal(&mut self, new: &Value, old: &Value) -> Verdict<bool> {
        self.charge(size(new))?;
        Ok(new == old)
    }

    /// Whether the reader's `enum` or `const` has all values of the writer's.
    fn allows_all(&mut self, reader: Node<'_>, writer: Node<'_>) -> Verdict<bool> {
        let pair = (&raw const *reader.value, &raw const *writer.value);
        if let Some(known) = self.subsets.get(&pair) {
            return Ok(*known);
        }
        let Some(old) = allowed(writer) else {
            return Ok(false);
        };
        for node in [reader, writer] {
            self.charge(size(&node.value["enum"]) + size(&node.value["const"]))?;
        }
        let verdict = allowed(reader).is_some_and(|new| old.is_subset(&new));
        self.subsets.insert(pair, verdict);
        Ok(verdict)
    }

    fn check(&mut self, reader: Node<'_>, writer: Node<'_>) -> Verdict<()> {
        self.steps += 1;
        self.charge(size(&reader.value["$ref"]) + size(&writer.value["$ref"]))?;
        let pair = (&raw const *reader.value, &raw const *writer.value);
        if writer.value == false || !self.open.insert(pair) {
            return Ok(());
        }
        let mut keywords = reader.entries();
        let result = match reader.value == false {
            true => Err("a value is no longer allowed".into()),
            false => {
                keywords.try_for_each(|(keyword, _)| self.check_keyword(keyword, reader, writer))
            }
        };
        let result = result.or_else(|error| {
            if self.accepts_parts(reader, writer)? {
                Ok(())
            } else {
                Err(error)
            }
        });
        self.open.remove(&pair);
        result
    }

    /// Tries an alternative. One that has failed is not tried again, or nested alternatives would
    /// take exponential time. A success is not kept, because it may rest on an open pair.
    fn accepts(&mut self, reader: Node<'_>, writer: Node<'_>) -> bool {
        let pair = (&raw const *reader.value, &raw const *writer.value);
        if self.refused.contains(&pair) {
            self.steps += 1;
            return false;
        }
        let is_accepted = self.check(reader, writer).is_ok();
        if !is_accepted && self.steps <= MAX_STEPS {
            self.refused.insert(pair);
        }
        is_accepted
    }

    /// Whether the reader accepts one schema that the writer requires, or all of the writer's alternatives.
    fn accepts_parts(&mut self, reader: Node<'_>, writer: Node<'_>) -> Verdict<bool> {
        let mut required = list(&writer.value["allOf"])
            .iter()
            .map(|one| writer.at(one))
            .chain(writer.target().map_err(|it| it.to_string())?);
        let mut choices = ["anyOf", "oneOf"]
            .into_iter()
            .filter_map(|keyword| writer.value.get(keyword));
        Ok(required.any(|one| self.accepts(reader, one))
            || choices.any(|all| {
                list(all)
                    .iter()
                    .all(|one| self.accepts(reader, writer.at(one)))
            }))
    }

    fn check_keyword(&mut self, keyword: &str, reader: Node<'_>, writer: Node<'_>) -> Verdict<()> {
        let (new, old) = (&reader.value[keyword], &writer.value[keyword]);
        let numbers = new.as_f64().zip(old.as_f64());
        let holds = match keyword {
            "$ref" => {
                return reader
                    .target()
                    .map_err(|it| it.to_string())?
                    .map_or(Ok(()), |target| self.check(target, writer));
            }
            "allOf" => {
                return list(new)
                    .iter()
                    .try_for_each(|one| self.check(reader.at(one), writer));
            }
            "properties" | "additionalProperties" => {
                return self.check_properties(keyword, reader, writer);
            }
            "items"
                if !new.is_array()
                    && !old.is_array()
                    && self.are_equal(
                        &reader.value["prefixItems"],
                        &writer.value["prefixItems"],
                    )? =>
            {
                return self.check(reader.at(new), writer.at(old));
            }
            // The branches of `oneOf` are taken to exclude each other.
            "anyOf" | "oneOf" => {
                let mut accepts = |writer| {
                    list(new)
                        .iter()
                        .any(|one| self.accepts(reader.at(one), writer))
                };
                !old.is_null() && list(old).iter().all(|one| accepts(writer.at(one)))
                    || accepts(writer)
            }
            "type" => {
                self.charge(list(old).len() * list(new).len())?;
                !old.is_null()
                    && list(old).iter().all(|old| {
                        list(new)
                            .iter()
                            .any(|new| new == old || new == "number" && old == "integer")
                    })
            }
            "enum" | "const" => self.allows_all(reader, writer)?,
            "required" => {
                self.charge(size(old) + size(new))?;
                let known = BTreeSet::from_iter(list(old).iter().filter_map(Value::as_str));
                list(new).iter().filter_map(Value::as_str).all(|name| {
                    known.contains(name) || reader.property(name).value.get("default").is_some()
                })
            }
            "definitions" | "$defs" => true,
            _ if self.are_equal(new, old)? => self.has_same_targets(keyword, reader, writer)?,
            "multipleOf" => numbers.is_some_and(|(new, old)| old % new == 0.0),
            _ if LOWER_BOUNDS.contains(&keyword) => numbers.is_some_and(|(new, old)| new <= old),
            _ if UPPER_BOUNDS.contains(&keyword) => numbers.is_some_and(|(new, old)| new >= old),
            _ => !NESTED.contains(&keyword) && !OTHERS.contains(&keyword),
        };
        if !holds {
            return Err(format!("{keyword} is new or stricter"));
        }
        Ok(())
    }

    /// Whether all that an unchanged keyword reaches through `$ref` is unchanged too.
    fn has_same_targets(
        &mut self,
        keyword: &str,
        reader: Node<'_>,
        writer: Node<'_>,
    ) -> Verdict<bool> {
        let (mut open, mut seen) = (vec![(keyword, reader, writer)], BTreeSet::new());
        while let Some((keyword, reader, writer)) = open.pop() {
            let nested = subschemas(keyword, &reader.value[keyword]).into_iter();
            let mut pairs = Vec::from_iter(nested.map(|one| (reader.at(one), writer.at(one))));
            if keyword == "$ref"
                && let (Ok(Some(new)), Ok(Some(old))) = (reader.target(), writer.target())
                && seen.insert((&raw const *new.value, &raw const *old.value))
            {
                if !self.are_equal(new.value, old.value)? {
                    return Ok(false);
                }
                pairs.push((new, old));
            }
            self.steps += pairs.len();
            for (new, old) in pairs {
                open.extend(
                    new.entries()
                        .map(|(keyword, _)| (keyword.as_str(), new, old)),
                );
            }
        }
        Ok(true)
    }

    fn check_properties(
        &mut self,
        keyword: &str,
        reader: Node<'_>,
        writer: Node<'_>,
    ) -> Verdict<()> {
        let [new, old] = [reader, writer].map(|it| &it.value["patternProperties"]);
        if !self.are_equal(new, old)? {
            return Err("patternProperties differs".into());
        }
        let is_declared = keyword == "properties";
        let names = if is_declared { reader } else { writer }
            .get("properties")
            .entries();
        for (name, _) in names {
            self.charge(1 + name.len() / BYTES_PER_VALUE)?;
            if !is_declared && reader.value["properties"].get(name).is_some() {
                continue;
            }
            self.check(reader.property(name), writer.property(name))
                .map_err(|why| format!("property {name}: {why}"))?;
        }
        if is_declared {
            Ok(())
        } else {
            self.check(reader.get(keyword), writer.get(keyword))
        }
    }
}

/// The number of values in a JSON value. A long string counts as several.
fn size(value: &Value) -> usize {
    1 + match value {
        Value::String(text) => text.len() / BYTES_PER_VALUE,
        Value::Array(items) => items.iter().map(size).sum(),
        Value::Object(map) => map.values().map(size).sum(),
        _ => 0,
    }
}

/// The values that `const` or `enum` allows.
fn allowed(node: Node<'_>) -> Option<BTreeSet<String>> {
    let values = node
        .value
        .get("const")
        .map(std::slice::from_ref)
        .or(node.value.get("enum").map(list))?;
    Some(values.iter().map(Value::to_string).collect())
}

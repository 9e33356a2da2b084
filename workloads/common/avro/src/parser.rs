//! Builds the type graph of an Avro schema. The parser must accept every schema that any release
//! has stored, so the rules for new schemas belong in `validation`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value};

use super::{AvroSchema, Field, Imports, Kind, Type, TypeId, split_name};

const PRIMITIVES: [&str; 8] = [
    "null", "boolean", "int", "long", "float", "double", "bytes", "string",
];
/// The keys that are not attributes.
const TYPE_KEYS: [&str; 9] = [
    "type",
    "name",
    "namespace",
    "aliases",
    "fields",
    "symbols",
    "size",
    "items",
    "values",
];
const FIELD_KEYS: [&str; 4] = ["type", "name", "aliases", "default"];
/// Limit on all full names. Each has a copy of its namespace.
const MAX_NAME_BYTES: usize = 32 << 20;

impl AvroSchema {
    /// Parses a schema and its references.
    pub fn parse(text: &str, imports: &Imports) -> Result<Self> {
        let json = serde_json::from_str(text)?;
        let imports = imports.values().map(|text| serde_json::from_str(text));
        let imports: Vec<Value> = imports.collect::<Result<_, _>>()?;
        let mut parser = Parser::default();
        parser.parse_imports(&imports)?;
        let first_own = parser.types.len();
        let root = parser.parse(&json, "")?;
        let types = parser.types;
        Ok(Self {
            json,
            types,
            root,
            first_own,
        })
    }
}

#[derive(Default)]
struct Parser<'a> {
    types: Vec<Type>,
    names: BTreeMap<String, TypeId>,
    aliases: BTreeMap<String, TypeId>,
    definitions: BTreeMap<TypeId, &'a Value>,
    allows_forward_references: bool,
    name_bytes: usize,
}

impl<'a> Parser<'a> {
    /// Parses the referenced schemas, which may use each other's types in any order.
    fn parse_imports(&mut self, imports: &'a [Value]) -> Result<()> {
        self.allows_forward_references = true;
        for import in imports {
            self.parse(import, "")?;
        }
        self.allows_forward_references = false;
        // Uses are redirected, because a copy of the type for each name could fill the memory.
        let targets = self.types.iter().enumerate().map(|(id, it)| match it.kind {
            Kind::Undefined => self.fallback(&it.name, split_name(&it.name).1),
            _ => Ok(id),
        });
        let targets: Vec<TypeId> = targets.collect::<Result<_>>()?;
        let redirect = |id: &mut TypeId| *id = targets[*id];
        self.names.values_mut().for_each(redirect);
        for used in &mut self.types {
            match &mut used.kind {
                Kind::Array(id) | Kind::Map(id) => redirect(id),
                Kind::Union(branches) => branches.iter_mut().for_each(redirect),
                Kind::Record(fields) => {
                    fields.iter_mut().for_each(|it| redirect(&mut it.type_id));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn parse(&mut self, json: &'a Value, namespace: &str) -> Result<TypeId> {
        let declared = json.get("type").unwrap_or(json);
        let (name, kind) = match declared {
            Value::String(name) => match name.as_str() {
                "record" | "error" | "enum" | "fixed" if json.get("name").is_some() => {
                    return self.define(json, namespace);
                }
                "array" if json.is_object() => (
                    "array",
                    Kind::Array(self.parse(required(json, "items")?, namespace)?),
                ),
                "map" if json.is_object() => (
                    "map",
                    Kind::Map(self.parse(required(json, "values")?, namespace)?),
                ),
                name if PRIMITIVES.contains(&name) => (name, Kind::Primitive),
                name => return self.resolve(name, namespace),
            },
            Value::Array(branches) => {
                let branches = branches.iter().map(|branch| self.parse(branch, namespace));
                ("union", Kind::Union(branches.collect::<Result<_>>()?))
            }
            _ if declared.get("type").is_some() => return self.parse(declared, namespace),
            _ => bail!("{json} is not a type"),
        };
        let id = self.add(name, kind);
        self.types[id].attributes = attributes(json, &TYPE_KEYS);
        // Java keeps the documentation of named types only.
        self.types[id].attributes.remove("doc");
        Ok(id)
    }

    fn add(&mut self, name: &str, kind: Kind) -> TypeId {
        self.types.push(Type {
            kind,
            name: name.into(),
            ..Type::default()
        });
        self.types.len() - 1
    }

    fn declare(&mut self, name: &str) -> TypeId {
        let id = self.add(name, Kind::Undefined);
        self.names.insert(name.into(), id);
        id
    }

    fn resolve(&mut self, name: &str, namespace: &str) -> Result<TypeId> {
        let full_name = self.full_name(name, namespace)?;
        match self.names.get(&full_name) {
            Some(id) => Ok(*id),
            None if self.allows_forward_references => Ok(self.declare(&full_name)),
            None => self.fallback(&full_name, name),
        }
    }

    /// Resolves an alias, as release 3 did, or a name of the null namespace, as Java prints it.
    fn fallback(&self, full_name: &str, name: &str) -> Result<TypeId> {
        let found = self.aliases.get(full_name).or(self.names.get(name));
        found
            .copied()
            .filter(|id| self.definitions.contains_key(id))
            .with_context(|| format!("the type {full_name} is not defined"))
    }

    fn define(&mut self, json: &'a Value, namespace: &str) -> Result<TypeId> {
        let name = self.full_name(
            name_of(json)?,
            json["namespace"].as_str().unwrap_or(namespace),
        )?;
        let namespace = split_name(&name).0;
        let id = match self
            .names
            .get(&name)
            .map(|id| (*id, self.definitions.get(id)))
        {
            Some((id, None)) => id,
            // Several references may each contain a type that they share.
            Some((id, Some(known))) if *known == json => return Ok(id),
            _ => self.declare(&name),
        };
        self.definitions.insert(id, json);
        for alias in strings(&json["aliases"]).context("aliases must be an array of strings")? {
            let alias = self.full_name(&alias, namespace)?;
            self.aliases.insert(alias.clone(), id);
            self.types[id].aliases.insert(alias);
        }
        let mut attributes = attributes(json, &TYPE_KEYS);
        self.types[id].kind = match json["type"].as_str() {
            Some("fixed") => Kind::Fixed(
                json["size"]
                    .as_u64()
                    .with_context(|| format!("{name} needs a size"))?,
            ),
            Some("enum") => Kind::Enum {
                symbols: strings(required(json, "symbols")?)
                    .context("symbols must be an array of strings")?,
                default: attributes
                    .remove("default")
                    .and_then(|symbol| symbol.as_str().map(Into::into)),
            },
            _ => {
                // It tells a record from an error.
                attributes.insert("type".into(), json["type"].clone());
                let fields = json["fields"]
                    .as_array()
                    .with_context(|| format!("{name} needs an array of fields"))?;
                let fields = fields.iter().map(|field| self.field(field, namespace));
                Kind::Record(fields.collect::<Result<_>>()?)
            }
        };
        self.types[id].attributes = attributes;
        Ok(id)
    }

    fn field(&mut self, json: &'a Value, namespace: &str) -> Result<Field> {
        let type_id = self.parse(required(json, "type")?, namespace)?;
        let mut attributes = attributes(json, &FIELD_KEYS);
        if let Some(Value::String(order)) = attributes.get_mut("order") {
            order.make_ascii_lowercase();
        }
        attributes.entry("order").or_insert("ascending".into());
        let aliases = strings(&json["aliases"]).context("aliases must be an array of strings")?;
        Ok(Field {
            name: name_of(json)?.into(),
            aliases: BTreeSet::from_iter(aliases),
            type_id,
            default: json.get("default").cloned(),
            attributes,
        })
    }

    fn full_name(&mut self, name: &str, namespace: &str) -> Result<String> {
        self.name_bytes += namespace.len() + name.len();
        ensure!(self.name_bytes <= MAX_NAME_BYTES, "its names are too long");
        Ok(match name.rsplit_once('.').unwrap_or((namespace, name)) {
            ("", name) => name.into(),
            (namespace, name) => format!("{namespace}.{name}"),
        })
    }
}

fn required<'a>(json: &'a Value, key: &str) -> Result<&'a Value> {
    json.get(key)
        .with_context(|| format!("{json} has no {key}"))
}

fn name_of(json: &Value) -> Result<&str> {
    required(json, "name")?
        .as_str()
        .context("a name must be a string")
}

/// An optional array of strings. `None` if it is anything else.
fn strings(json: &Value) -> Option<Vec<String>> {
    if json.is_null() {
        return Some(Vec::new());
    }
    json.as_array()?
        .iter()
        .map(|one| one.as_str().map(Into::into))
        .collect()
}

fn attributes(json: &Value, reserved: &[&str]) -> Map<String, Value> {
    json.as_object()
        .into_iter()
        .flatten()
        .filter(|(key, value)| {
            !reserved.contains(&key.as_str()) && (*key != "doc" || value.is_string())
        })
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}

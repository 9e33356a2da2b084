//! The canonical form of an Avro schema. Unlike the specification's Parsing Canonical Form, it
//! keeps defaults, aliases, documentation and properties: a change to those is a new version.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::validation::as_float;
use super::{AvroSchema, Field, Kind, TypeId};

impl AvroSchema {
    /// The reachable types in breadth-first order. They refer to each other by their position.
    pub fn canonical(&self) -> String {
        let (mut order, mut positions) = (vec![self.root], BTreeMap::from([(self.root, 0)]));
        let mut lines = Vec::new();
        while let Some(next) = order.get(lines.len()).map(|id| &self.types[*id]) {
            let mut position = |id: &TypeId| {
                *positions.entry(*id).or_insert_with(|| {
                    order.push(*id);
                    order.len() - 1
                })
            };
            let content = match &next.kind {
                Kind::Undefined => unreachable!("the parser resolves all names"),
                Kind::Primitive => Value::Null,
                Kind::Array(id) | Kind::Map(id) => position(id).into(),
                Kind::Union(branches) => branches.iter().map(position).collect(),
                Kind::Record(fields) => fields
                    .iter()
                    .map(|field| self.canonical_field(field, position(&field.type_id)))
                    .collect(),
                Kind::Enum { symbols, default } => {
                    json!({ "symbols": symbols, "default": default })
                }
                Kind::Fixed(size) => json!({ "size": size }),
            };
            let line = json!([next.name, next.aliases, next.attributes, content]);
            lines.push(line.to_string());
        }
        lines.join("\n")
    }

    fn canonical_field(&self, field: &Field, position: usize) -> Value {
        let is_float = matches!(self.types[field.type_id].name.as_str(), "float" | "double");
        let default = field.default.as_ref().map(|value| match as_float(value) {
            // JavaScript prints 1.0 as 1, and Java prints "1" as 1.0.
            Some(number) if is_float || value.is_f64() => number.to_string(),
            _ => value.to_string(),
        });
        json!([
            field.name,
            field.aliases,
            field.attributes,
            default,
            position
        ])
    }
}

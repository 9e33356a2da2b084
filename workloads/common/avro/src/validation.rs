//! The rules that a new Avro schema must meet: valid names, no duplicates and well-typed defaults.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::{AvroSchema, Field, Kind, MAX_STEPS, Type, TypeId};

/// Limit on the nesting of a default. It may contain itself through the defaults of omitted fields.
const MAX_DEPTH: usize = 256;

impl AvroSchema {
    /// Checks the rules that only a new schema must meet.
    pub fn validate(&self) -> Result<()> {
        let (own, mut steps) = (&self.types[self.first_own..], 0);
        let mut defined = BTreeSet::new();
        for Type { name, .. } in own.iter().filter(|one| one.is_named()) {
            ensure!(
                name.split('.').all(is_identifier),
                "the name {name:?} is not valid"
            );
            ensure!(defined.insert(name), "{name} has two different definitions");
        }
        for Type { kind, name, .. } in own {
            match kind {
                Kind::Union(branches) => {
                    let mut seen = BTreeSet::new();
                    for branch in branches.iter().map(|id| &self.types[*id]) {
                        ensure!(
                            !matches!(branch.kind, Kind::Union(_)),
                            "a union contains a union"
                        );
                        ensure!(
                            seen.insert((branch.is_named(), &branch.name)),
                            "a union contains {} twice",
                            branch.name
                        );
                    }
                }
                Kind::Enum { symbols, default } => {
                    check_members(name, symbols.iter())?;
                    ensure!(
                        default.iter().all(|symbol| symbols.contains(symbol)),
                        "the default of {name} is not one of its symbols"
                    );
                }
                Kind::Record(fields) => {
                    check_members(name, fields.iter().map(|field| &field.name))?;
                    for field in fields {
                        self.check_field(name, field, &mut steps)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn check_field(&self, record: &str, field: &Field, steps: &mut usize) -> Result<()> {
        let name = &field.name;
        ensure!(
            matches!(
                field.attributes["order"].as_str(),
                Some("ascending" | "descending" | "ignore")
            ),
            "the order of {record}.{name} must be ascending, descending or ignore"
        );
        let is_valid = field
            .default
            .iter()
            .all(|value| self.is_instance(value, field.type_id, 0, steps));
        ensure!(
            *steps <= MAX_STEPS,
            "the default of {record}.{name} contains itself or is too complex"
        );
        ensure!(
            is_valid,
            "the default of {record}.{name} does not match its type"
        );
        Ok(())
    }

    /// Whether a default has a type. Logical types do not count.
    fn is_instance(&self, value: &Value, id: TypeId, depth: usize, steps: &mut usize) -> bool {
        *steps += if depth < MAX_DEPTH { 1 } else { MAX_STEPS };
        let Type { kind, name, .. } = &self.types[id];
        match (kind, value) {
            _ if *steps > MAX_STEPS => false,
            (Kind::Primitive, _) => match name.as_str() {
                "null" => value.is_null(),
                "boolean" => value.is_boolean(),
                "int" => value
                    .as_i64()
                    .is_some_and(|number| i32::try_from(number).is_ok()),
                "long" => value.is_i64(),
                "float" | "double" => as_float(value).is_some(),
                _ => value.is_string(),
            },
            (Kind::Fixed(_), Value::String(_)) => true,
            (Kind::Enum { symbols, default }, Value::String(symbol)) => {
                *steps += symbols.len();
                default.is_some() || symbols.contains(symbol)
            }
            (Kind::Array(id), Value::Array(items)) => items
                .iter()
                .all(|item| self.is_instance(item, *id, depth + 1, steps)),
            (Kind::Map(id), Value::Object(map)) => map
                .values()
                .all(|item| self.is_instance(item, *id, depth + 1, steps)),
            (Kind::Union(branches), _) => branches
                .iter()
                .any(|id| self.is_instance(value, *id, depth + 1, steps)),
            (Kind::Record(fields), Value::Object(map)) => fields.iter().all(|field| {
                let item = map.get(&field.name).or(field.default.as_ref());
                item.is_some_and(|item| self.is_instance(item, field.type_id, depth + 1, steps))
            }),
            _ => false,
        }
    }
}

/// A floating-point default. It may be a string, because JSON has no `NaN`.
pub fn as_float(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.parse().ok())
}

/// Checks the field names or the symbols of a type.
fn check_members<'a>(owner: &str, names: impl Iterator<Item = &'a String>) -> Result<()> {
    let mut seen = BTreeSet::new();
    for name in names {
        ensure!(
            is_identifier(name),
            "the name {name:?} in {owner} is not valid"
        );
        ensure!(seen.insert(name), "{owner} contains {name} twice");
    }
    Ok(())
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name
            .chars()
            .all(|next| next.is_alphanumeric() || next == '_')
}

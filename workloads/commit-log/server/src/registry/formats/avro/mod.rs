//! Avro schemas. Validity, equality and compatibility follow Java's Avro, which Confluent's
//! registry and clients use. The `apache-avro` crate differs from it in all three.

mod canonical;
mod compatibility;
mod parser;
#[cfg(test)]
mod tests;
mod validation;

use std::collections::BTreeSet;

use serde_json::{Map, Value};

/// Limit on the work of one validation or comparison.
const MAX_STEPS: usize = 5_000_000;

/// An index into [`AvroSchema::types`]. All uses of a named type have the same one.
type TypeId = usize;

/// A schema and its references, as a graph of types.
pub struct AvroSchema {
    pub json: Value,
    types: Vec<Type>,
    root: TypeId,
    /// The types from here on are defined by the schema itself, not by its references.
    first_own: TypeId,
}

#[derive(Clone, Default)]
struct Type {
    kind: Kind,
    /// The full name of a named type. Otherwise `int`, `array`, `union` and so on.
    name: String,
    /// Full names.
    aliases: BTreeSet<String>,
    /// What does not affect compatibility: `doc`, the logical type and custom properties.
    attributes: Map<String, Value>,
}

#[derive(Clone, Default)]
enum Kind {
    /// A name whose definition has not been parsed yet.
    #[default]
    Undefined,
    Primitive,
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record(Vec<Field>),
    Enum {
        symbols: Vec<String>,
        default: Option<String>,
    },
    Fixed(u64),
}

#[derive(Clone)]
struct Field {
    name: String,
    aliases: BTreeSet<String>,
    type_id: TypeId,
    default: Option<Value>,
    /// `doc`, `order` and custom properties.
    attributes: Map<String, Value>,
}

impl Type {
    fn is_named(&self) -> bool {
        matches!(
            self.kind,
            Kind::Record(_) | Kind::Enum { .. } | Kind::Fixed(_)
        )
    }
}

/// Splits a full name into its namespace and its simple name.
fn split_name(name: &str) -> (&str, &str) {
    name.rsplit_once('.').unwrap_or(("", name))
}

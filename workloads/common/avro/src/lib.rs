//! Avro schemas. Validity, equality and compatibility follow Java's Avro, which Confluent's
//! registry and clients use. The `apache-avro` crate differs from it in all three.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod canonical;
mod compatibility;
mod parser;
#[cfg(test)]
mod tests;
mod validation;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

/// Limit on the work of one validation or comparison.
const MAX_STEPS: usize = 5_000_000;

/// The texts of the referenced schemas, by name.
pub type Imports = BTreeMap<String, String>;

/// An index into [`AvroSchema::types`]. All uses of a named type have the same one.
pub type TypeId = usize;

/// A schema and its references, as a graph of types.
pub struct AvroSchema {
    /// The schema as it was written.
    pub json: Value,
    /// All types, including those of the references.
    pub types: Vec<Type>,
    /// The type of a whole value.
    pub root: TypeId,
    /// The types from here on are defined by the schema itself, not by its references.
    first_own: TypeId,
}

/// A node of the type graph.
#[derive(Clone, Default)]
pub struct Type {
    /// Its structure.
    pub kind: Kind,
    /// The full name of a named type. Otherwise `int`, `array`, `union` and so on.
    pub name: String,
    /// Full names.
    aliases: BTreeSet<String>,
    /// What does not affect compatibility: `doc`, the logical type and custom properties.
    pub attributes: Map<String, Value>,
}

/// The structure of a type.
#[derive(Clone, Default)]
pub enum Kind {
    /// A name without a definition of its own. No type of a parsed schema refers to it.
    #[default]
    Undefined,
    /// The primitive that [`Type::name`] names.
    Primitive,
    /// An array with items of this type.
    Array(TypeId),
    /// A map with values of this type.
    Map(TypeId),
    /// A union of these branches.
    Union(Vec<TypeId>),
    /// A record or an error.
    Record(Vec<Field>),
    Enum {
        /// The symbols, in the order of their indexes.
        symbols: Vec<String>,
        /// What a reader uses for a symbol that it does not know.
        default: Option<String>,
    },
    /// This number of bytes.
    Fixed(u64),
}

/// A field of a record.
#[derive(Clone)]
pub struct Field {
    pub name: String,
    /// Its former names.
    pub aliases: BTreeSet<String>,
    /// Its type.
    pub type_id: TypeId,
    /// What a reader uses if the writer lacks the field.
    pub default: Option<Value>,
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

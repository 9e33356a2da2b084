//! The schema formats of the registry. No parser reads a file or a URL.

mod json_schema;
mod known_types;
mod protobuf;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use apache_avro::schema_compatibility::{Compatibility, SchemaCompatibility};
use protox::prost_reflect::FileDescriptor;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use json_schema::JsonSchema;

/// Limit on the opening brackets of a schema and its references. It bounds the parsers' recursion.
const MAX_BRACKETS: usize = 20_000;
/// The stack of a thread that parses. It is only reserved.
pub const STACK_BYTES: usize = 256 << 20;

/// The texts of the referenced schemas, by name.
pub type Imports = BTreeMap<String, String>;

/// A schema type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    #[default]
    Avro,
    Protobuf,
    Json,
}

/// A valid schema with its references resolved.
pub enum Parsed {
    Avro(Value, Box<apache_avro::Schema>),
    Protobuf(FileDescriptor),
    Json(JsonSchema),
}

impl Parsed {
    pub fn new(format: Format, text: &str, imports: Imports) -> anyhow::Result<Self> {
        let texts = imports.values().map(String::as_str).chain([text]);
        anyhow::ensure!(
            texts.flat_map(|text| text.matches(['{', '[', '<'])).count() <= MAX_BRACKETS,
            "it has more than {MAX_BRACKETS} brackets"
        );
        Ok(match format {
            Format::Avro => {
                let distinct = std::collections::BTreeSet::from_iter(imports.values());
                let (mut schema, named) = apache_avro::Schema::parse_str_with_list(text, distinct)?;
                schema.denormalize(&named)?;
                Self::Avro(serde_json::from_str(text)?, Box::new(schema))
            }
            Format::Protobuf => Self::Protobuf(protobuf::parse(text, imports)?),
            Format::Json => Self::Json(JsonSchema::parse(text, &imports)?),
        })
    }

    /// Whether two schemas differ only in their formatting.
    pub fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Avro(one, _), Self::Avro(other, _)) => one == other,
            (Self::Protobuf(one), Self::Protobuf(other)) => {
                protobuf::serialized(one) == protobuf::serialized(other)
            }
            (Self::Json(one), Self::Json(other)) => one == other,
            _ => false,
        }
    }

    /// Checks that this schema can read all data that was written with another.
    pub fn can_read(&self, writer: &Self) -> anyhow::Result<()> {
        match (self, writer) {
            (Self::Avro(_, reader), Self::Avro(_, writer)) => {
                anyhow::ensure!(
                    SchemaCompatibility::can_read(writer, reader)? == Compatibility::Full,
                    "a union branch or an enum symbol is missing"
                );
                Ok(())
            }
            (Self::Protobuf(reader), Self::Protobuf(writer)) => protobuf::can_read(reader, writer),
            (Self::Json(reader), Self::Json(writer)) => reader.can_read(writer),
            _ => anyhow::bail!("the schema types differ"),
        }
    }

    /// A Protobuf schema as a file descriptor in base64.
    pub fn serialized(&self) -> Option<String> {
        match self {
            Self::Protobuf(file) => Some(protobuf::serialized(file)),
            _ => None,
        }
    }
}

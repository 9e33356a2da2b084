//! The schema formats of the registry. No parser reads a file or a URL.

mod avro_json;
#[cfg(test)]
mod fuzz;
mod json_schema;
mod known_types;
mod proto_printer;
mod protobuf;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use protox::prost_reflect::FileDescriptor;
use quorate_avro::AvroSchema;
use serde::{Deserialize, Serialize};

use json_schema::JsonSchema;
use proto_printer::Layout;
use utoipa::ToSchema;

/// Limit on the opening brackets of a schema and its references. It bounds the parsers' recursion.
const MAX_BRACKETS: usize = 20_000;
/// The stack of a thread that parses. It is only reserved.
pub const STACK_BYTES: usize = 256 << 20;

/// The texts of the referenced schemas, by name.
pub type Imports = BTreeMap<String, String>;

/// A schema type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    #[default]
    Avro,
    Protobuf,
    Json,
}

/// The form of a schema's text.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    Source,
    /// A Protobuf file descriptor in base64.
    Serialized,
}

impl Encoding {
    pub fn of(format: Format, text: &str) -> Self {
        if format == Format::Protobuf && protobuf::is_serialized(text) {
            Self::Serialized
        } else {
            Self::Source
        }
    }
}

/// What two schemas may differ in and still be equal, from the strictest to the loosest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Equality {
    /// The same JSON value or descriptor. Release 3 gave any other difference an id of its own.
    Literal,
    Canonical,
    /// Also ignores the order of Protobuf imports and fields.
    Normalized,
}

/// A schema with its references resolved.
pub enum Parsed {
    Avro(AvroSchema),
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
            Format::Avro => Self::Avro(AvroSchema::parse(text, &imports)?),
            Format::Protobuf => Self::Protobuf(protobuf::parse(text, imports)?),
            Format::Json => Self::Json(JsonSchema::parse(text, &imports)?),
        })
    }

    /// Checks the rules that only a new schema must meet.
    pub fn validate(&self) -> anyhow::Result<()> {
        match self {
            Self::Avro(schema) => schema.validate(),
            Self::Protobuf(file) => protobuf::validate(file),
            Self::Json(_) => Ok(()),
        }
    }

    /// A text that equal schemas of one format share. It is never stored.
    pub fn comparison_key(&self, equality: Equality) -> String {
        match (self, equality) {
            (Self::Avro(schema), Equality::Literal) => schema.json.to_string(),
            (Self::Avro(schema), _) => schema.canonical(),
            (Self::Protobuf(file), Equality::Literal) => protobuf::serialized(file),
            (Self::Protobuf(file), Equality::Canonical) => {
                proto_printer::print(file, Layout::Canonical)
            }
            (Self::Protobuf(file), Equality::Normalized) => {
                proto_printer::print(file, Layout::Normalized)
            }
            (Self::Json(schema), _) => schema.canonical(),
        }
    }

    /// Checks that this schema can read all data that was written with another.
    pub fn can_read(&self, writer: &Self) -> anyhow::Result<()> {
        match (self, writer) {
            (Self::Avro(reader), Self::Avro(writer)) => reader.can_read(writer),
            (Self::Protobuf(reader), Self::Protobuf(writer)) => protobuf::can_read(reader, writer),
            (Self::Json(reader), Self::Json(writer)) => reader.can_read(writer),
            _ => anyhow::bail!("the schema types differ"),
        }
    }

    /// Data that was written with this schema, as text.
    pub fn decode(&self, data: &[u8]) -> anyhow::Result<String> {
        match self {
            Self::Avro(schema) => avro_json::to_json(schema, data),
            Self::Protobuf(file) => protobuf::to_text(file, data),
            Self::Json(_) => Ok(str::from_utf8(data)?.to_owned()),
        }
    }

    /// The text of a Protobuf schema. Other formats have a single encoding.
    pub fn encode(&self, encoding: Encoding) -> Option<String> {
        match (self, encoding) {
            (Self::Protobuf(file), Encoding::Source) => {
                Some(proto_printer::print(file, Layout::Declared))
            }
            (Self::Protobuf(file), Encoding::Serialized) => Some(protobuf::serialized(file)),
            _ => None,
        }
    }
}

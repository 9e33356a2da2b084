//! Avro's binary encoding.

mod input;
mod reader;
mod writer;

pub(super) use reader::Reader;
pub(super) use writer::{schema_of, write_field};

//! The `json` format: one object per record.

mod reader;
mod writer;

pub use reader::parse_scalar;
pub(super) use reader::read_row;
pub use writer::write_json_row;
pub(super) use writer::write_object;

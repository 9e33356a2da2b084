//! Checkpoint files: their format, storage, compaction and export.

pub mod compaction;
pub mod files;
pub mod merge;
pub mod records;
pub mod savepoint;
pub mod store;

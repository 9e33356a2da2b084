//! Groups records by key in bounded memory, to compare two data sets that are read in different
//! orders.
//!
//! The records go to temporary files, which are partitioned by the hash of the keys until each
//! fits in memory (a Grace hash join).
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod join;
mod record_file;

pub use join::Join;
pub use record_file::{Record, RecordFile};

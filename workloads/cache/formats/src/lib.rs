//! Redis's serialization: RDB files ([`mod@file`]) and the payloads of `DUMP` ([`payload`]).
//!
//! The reader takes the encodings of Redis 2.4 to 8.8 and of Valkey. The `rdb` crate cannot replace
//! it: that skips the contents of streams, and rejects the files of Valkey 9.
//!
//! No length in the input is trusted. Memory is allocated only for bytes that have been read or
//! decompressed, and each value is decoded within the caller's memory limit.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod decode;
mod decode_stream;
pub mod encode;
mod error;
pub mod file;
#[cfg(test)]
mod fuzz;
mod input;
mod listpack;
mod lzf;
pub mod memory;
mod parts;
pub mod payload;
#[cfg(test)]
mod tests;
pub mod types;
mod value;
mod ziplist;
mod zipmap;

pub use error::RdbError;
pub use parts::Parts;
pub use value::{Consumer, ConsumerGroup, PendingEntry, Stream, StreamCounters, Value};

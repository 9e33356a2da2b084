//! Sans-I/O codec for the Kafka protocol: API messages and record batches.
//!
//! Each API has a file in [`apis`]. [`message!`] declares a message once for both encoding and decoding, so brokers, clients and
//! tests share it.
//!
//! The decoder never allocates from an untrusted length. Memory is bounded by the frame size and by the element limit of
//! [`Reader`]. The `kafka-protocol` crate is not used for this reason: in 0.18 an unauthenticated 18-byte request makes it
//! allocate 2^31 elements, which aborts the process.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod apis;
mod batch;
mod compose;
mod consumer;
mod error;
mod frame;
mod message;
mod prune;
mod reader;
mod records;
#[cfg(test)]
mod tests;
mod unpack;
mod value;
mod version;
mod writer;

pub use batch::{BadBatch, Batch, BatchHead, NO_PRODUCER};
pub use compose::{NewRecord, Stamp, batch_of};
pub use consumer::{CONSUMERS, share, shared, subscribed, subscription};
pub use error::ErrorCode;
pub use frame::{Request, RequestHead, answer, call, read_answer, read_request};
pub use prune::Pruned;
pub use reader::{Malformed, Reader};
pub use records::Record;
pub use value::Value;
pub use version::Version;
pub use writer::Writer;

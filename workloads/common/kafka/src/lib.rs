//! Kafka's protocol without I/O: the messages of its APIs, and the record batches that they carry.
//!
//! Each API is a file of [`apis`], with its versions on top. A message is declared once, by [`message!`], and can be read and
//! written, so that brokers, clients and tests share it.
//!
//! Nothing is allocated by a length that was read: what a frame makes its reader take is bounded by the frame itself and by the
//! number of elements that [`Reader`] allows. (That is why `kafka-protocol` is not used: in 0.18 a request of 18 bytes makes it
//! ask for the memory of 2^31 elements, which ends the process, before anybody is known.)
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

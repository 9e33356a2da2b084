//! The DynamoDB API of a KvStore.
//!
//! [`DynamoDb`] turns JSON requests into requests to a [`Store`]. Expressions are evaluated here,
//! outside the replicated state machine, and committed by a batch that is conditional on versions.
//!
//! The crate does no I/O. Its futures wait only for the [`Store`] and the [`Runtime`], so the
//! simulator polls the same code as the server. Random IDs come from `fastrand`'s generator of the
//! current thread, which the simulator seeds.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod body;
mod capacity;
mod catalog;
mod config;
mod error;
mod expression;
mod jobs;
mod layout;
mod operation;
mod params;
mod partiql;
mod planted;
mod runtime;
mod service;
mod shape;
pub mod sigv4;
mod store;
mod stream;
mod table;
#[cfg(test)]
mod tests;
mod timers;
mod value;
mod write;

pub use body::parsed_bytes;
pub use catalog::Timing;
pub use config::Config;
pub use error::Error;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use runtime::{BoxFuture, Runtime};
pub use service::{Access, Call, DynamoDb, MAX_REQUEST_BYTES, http_response};
pub use store::{Reserved, Store};
pub use value::stored_item_to_json;

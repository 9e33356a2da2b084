//! The DynamoDB API of a KvStore.
//!
//! [`DynamoDb`] turns JSON requests into requests to a [`Store`]. Expressions are evaluated here,
//! outside the replicated state machine, and committed by a batch that is conditional on versions.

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

pub use config::Config;
pub use error::Error;
pub use service::{Access, Call, DynamoDb, MAX_REQUEST_BYTES, http_response};
pub use store::Store;

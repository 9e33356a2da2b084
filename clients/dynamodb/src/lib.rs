//! Copies tables between DynamoDB endpoints, and from and to DynamoDB's JSON export format. It
//! also trims a KvStore's streams.
//!
//! Every write is a whole item or a delete, so any step can be repeated after an interruption.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access_key;
mod aws_hosts;
mod checkpoint;
mod client;
mod copy;
mod credentials;
mod definition;
mod export_files;
mod fingerprint;
mod follower;
mod items;
mod location;
mod pair;
mod profile;
mod read_limit;
mod rotation;
mod streams;
#[cfg(test)]
mod tests;
mod transport;
mod verify;

pub use client::Client;
pub use copy::{Options, copy};
pub use credentials::Credentials;
pub use location::Location;
pub use streams::Stream;
pub use transport::Transport;

//! A Kafka client without I/O: metadata, fetches, group offsets and transactions.
//!
//! Operations are futures that wait only on a [`Reactor`]. Their owner sends the reactor's
//! [`Call`]s, gives it the [`Reply`]s and the time, and then polls its [`Task`]s. A run is therefore
//! deterministic. `quorate-kafka-driver` sends calls to real brokers, and [`fake`] answers them in
//! memory. API versions are fixed at those of Kafka 2.8.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod backoff;
mod client;
mod consumer;
mod error;
pub mod fake;
mod fetch;
mod offsets;
mod producer;
mod reactor;
mod sasl;
mod task;

pub use backoff::{Backoff, RetryTask};
pub use client::{Client, Partition};
pub use consumer::{Consumed, Consumer, PartitionReader, Position, StartOffset};
pub use error::{Error, Result, is_retriable};
pub use fetch::{FetchOptions, Fetched, FetchedBatch};
pub use offsets::Offsets;
pub use producer::{Producer, ProducerBatch, ProducerRecord};
pub use reactor::{Call, Reactor, Reply};
pub use sasl::{Login, Mechanism};
pub use task::Task;

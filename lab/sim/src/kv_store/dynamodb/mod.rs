//! A table of the shipped DynamoDB API, with an index, a stream and a TTL.

pub(super) mod consumer;
pub(super) mod executor;
pub(super) mod items;
pub(super) mod oneshot;
pub(super) mod table;
pub(super) mod workload;

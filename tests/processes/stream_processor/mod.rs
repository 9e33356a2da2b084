//! Tests of StreamProcessor.

mod apache_kafka;
mod api;
mod avro;
mod cdc;
mod defaults;
mod edits;
mod example;
mod flink;
pub mod storage;

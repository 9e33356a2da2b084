//! Tests of StreamProcessor.

mod apache_kafka;
mod edits;
mod example;

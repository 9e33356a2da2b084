//! Tests that run SQL through the planner and the operators.

mod codec;
mod debezium;
mod deferrable_keys;
mod duckdb;
mod generator;
mod job;
mod ordered;
mod overflow;
mod scalar;
mod stateful;
mod time_zones;

pub(crate) use job::Job;

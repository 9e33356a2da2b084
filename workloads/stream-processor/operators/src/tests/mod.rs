//! Tests that run SQL through the planner and the operators.

mod codec;
mod duckdb;
mod generator;
mod job;
mod scalar;
mod stateful;

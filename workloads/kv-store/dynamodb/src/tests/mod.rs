//! Tests of the API on an in-memory store. The outside suites run in `tests/processes`.

mod definitions;
mod expressions;
mod fixture;
mod fuzz;
mod indexes;
mod limits;
mod log_range;
mod memory;
mod properties;
mod runtime;
mod signatures;
mod statements;
mod streams;
mod transactions;
mod validation;

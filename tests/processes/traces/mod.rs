//! Tests of distributed tracing.

mod collector;
mod failures;
mod kinds;

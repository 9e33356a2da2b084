//! Parts of a client port that serves gRPC and HTTP from one axum router.
//!
//! | module | contents |
//! |---|---|
//! | [`unary`] | reading a request within size and time limits, and unary or streamed responses |
//! | [`tools`] | gRPC health checking and reflection |
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod tools;
pub mod unary;

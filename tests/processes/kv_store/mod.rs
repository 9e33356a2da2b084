//! Tests of KvStore.

mod client;
mod faults;
mod http_api;
mod plans;

//! Tests of KvStore.

mod backup;
mod client;
mod faults;
mod http_api;
mod plans;

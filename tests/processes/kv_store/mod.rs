//! Tests of KvStore.

mod backup;
mod client;
mod dynamodb;
mod faults;
mod http_api;
mod plans;
mod repair;

//! The workloads for key-value stores. A generator chooses commands, and a store's client runs them.

mod command;
mod driver;
mod final_reads;
mod generator;
mod http_api;
mod options;
mod store;
mod transactional;

pub(crate) use command::{Action, Command, LEASE, Replicas, decode};
pub(crate) use driver::driver;
pub(crate) use http_api::{Dialect, HttpApi};
pub(crate) use options::{Features, checkers};
pub(crate) use store::{Client, Store};
pub(crate) use transactional::{Entry, Transaction, Transactional, TransactionalClient};

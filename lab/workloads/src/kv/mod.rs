//! The workloads for key-value stores. A generator chooses commands, and a store's client runs them.

mod command;
mod driver;
mod final_reads;
mod generator;
mod options;
mod store;
mod transactional;

pub(crate) use command::{Action, Command, LEASE, decode};
pub(crate) use driver::driver;
pub(crate) use options::{Features, checkers};
pub(crate) use store::{Client, Store};
pub(crate) use transactional::{Entry, Transaction, Transactional, TransactionalClient};

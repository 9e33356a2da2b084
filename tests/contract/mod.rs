//! The contract table: the situations that every kind must survive (docs/operate/contract.md).
//!
//! A row is a situation, a column is a kind, and a cell runs one on the other. `tests/processes`
//! and `tests/kubernetes` both include this module, and each supplies a [`Host`].
#![allow(dead_code, reason = "each of the two test binaries uses one host")]

mod bound_app;
mod client;
mod host;
pub mod kinds;
mod logins;
mod resource;
pub mod rows;
pub mod table;

pub use bound_app::BoundApp;
pub use client::Client;
pub use host::{Host, wait};
pub use kinds::{Kind, Size};
pub use resource::Resource;
pub use table::{HostType, Row};

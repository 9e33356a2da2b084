//! The server side of RESP, the Redis protocol: [`Parser`] reads requests without copying, and [`Reply`] writes replies.
//! [`Connection`] handles the handshake and authentication. Clients read replies with [`frame`].
//!
//! The crate does no I/O. [`Limits`] bounds all client input.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod args;
mod connection;
pub mod double;
pub mod frame;
pub mod glob;
mod hash_tag;
pub mod hyperloglog;
mod inline;
mod number;
pub mod options;
mod parser;
mod reply;
pub mod sorted_set;

pub use args::{Args, Request, Span};
pub use connection::{Connection, PasswordCheck, ServerInfo};
pub use hash_tag::hash_tag;
pub use number::integer;
pub use parser::{Limits, Parser, ProtocolError};
pub use reply::{Reply, Version};

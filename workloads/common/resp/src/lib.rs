//! The server side of RESP, the Redis protocol: [`Parser`] reads requests without copying, and [`Reply`] writes replies.
//!
//! The crate does no I/O. [`Limits`] bounds all client input.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod args;
mod inline;
mod number;
mod parser;
mod password;
mod reply;

pub use args::{Args, Request, Span};
pub use number::{Decimal, integer};
pub use parser::{Limits, Parser, ProtocolError};
pub use password::password_matches;
pub use reply::{Reply, Version};

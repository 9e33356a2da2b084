//! Redis' protocol for a server: [`Parser`] reads requests without a copy, [`Reply`] writes answers where they leave from.
//!
//! Without I/O: bytes are handed in, bytes are handed out. Whatever a client sends is bounded by [`Limits`].
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod args;
mod inline;
mod number;
mod parser;
mod password;
mod reply;

pub use args::{Args, Request, Span};
pub use number::{Decimal, integer};
pub use parser::{Limits, Malformed, Parser};
pub use password::is_password;
pub use reply::{Reply, Version};

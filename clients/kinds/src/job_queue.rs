//! A client of JobQueue's HTTP API, and its documents as text.

pub mod client;
mod graph;
pub mod show;
mod target;
mod token;

pub use target::Target;
pub use token::token;

//! The formats that JobQueue's clients share with its core. They are a crate of their own so that
//! the `quorate` command builds without the core.

pub mod files;
pub mod yaml;

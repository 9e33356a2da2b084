//! Client authentication for every protocol. An [`Authenticator`] follows a mounted Secret and maps
//! [`Credentials`] to a [`Principal`]. The kind decides what a principal may do.

mod authenticator;
mod credentials;
mod middleware;
mod overlap_file;
mod source;
#[cfg(test)]
mod tests;

pub use authenticator::{Authenticator, Principal};
pub use credentials::{Credentials, DEFAULT_USER};
pub use middleware::{Challenge, authenticated};
pub use overlap_file::OverlapFile;

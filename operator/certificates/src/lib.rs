//! Certificate validation, as a pure function of the PEM files, the members' DNS names and the time. Members run it on their
//! files, and the operator runs it on the Secret before it restarts any member.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod credentials;
#[cfg(test)]
mod tests;
mod validate;

pub use credentials::{Credentials, CredentialsError, Pem};
pub use validate::validate_certificates;

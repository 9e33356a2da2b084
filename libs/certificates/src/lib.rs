//! TLS certificate validation, as a pure function of the PEM files, the expected DNS names and the time. Each cluster member runs
//! it on its files, and the operator runs it on the Secret before it restarts any member. [`issue`] is the operator's own CA.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod allowed_peers;
mod credentials;
mod issuer;
mod provider;
mod random;
mod renewal;
#[cfg(test)]
mod tests;
mod validate;

pub use allowed_peers::{AllowedPeers, PeerNotAllowed};
pub use credentials::{Credentials, CredentialsError, Pem, anonymous_client};
pub use issuer::{IssueError, SecretData, issue};
pub use provider::crypto_provider;
pub use random::random_bytes;
pub use validate::validate_certificates;

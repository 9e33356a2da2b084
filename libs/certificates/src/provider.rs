//! The cryptography of every TLS connection.

use rustls::crypto::CryptoProvider;

/// AWS-LC's algorithms, with the post-quantum key exchange first.
pub fn crypto_provider() -> CryptoProvider {
    rustls::crypto::aws_lc_rs::default_provider()
}

//! The cryptography of every TLS connection.

use rustls::crypto::CryptoProvider;

/// ring's algorithms. rustls deprecates them because they lack a post-quantum key exchange. Its other provider, AWS-LC, would be a
/// second TLS stack beside the one that kube, object_store and rcgen use here.
#[expect(deprecated)]
pub fn crypto_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

//! TLS for the connections of `quorate kafka` to brokers.

pub use quorate_kafka_driver::TlsConfig;

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use anyhow::Result;
    use quorate_certificates::crypto_provider;
    use quorate_testkit::certificates;
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer};
    use rustls::{ServerConfig, ServerConnection, StreamOwned};

    use super::*;

    /// Reads a greeting from a server with this certificate, as a client that trusts `authority` and expects `name`.
    fn read_greeting(server: &serde_json::Value, authority: &str, name: &str) -> Result<String> {
        let part = |name: &str| server["stringData"][name].as_str().unwrap().as_bytes();
        let chain = CertificateDer::pem_slice_iter(part("tls.crt"));
        let chain = chain.collect::<Result<Vec<_>, _>>()?;
        let key = PrivateKeyDer::from_pem_slice(part("tls.key"))?;
        let config = ServerConfig::builder_with_provider(crypto_provider().into())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain, key)?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?.to_string();
        let server = std::thread::spawn(move || {
            let (stream, _) = listener.accept().unwrap();
            let connection = ServerConnection::new(config.into()).unwrap();
            let mut stream = StreamOwned::new(connection, stream);
            // A client that rejects the certificate disconnects.
            let _ = stream.write_all(b"hello").and_then(|()| stream.flush());
        });
        let trust = TlsConfig::new(authority.as_bytes(), Some(name.to_owned()))?;
        let mut stream = trust.connect(TcpStream::connect(&address)?, &address)?;
        let mut word = [0; 5];
        let read_result = stream.read_exact(&mut word);
        drop(stream);
        server.join().unwrap();
        read_result?;
        Ok(String::from_utf8(word.into())?)
    }

    #[test]
    fn a_broker_is_verified_by_ca_and_name() {
        let ours = certificates("s", "a-clg").unwrap();
        let authority = ours["stringData"]["ca.crt"].as_str().unwrap();
        let name = "a-clg-0.a-clg-peers.default.svc.cluster.local";
        assert_eq!(read_greeting(&ours, authority, name).unwrap(), "hello");
        assert!(read_greeting(&ours, authority, "a-clg-0.other").is_err());
        let itself = ours["stringData"]["tls.crt"].as_str().unwrap();
        assert!(
            read_greeting(&ours, itself, name).is_err(),
            "a leaf certificate is not a CA"
        );
        assert!(TlsConfig::new(b"nothing", None).is_err());
    }
}

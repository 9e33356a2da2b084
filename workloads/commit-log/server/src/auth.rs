//! The credentials of clients: a folder of passwords and a CA for client certificates. Both are reloaded when they change.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use quorate_commit_log_core::Users;
use quorate_server_base::auth::Authenticator;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use crate::reload::reload;

/// Derives the SASL verifiers from the authenticator's passwords, now and after each change.
pub fn watch_users(mut authenticator: Authenticator) -> Result<watch::Receiver<Users>> {
    let users = Users::new(quorate_kafka::scram::random()?);
    let (sender, receiver) = watch::channel(users.with_passwords(&authenticator.secrets()));
    tokio::spawn(async move {
        while authenticator.changed().await {
            let (users, passwords) = (sender.borrow().clone(), authenticator.secrets());
            if let Ok(users) = spawn_blocking(move || users.with_passwords(&passwords)).await {
                sender.send_replace(users);
            }
        }
    });
    Ok(receiver)
}

/// Watches a file of CA certificates. A client may also connect without a certificate, and must then use SASL.
pub fn watch_client_ca(file: PathBuf) -> Result<watch::Receiver<Arc<dyn ClientCertVerifier>>> {
    let read = move || {
        std::fs::read(&file)
            .with_context(|| format!("client-ca-file: {} cannot be read", file.display()))
    };
    reload(read, |pem| {
        let (mut roots, invalid) = (
            RootCertStore::empty(),
            "client-ca-file: it must hold CA certificates in PEM format",
        );
        for certificate in CertificateDer::pem_slice_iter(pem) {
            roots.add(certificate.context(invalid)?).context(invalid)?;
        }
        let provider = rustls::crypto::ring::default_provider();
        WebPkiClientVerifier::builder_with_provider(roots.into(), provider.into())
            .allow_unauthenticated()
            .build()
            .context(invalid)
    })
}

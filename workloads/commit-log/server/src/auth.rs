//! The credentials of clients: a folder of passwords and a CA for client certificates. Both are reloaded when they change.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use quorate_commit_log_core::Users;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use tokio::sync::watch;

use crate::reload::reload;

/// Watches a folder with one file per user, which holds the password.
pub fn watch_users(dir: PathBuf) -> Result<watch::Receiver<Users>> {
    let mut users = Users::new(quorate_kafka::scram::random()?);
    let read = move || {
        read_passwords(&dir).with_context(|| format!("users-dir: {} cannot be read", dir.display()))
    };
    reload(read, move |passwords| {
        users = users.with_passwords(passwords);
        tracing::info!(users = passwords.len(), "loaded the users");
        Ok(users.clone())
    })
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

fn read_passwords(dir: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut passwords = BTreeMap::new();
    for entry in std::fs::read_dir(dir)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        // The kubelet keeps its own entries in a mounted Secret.
        if name.starts_with('.') {
            continue;
        }
        let mut password = std::fs::read(dir.join(&name))?;
        while password.pop_if(|last| b"\r\n".contains(last)).is_some() {}
        // An empty password disables its user.
        if !password.is_empty() {
            passwords.insert(name, password);
        }
    }
    Ok(passwords)
}

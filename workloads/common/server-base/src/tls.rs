//! A server's TLS certificates: `tls.crt`, `tls.key` and `ca.crt` in one folder, re-read when they change.
//!
//! Every handshake uses the current configuration, so rotation needs no restart. Open connections are not affected.

mod allowed_peers;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use prometheus::IntGauge;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use quorate_certificates::{AllowedPeers, Credentials, CredentialsError, Pem};
use quorate_wire::{BAD_CERTIFICATES, EXPIRED_CERTIFICATES, MemberProblem};
use rustls::client::Resumption;
use rustls::server::NoServerSessionStorage;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ServerConfig, ServerConnection};
use tokio::sync::watch;

use crate::metrics::Registry;
use crate::required_task::required;
use crate::tls_required::Protocol;

/// How often [`Tls::watch`] polls the files.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const CERTIFICATE: &str = "tls.crt";
const KEY: &str = "tls.key";
const AUTHORITY: &str = "ca.crt";

/// Why certificates cannot be used. Each message names the file and what to do.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error(
        "tls-dir: {file} cannot be read ({source}): the folder must hold {CERTIFICATE}, {KEY} and {AUTHORITY}"
    )]
    Read {
        file: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The files' contents are invalid.
    #[error("tls-dir: {dir}: {cause}")]
    Invalid {
        /// The folder.
        dir: PathBuf,
        cause: CredentialsError,
    },
    /// The file of allowed peers is missing or invalid.
    #[error("allowed-peers-file: {file}: {cause}")]
    AllowedPeers { file: PathBuf, cause: String },
    /// rustls refused the configuration.
    #[error("tls-dir: {0}")]
    Config(#[from] rustls::Error),
}

/// Whether a member with certificates also speaks plaintext. Members in adjacent modes can connect
/// to each other, and `Allow` to a member without certificates, so rolling restarts can turn TLS on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// Accept both, and connect to peers in plaintext
    Allow,
    /// Accept both, and connect to peers with TLS
    Prefer,
    /// Use only TLS
    Require,
}

/// Whether the client ports use TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientTlsMode {
    /// Accept only plaintext
    Disable,
    /// Accept both
    Allow,
    /// Accept only TLS
    Require,
}

/// The certificates of a folder, always the latest good ones. Clones share them.
#[derive(Clone, Debug)]
pub struct Tls {
    dir: PathBuf,
    pub(crate) mode: TlsMode,
    /// Set for a client port.
    pub(crate) client_protocol: Option<Protocol>,
    /// The names that the certificate must cover.
    names: Vec<String>,
    /// `None` admits every certificate of the CA.
    allowed_peers: Option<watch::Receiver<AllowedPeers>>,
    current: Arc<RwLock<Configs>>,
    seen: Arc<Mutex<FileStamps>>,
    reload_error: Arc<Mutex<Option<String>>>,
}

/// The rustls configurations built from the latest valid files.
#[derive(Clone, Debug)]
struct Configs {
    open: Arc<ServerConfig>,
    mutual: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    credentials: Arc<Credentials>,
}

/// Length and time of change of each file; `None` where there is no file.
type FileStamps = [Option<(u64, SystemTime)>; 3];

/// Loads the certificates in `dir`, if given, and keeps reloading them. They must cover `names`. Requires a tokio runtime.
pub fn open(
    dir: Option<&Path>,
    names: &[&str],
    allowed_peers_file: Option<&Path>,
    mode: TlsMode,
) -> Result<Option<Arc<Tls>>, TlsError> {
    let Some(dir) = dir else {
        return Ok(None);
    };
    if mode != TlsMode::Require {
        tracing::warn!("insecure: the peer and admin ports also accept plaintext (tls-mode)");
    }
    let tls = Arc::new(Tls {
        mode,
        allowed_peers: allowed_peers_file.map(allowed_peers::follow).transpose()?,
        ..Tls::load_for_names(dir, names)?
    });
    tokio::spawn(required("certificate reload", Arc::clone(&tls).watch()));
    Ok(Some(tls))
}

impl Tls {
    /// Loads certificates without checking their names, for a process that is only a client.
    ///
    /// # Errors
    /// A file is missing or malformed, key and certificate do not fit, or peers would refuse the certificate.
    pub fn load(dir: impl Into<PathBuf>) -> Result<Self, TlsError> {
        Self::load_for_names(dir, &[])
    }

    /// Loads certificates that must cover `names`.
    ///
    /// # Errors
    /// The errors of [`Tls::load`], or the certificate lacks one of `names`.
    pub fn load_for_names(dir: impl Into<PathBuf>, names: &[&str]) -> Result<Self, TlsError> {
        let dir = dir.into();
        let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
        // Stamps first: a change while reading is then seen by the next poll.
        let seen = stamps(&dir);
        let current = Arc::new(RwLock::new(read(&dir, &names)?));
        Ok(Self {
            dir,
            mode: TlsMode::Require,
            client_protocol: None,
            names,
            allowed_peers: None,
            current,
            seen: Arc::new(Mutex::new(seen)),
            reload_error: Arc::default(),
        })
    }

    /// The same certificates for a client port; `None` if its mode has no TLS.
    pub fn for_clients(&self, mode: ClientTlsMode, protocol: Protocol) -> Option<Arc<Self>> {
        let mode = match mode {
            ClientTlsMode::Disable => return None,
            ClientTlsMode::Allow => TlsMode::Allow,
            ClientTlsMode::Require => TlsMode::Require,
        };
        Some(Arc::new(Self {
            mode,
            client_protocol: Some(protocol),
            ..self.clone()
        }))
    }

    /// The most severe current problem with the certificates: expiry, a failed reload, or imminent expiry.
    pub fn problem(&self) -> Option<MemberProblem> {
        let reported = |code: &str, message| MemberProblem {
            code: code.into(),
            message,
        };
        let (credentials, now) = (self.configs().credentials, Timestamp::now());
        let reload_error = self.reload_error.lock();
        let reload_error = reload_error.unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(how) = credentials.validity_error(now) {
            let next =
                reload_error.unwrap_or_else(|| "put a renewed one into the Secret".to_owned());
            let detail = format!(
                "the certificate in use {how}, so peers and clients reject this member: {next}"
            );
            return Some(reported(EXPIRED_CERTIFICATES, detail));
        }
        let refused = reload_error.map(|why| {
            format!("{why}; the previous certificates stay in use, but a restart would fail")
        });
        let message = refused.or_else(|| credentials.expiry_warning(now))?;
        Some(reported(BAD_CERTIFICATES, message))
    }

    /// Seconds until the certificates in use expire. Negative after expiry.
    pub fn seconds_left(&self) -> i64 {
        self.configs().credentials.seconds_left(Timestamp::now())
    }

    /// The server configuration without client authentication.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.configs().open
    }

    /// The server configuration for mutual TLS (peer and admin listeners). [`Self::authorize`] must follow its handshake.
    pub(crate) fn mutual_server(&self) -> Arc<ServerConfig> {
        self.configs().mutual
    }

    /// Checks the names of a client that completed a mutual handshake.
    pub(crate) fn authorize(&self, connection: &ServerConnection) -> io::Result<()> {
        let Some(allowed) = &self.allowed_peers else {
            return Ok(());
        };
        let certificate = connection.peer_certificates().and_then(<[_]>::first);
        let certificate = certificate.ok_or(io::ErrorKind::PermissionDenied)?;
        let result = allowed.borrow().authorize(certificate);
        result.map_err(|error| io::Error::new(io::ErrorKind::PermissionDenied, error))
    }

    /// The client configuration for peers: presents our certificate and verifies the peer's against the CA and the host name.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.configs().client
    }

    /// Reads the folder again if a file changed; true if new certificates are in use now.
    ///
    /// # Errors
    /// The errors of [`Tls::load`]. The current certificates stay in use, and the next call tries again.
    pub fn reload_if_changed(&self) -> Result<bool, TlsError> {
        let now = stamps(&self.dir);
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if *seen == now {
            return Ok(false);
        }
        let fresh = read(&self.dir, &self.names)?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = fresh;
        *seen = now;
        Ok(true)
    }

    /// Polls the files every two seconds, forever. Run it as its own task.
    pub async fn watch(self: Arc<Self>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let tls = Arc::clone(&self);
            let Ok(result) = tokio::task::spawn_blocking(move || tls.reload_if_changed()).await
            else {
                continue;
            };
            if matches!(result, Ok(true)) {
                tracing::info!(dir = %self.dir.display(), "certificates changed: new handshakes use them");
            }
            let reload_error = result.err().map(|error| error.to_string());
            let mut reported = self
                .reload_error
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            if let Some(error) = reload_error.as_ref().filter(|_| *reported != reload_error) {
                // A half-written set is normal during rotation: log once, and retry at every poll.
                tracing::warn!(%error, "changed certificates cannot be used; the old ones stay in use");
            }
            *reported = reload_error;
        }
    }

    fn configs(&self) -> Configs {
        self.current
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

fn stamps(dir: &Path) -> FileStamps {
    [CERTIFICATE, KEY, AUTHORITY].map(|name| {
        let meta = fs::metadata(dir.join(name)).ok()?;
        Some((meta.len(), meta.modified().ok()?))
    })
}

/// Reads and validates the files, so that a certificate that peers would reject fails here and not in every handshake.
fn read(dir: &Path, names: &[String]) -> Result<Configs, TlsError> {
    let file = |name: &str| {
        let file = dir.join(name);
        fs::read(&file).map_err(|source| TlsError::Read { file, source })
    };
    let (certificate, key, authority) = (file(CERTIFICATE)?, file(KEY)?, file(AUTHORITY)?);
    let invalid = |cause| TlsError::Invalid {
        dir: dir.to_owned(),
        cause,
    };
    let credentials = Credentials::read(Pem {
        certificate: &certificate,
        key: &key,
        authority: &authority,
    });
    let credentials = credentials.map_err(invalid)?;
    let good = credentials.check(names, Timestamp::now());
    good.map_err(invalid)?;
    configs(credentials)
}

fn configs(credentials: Credentials) -> Result<Configs, TlsError> {
    let provider = Arc::new(quorate_certificates::crypto_provider());
    let own = Arc::new(SingleCertAndKey::from(Arc::clone(&credentials.own)));
    let server = || {
        ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
    };
    let mut open = server()?
        .with_no_client_auth()
        .with_cert_resolver(own.clone());
    let mut mutual = server()?
        .with_client_cert_verifier(Arc::clone(&credentials.clients))
        .with_cert_resolver(own.clone());
    for config in [&mut open, &mut mutual] {
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // Resumption skips certificate checks, so a removed CA would stay trusted.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_webpki_verifier(Arc::clone(&credentials.servers))
        .with_client_cert_resolver(own);
    client.alpn_protocols = vec![b"h2".to_vec()];
    client.resumption = Resumption::disabled();
    Ok(Configs {
        open: Arc::new(open),
        mutual: Arc::new(mutual),
        client: Arc::new(client),
        credentials: Arc::new(credentials),
    })
}

/// Collects the certificates' remaining validity at each scrape.
struct ExpiryCollector {
    tls: Arc<Tls>,
    gauge: IntGauge,
}

impl Collector for ExpiryCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.gauge.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.gauge.set(self.tls.seconds_left());
        self.gauge.collect()
    }
}

/// Registers `quorate_certificate_remaining_seconds`.
pub(crate) fn register_expiry_metric(
    tls: &Arc<Tls>,
    registry: &Registry,
) -> Result<(), prometheus::Error> {
    let gauge = expiry_gauge()?;
    let tls = Arc::clone(tls);
    registry.register(Box::new(ExpiryCollector { tls, gauge }))
}

pub(crate) fn expiry_gauge() -> prometheus::Result<IntGauge> {
    IntGauge::new(
        "quorate_certificate_remaining_seconds",
        "Seconds until the certificate in use expires; negative after expiry",
    )
}

#[cfg(test)]
mod tests;

//! An attempt's client of the file routes. It repeats a failed request at the next scheduler.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use futures::TryStreamExt;
use http::{HeaderValue, Method, Request, Uri, header};
use quorate_job_queue_formats::files::{AttemptToken, Blob, FileKind, InputList};
use quorate_wire::Problem;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_rustls::TlsConnector;

use crate::chunks::{self, Chunks, Hasher};
use crate::error::Unavailable;
use crate::pool::{ConnectionPool, Connector, Io};

/// How long a request is retried after its first failure.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// The same for a file that the job can succeed without. It outlasts an election.
const BEST_EFFORT_RETRY_TIMEOUT: Duration = Duration::from_secs(15);
/// The most that one try counts for. A long upload would otherwise get only one retry.
const MAX_COUNTED_TRY: Duration = Duration::from_secs(10);
const MIN_RETRY_DELAY: Duration = Duration::from_millis(10);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Where the schedulers are.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// Base URLs of their client ports or agent ports.
    pub urls: Vec<String>,
    /// Their CA in PEM, for `https` URLs.
    pub ca: Option<Vec<u8>>,
    /// The name in their certificates, if it is not the URL's host.
    pub server_name: Option<String>,
}

/// A client of the schedulers. Clones share its connections.
#[derive(Clone)]
pub struct Client {
    addresses: Arc<[String]>,
    /// Selects the address.
    current: Arc<AtomicUsize>,
    pool: ConnectionPool,
    authorization: HeaderValue,
    pub(crate) rank: u32,
}

/// Produces a request's body, once for each try.
pub(crate) type Source<'a> = &'a (dyn Fn() -> Chunks + Sync);

impl Client {
    /// A client without a token. It connects on first use.
    pub fn new(config: Config) -> Result<Self> {
        ensure!(!config.urls.is_empty(), "no scheduler URL is given");
        let (scheme, port) = if config.ca.is_some() {
            ("https", 443)
        } else {
            ("http", 80)
        };
        let addresses = config.urls.iter().map(|url| {
            let uri = url
                .parse::<Uri>()
                .ok()
                .filter(|uri| uri.scheme_str() == Some(scheme));
            uri.and_then(|uri| {
                Some(format!(
                    "{}:{}",
                    uri.host()?,
                    uri.port_u16().unwrap_or(port)
                ))
            })
            .with_context(|| {
                format!("{url} must begin with http://, or with https:// together with a CA")
            })
        });
        let addresses = addresses.collect::<Result<_>>()?;
        let config = Arc::new(config);
        Ok(Self::with_connector(
            addresses,
            Arc::new(move |address| Box::pin(connect(address, config.clone()))),
        ))
    }

    /// Like [`Self::new`], for at least one `HOST:PORT` that `connector` reaches.
    pub fn with_connector(addresses: Vec<String>, connector: Connector) -> Self {
        Self {
            current: Arc::new(fastrand::usize(..addresses.len()).into()),
            addresses: addresses.into(),
            pool: ConnectionPool::new(connector),
            authorization: HeaderValue::from_static("Bearer"),
            rank: 0,
        }
    }

    /// The client that a job's environment describes.
    pub fn from_env() -> Result<Self> {
        let optional = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let required = |name| optional(name).with_context(|| format!("{name} is not set"));
        let ca = optional("QUORATE_JOBS_CA")
            .map(std::fs::read)
            .transpose()
            .context("cannot read QUORATE_JOBS_CA")?;
        let config = Config {
            urls: required("QUORATE_JOBS_URL")?
                .split(',')
                .map(str::to_owned)
                .collect(),
            ca,
            server_name: optional("QUORATE_JOBS_SERVER_NAME"),
        };
        Self::new(config)?.with_token(&required("QUORATE_TOKEN")?)
    }

    /// A clone that acts for the attempt with this token.
    pub fn with_token(&self, token: &str) -> Result<Self> {
        let mut authorization = HeaderValue::try_from(format!("Bearer {token}"))?;
        authorization.set_sensitive(true);
        let rank = AttemptToken::parse(token).map_or(0, |token| token.rank);
        Ok(Self {
            authorization,
            rank,
            ..self.clone()
        })
    }

    pub(crate) async fn inputs(&self) -> Result<InputList> {
        let mut retry = Retry::new(true);
        loop {
            match chunks::collect(self.get("attempt/inputs", &mut retry).await?).await {
                Ok(json) => return Ok(serde_json::from_slice(&json)?),
                Err(error) => retry.pause(error.into()).await?,
            }
        }
    }

    pub(crate) async fn set_note(&self, note: &str) -> Result<()> {
        self.put(
            "attempt/note",
            note.len() as u64,
            &|| chunks::once(note.to_owned()),
            false,
        )
        .await
    }

    /// Reads the source once for its digest and again to send it, so it needs no temporary file.
    pub(crate) async fn upload(
        &self,
        kind: FileKind,
        source: Source<'_>,
        is_required: bool,
    ) -> Result<()> {
        let blob = chunks::digest(source()).await?;
        self.put(
            &format!("files/{}?as={kind}", blob.sha256),
            blob.size,
            source,
            is_required,
        )
        .await
    }

    /// Sends a blob to `to` until that is closed. A broken download resumes at its offset.
    pub(crate) async fn download(
        &self,
        blob: &Blob,
        job: Option<u64>,
        to: mpsc::Sender<Bytes>,
    ) -> Result<()> {
        let job = job.map(|id| format!("&job={id}")).unwrap_or_default();
        let (mut hasher, mut offset, mut retry) = (Hasher::new(io::sink()), 0, Retry::new(true));
        while offset < blob.size {
            let mut body = self
                .get(
                    &format!("files/{}?offset={offset}{job}", blob.sha256),
                    &mut retry,
                )
                .await?;
            let cause = loop {
                let chunk = match body.try_next().await {
                    Ok(Some(chunk)) => chunk,
                    Ok(None) => break "the response ended".to_owned(),
                    Err(error) => break error.to_string(),
                };
                if !chunk.is_empty() {
                    retry = Retry::new(true);
                }
                offset += chunk.len() as u64;
                hasher.write_all(&chunk)?;
                if to.send(chunk).await.is_err() {
                    return Ok(());
                }
            };
            if offset < blob.size {
                self.current.fetch_add(1, Ordering::Relaxed);
                retry
                    .pause(anyhow!(
                        "the download broke off after {offset} bytes: {cause}"
                    ))
                    .await?;
            }
        }
        if hasher.finish() != *blob {
            return Err(anyhow!("the content does not match its SHA-256").context(Unavailable));
        }
        Ok(())
    }

    async fn get(&self, path: &str, retry: &mut Retry) -> Result<Chunks> {
        self.send(Method::GET, path, 0, &|| chunks::once(""), retry)
            .await
    }

    async fn put(&self, path: &str, size: u64, body: Source<'_>, is_required: bool) -> Result<()> {
        let response = self
            .send(Method::PUT, path, size, body, &mut Retry::new(is_required))
            .await?;
        // The status has confirmed the request. Reading the rest frees the connection.
        let _ = chunks::collect(response).await;
        Ok(())
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        size: u64,
        body: Source<'_>,
        retry: &mut Retry,
    ) -> Result<Chunks> {
        let mut index = self.current.load(Ordering::Relaxed);
        let mut refusal: Option<String> = None;
        loop {
            let request = Request::builder()
                .method(&method)
                .uri(format!("/api/v1/{path}"))
                .header(header::AUTHORIZATION, &self.authorization)
                .header(header::CONTENT_LENGTH, size)
                .body(body())?;
            let response = self
                .pool
                .send(&self.addresses[index % self.addresses.len()], request)
                .await;
            let (status, error) = match response {
                Ok(response) if response.status().is_success() => {
                    self.current.store(index, Ordering::Relaxed);
                    return Ok(response.into_body());
                }
                Ok(response) => {
                    let status = response.status();
                    let json = chunks::collect(response.into_body()).await.ok();
                    let problem =
                        json.and_then(|json| serde_json::from_slice::<Problem>(&json).ok());
                    let detail = problem.map_or_else(
                        || format!("the scheduler responded with {status}"),
                        |it| it.detail,
                    );
                    (
                        Some(status.as_u16()),
                        anyhow!(refusal.insert(detail).clone()),
                    )
                }
                // The list may be longer than the group, so an earlier response says more.
                Err(error) => (None, refusal.clone().map_or(error, anyhow::Error::msg)),
            };
            index += 1;
            match status {
                // A broken store must not hold up every job that prints a line.
                Some(500) if !retry.is_required => {
                    self.current.store(index, Ordering::Relaxed);
                    return Err(error);
                }
                None | Some(408 | 429 | 500 | 502..=504) => retry.pause(error).await?,
                Some(_) => return Err(error),
            }
        }
    }
}

async fn connect(address: String, config: Arc<Config>) -> Result<Box<dyn Io>> {
    let tcp = TcpStream::connect(&address).await?;
    tcp.set_nodelay(true)?;
    let Some(ca) = &config.ca else {
        return Ok(Box::new(tcp));
    };
    let mut tls = quorate_certificates::anonymous_client(ca)?;
    tls.alpn_protocols = vec![b"h2".to_vec()];
    let (host, _) = address
        .rsplit_once(':')
        .context("the address has no port")?;
    let name = config
        .server_name
        .as_deref()
        .unwrap_or(host.trim_matches(['[', ']']))
        .to_owned();
    Ok(Box::new(
        TlsConnector::from(Arc::new(tls))
            .connect(name.try_into()?, tcp)
            .await?,
    ))
}

/// Exponential backoff with a deadline.
struct Retry {
    is_required: bool,
    last_failure: Option<Instant>,
    elapsed: Duration,
}

impl Retry {
    fn new(is_required: bool) -> Self {
        Self {
            is_required,
            last_failure: None,
            elapsed: Duration::ZERO,
        }
    }

    /// Waits before the next try, or returns the error after the deadline.
    async fn pause(&mut self, error: anyhow::Error) -> Result<()> {
        if let Some(last) = self.last_failure.replace(Instant::now()) {
            self.elapsed += last.elapsed().min(MAX_COUNTED_TRY);
        }
        let timeout = if self.is_required {
            RETRY_TIMEOUT
        } else {
            BEST_EFFORT_RETRY_TIMEOUT
        };
        if self.elapsed > timeout {
            return Err(error.context(Unavailable));
        }
        tokio::time::sleep((self.elapsed / 4).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY)).await;
        Ok(())
    }
}

//! An HTTP/2 client that tries the members in turn, and repeats a request only where that is safe.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use http::{Request, Response, Uri};
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use quorate_wire::Problem;
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use super::file_body::FileBody;
use super::message::text;
use crate::dialer::{Dialer, Stream, has_io_error};
use crate::retry::RetryTimer;

/// Also the interval and the timeout of pings, which detect a paused member.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// On a slow link, a ping waits behind the data of an upload.
const UPLOAD_PING_TIMEOUT: Duration = Duration::from_secs(60);
/// Counted from the first failure.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// Replaces `CONNECT_TIMEOUT` with a dialer, whose connections cross several proxies.
const DIALER_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Replaces `RETRY_TIMEOUT` with a dialer. It covers the restart of a pod or of a proxy.
const DIALER_RETRY_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause before the next member is tried.
pub const RETRY_DELAY: Duration = Duration::from_millis(100);

type RequestBody = Either<Full<Bytes>, FileBody>;
/// A connection. A response holds a reference while its body is read.
type Sender = Arc<SendRequest<RequestBody>>;

/// An error response.
#[derive(Debug)]
pub struct Refusal(pub Problem);

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0
            .field
            .iter()
            .try_for_each(|field| write!(f, "{field}: "))?;
        // A position would refer to the JSON that this command has built.
        f.write_str(
            self.0
                .detail
                .split(" at line 1 column ")
                .next()
                .unwrap_or_default(),
        )
    }
}

impl std::error::Error for Refusal {}

/// The HTTP status of an error, if a member sent it.
pub fn status_of(error: &anyhow::Error) -> Option<u16> {
    error
        .downcast_ref::<Refusal>()
        .map(|refusal| refusal.0.status)
}

/// The members of one resource.
#[derive(Default)]
pub struct Endpoints {
    /// Base URLs.
    pub urls: Vec<Uri>,
    /// The `Authorization` header of every request.
    pub authorization: Option<http::HeaderValue>,
    /// Receives a warning when a request has been retried for several seconds.
    pub warn: Option<fn(&str)>,
    dialer: Option<Arc<dyn Dialer>>,
    /// The last reusable connection. Dialing is too slow to repeat for each poll.
    cached: Mutex<Option<(Uri, Sender)>>,
    current: AtomicUsize,
    authority: Option<Vec<u8>>,
    server_name: Option<String>,
}

impl Endpoints {
    /// The members at these base URLs.
    pub fn at(urls: &[String]) -> Result<Self> {
        ensure!(!urls.is_empty(), "no member serves clients yet");
        let urls = urls
            .iter()
            .map(|url| url.parse().with_context(|| format!("{url} is not a URL")));
        Ok(Self {
            urls: urls.collect::<Result<_>>()?,
            ..Self::default()
        })
    }

    /// Uses TLS with these CAs in PEM, and verifies this server name or else the URL's host.
    pub fn with_trust_anchor(
        mut self,
        authority: Vec<u8>,
        server_name: impl Into<Option<String>>,
    ) -> Self {
        self.authority = Some(authority);
        self.server_name = server_name.into();
        self
    }

    /// Connects through this dialer instead of TCP.
    pub fn with_dialer(mut self, dialer: Arc<dyn Dialer>) -> Self {
        self.dialer = Some(dialer);
        self
    }

    /// Applies `--ca` and `--server-name`.
    pub fn trusting(
        mut self,
        authority: Option<&Path>,
        server_name: Option<String>,
    ) -> Result<Self> {
        if let Some(file) = authority {
            self.authority = Some(
                std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?,
            );
        }
        self.server_name = server_name.or(self.server_name);
        let scheme = if self.authority.is_some() {
            "https"
        } else {
            "http"
        };
        ensure!(
            self.urls.iter().all(|url| url.scheme_str() == Some(scheme)),
            "URLs must begin with http://, or with https:// together with --ca"
        );
        Ok(self)
    }

    /// The cached connection if it is idle, or else a new one.
    async fn reuse_or_connect(&self, url: &Uri, ping_timeout: Duration) -> Result<Sender> {
        if let Some((cached_url, sender)) = &*self.cached.lock().await
            && cached_url == url
            && Arc::strong_count(sender) == 1
            && !sender.is_closed()
        {
            return Ok(Arc::clone(sender));
        }
        let sender = self.connect(url, ping_timeout).await?;
        *self.cached.lock().await = Some((url.clone(), Arc::clone(&sender)));
        Ok(sender)
    }

    async fn connect(&self, url: &Uri, ping_timeout: Duration) -> Result<Sender> {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = url
            .port_u16()
            .unwrap_or(if self.authority.is_some() { 443 } else { 80 });
        let stream: Box<dyn Stream> = match &self.dialer {
            Some(dialer) => dialer.dial(host, port).await?,
            None => {
                let tcp = TcpStream::connect((host, port)).await?;
                tcp.set_nodelay(true)?;
                Box::new(tcp)
            }
        };
        let Some(authority) = &self.authority else {
            return handshake(stream, ping_timeout).await;
        };
        let mut config = quorate_certificates::anonymous_client(authority)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        let name = self.server_name.as_deref().unwrap_or(host).to_owned();
        handshake(
            TlsConnector::from(Arc::new(config))
                .connect(name.try_into()?, stream)
                .await?,
            ping_timeout,
        )
        .await
    }

    /// Sends a request whose URI is a path, and returns the successful response before its body is
    /// read. `if_unknown` replaces the last error if an attempt may have taken effect.
    pub async fn send(
        &self,
        request: Request<Bytes>,
        is_repeatable: bool,
        if_unknown: Option<String>,
    ) -> Result<Response<Incoming>> {
        self.send_with_retries(request, None, is_repeatable, if_unknown)
            .await
    }

    /// Like [`Self::send`], for a repeatable request whose body is streamed from a file.
    pub async fn send_file(
        &self,
        mut request: Request<()>,
        file: &Path,
    ) -> Result<Response<Incoming>> {
        let length = tokio::fs::metadata(file).await?.len();
        request
            .headers_mut()
            .insert("content-length", length.into());
        self.send_with_retries(request.map(|()| Bytes::new()), Some(file), true, None)
            .await
    }

    async fn send_with_retries(
        &self,
        request: Request<Bytes>,
        file: Option<&Path>,
        is_repeatable: bool,
        if_unknown: Option<String>,
    ) -> Result<Response<Incoming>> {
        let (connect_timeout, retry_timeout) = match self.dialer {
            Some(_) => (DIALER_CONNECT_TIMEOUT, DIALER_RETRY_TIMEOUT),
            None => (CONNECT_TIMEOUT, RETRY_TIMEOUT),
        };
        let ping_timeout = file.map_or(connect_timeout, |_| UPLOAD_PING_TIMEOUT);
        // A cached connection may be dead, which would leave the outcome of a request unknown.
        let may_reuse = self.dialer.is_some() && is_repeatable && file.is_none();
        let (mut timer, mut is_unknown) = (RetryTimer::new(retry_timeout, self.warn), false);
        loop {
            let url = &self.urls[self.current.load(Ordering::Relaxed) % self.urls.len()];
            let mut attempt = request.clone().map(|body| Either::Left(Full::new(body)));
            if let Some(file) = file {
                *attempt.body_mut() = Either::Right(FileBody(tokio::fs::File::open(file).await?));
            }
            if let Some(value) = &self.authorization {
                attempt.headers_mut().insert("authorization", value.clone());
            }
            *attempt.uri_mut() =
                format!("{}{}", url.to_string().trim_end_matches('/'), request.uri()).parse()?;
            let connecting = async {
                if may_reuse {
                    self.reuse_or_connect(url, ping_timeout).await
                } else {
                    self.connect(url, ping_timeout).await
                }
            };
            let error = match timeout(connect_timeout, connecting)
                .await
                .map_err(Into::into)
                .flatten()
            {
                Err(error)
                    if self.dialer.is_some()
                        && has_io_error(&error, ErrorKind::PermissionDenied) =>
                {
                    return Err(error);
                }
                Err(error) => error.context(format!("cannot connect to {url}")),
                Ok(sender) => match exchange(sender, attempt).await {
                    Err(error) if status_of(&error) == Some(503) => error,
                    // A port-forward reports a closed port only after it has opened.
                    Err(error) if has_io_error(&error, ErrorKind::ConnectionRefused) => {
                        error.context(format!("cannot connect to {url}"))
                    }
                    Err(error)
                        if is_repeatable && matches!(status_of(&error), None | Some(504)) =>
                    {
                        is_unknown = true;
                        error
                    }
                    Err(error) if error.is::<hyper::Error>() => {
                        return Err(error.context("there was no response, so the request may or may not have taken effect"));
                    }
                    result => return result,
                },
            };
            if !timer.allows_retry(&error) {
                return Err(if_unknown
                    .filter(|_| is_unknown)
                    .map_or(error, anyhow::Error::msg));
            }
            self.use_next().await;
        }
    }

    /// Moves on to the next member, after a pause.
    pub async fn use_next(&self) {
        self.current.fetch_add(1, Ordering::Relaxed);
        sleep(RETRY_DELAY).await;
    }
}

async fn handshake(stream: impl Stream + 'static, ping_timeout: Duration) -> Result<Sender> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(CONNECT_TIMEOUT)
        .keep_alive_timeout(ping_timeout)
        .keep_alive_while_idle(true);
    let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(Arc::new(sender))
}

async fn exchange(sender: Sender, request: Request<RequestBody>) -> Result<Response<Incoming>> {
    let mut response = SendRequest::clone(&sender).send_request(request).await?;
    let status = response.status();
    if status.is_success() {
        // Pings stop with the last sender.
        response.extensions_mut().insert(sender);
        return Ok(response);
    }
    Err(serde_json::from_str(&text(response).await?).map_or_else(
        |_| anyhow!("the server responded with {status}"),
        |problem| Refusal(problem).into(),
    ))
}

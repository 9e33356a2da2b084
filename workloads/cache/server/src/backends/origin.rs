//! The HTTP client of one origin, with its circuit breaker. It follows no redirects.

use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request};
use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts};
use quorate_breaker::{BreakerPolicy, CircuitBreaker};
use quorate_cache_core::Origin;
use quorate_outbound::{HttpClient, Trust, client_config};
use quorate_server_base::metrics::{Registry, register};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::origin_url;

/// Keys are hashed onto this many locks.
const WRITE_LOCKS: usize = 1024;
/// Shorter than the keep-alive time of common servers, so that no request meets a connection that is being closed.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1500);
/// The breaker opens after five failures in a row, and then admits one probe every two seconds.
const BREAKER: BreakerPolicy = BreakerPolicy {
    failure_percent: 100,
    min_requests: 5,
    window: Duration::ZERO,
    open_for: Duration::from_secs(2),
    probes: 1,
};

/// Why a request to an origin has no result.
#[derive(Debug)]
pub enum OriginError {
    /// It had no effect. The text is a Redis error.
    Refused(String),
    /// The origin is unhealthy, and may have applied it.
    Failed(String),
}

impl OriginError {
    /// The Redis error.
    pub fn into_reply(self) -> String {
        match self {
            Self::Refused(reply) => reply,
            Self::Failed(cause) => format!("ORIGINDOWN The origin failed: {cause}"),
        }
    }
}

/// A value, or `None` if the origin has none.
type Response = Result<Option<Vec<u8>>, OriginError>;

/// The connection pool and health of an origin.
pub struct OriginClient {
    origin: Origin,
    http: HttpClient,
    max_value_bytes: usize,
    connections: Semaphore,
    breaker: Mutex<CircuitBreaker>,
    started: Instant,
    write_locks: Vec<tokio::sync::Mutex<()>>,
    hasher: RandomState,
    /// Labelled with the prefix.
    pub metrics: OriginMetrics,
}

/// The metrics of one origin.
pub struct OriginMetrics {
    requests: IntCounterVec,
    breaker_open: IntGauge,
    /// Counts the reads that got a stale value.
    pub stale_reads: IntCounter,
}

impl OriginMetrics {
    /// Creates and registers the metrics.
    pub fn new(registry: &Registry, prefix: &str) -> prometheus::Result<Self> {
        Ok(Self {
            requests: register(
                registry,
                IntCounterVec::new(
                    Opts::new(
                        "quorate_cache_origin_requests_total",
                        "Requests sent to an origin",
                    )
                    .const_label("prefix", prefix),
                    &["result"],
                ),
            )?,
            breaker_open: register(
                registry,
                IntGauge::with_opts(
                    Opts::new(
                        "quorate_cache_origin_breaker_open",
                        "1 while an origin's circuit breaker is open",
                    )
                    .const_label("prefix", prefix),
                ),
            )?,
            stale_reads: register(
                registry,
                IntCounter::with_opts(
                    Opts::new(
                        "quorate_cache_origin_stale_reads_total",
                        "Reads that got a stale value because the origin failed",
                    )
                    .const_label("prefix", prefix),
                ),
            )?,
        })
    }
}

impl OriginClient {
    /// The most requests in flight. Further ones wait.
    pub const MAX_CONNECTIONS: usize = 64;

    /// Checks the origin's settings, and registers its metrics.
    pub fn new(
        origin: &Origin,
        max_value_bytes: usize,
        registry: &Registry,
    ) -> anyhow::Result<Arc<Self>> {
        let prefix = &origin.prefix;
        ensure!(
            origin_url::is_base(&origin.url),
            "origins: the url for `{prefix}` must be http or https, end in a slash, and have no credentials or query"
        );
        ensure!(
            origin.ttl_seconds > 0 && (1..=10_000).contains(&origin.timeout_ms),
            "origins: `{prefix}` needs ttlSeconds of at least 1, and timeoutMs of 1 to 10000"
        );
        let tls = client_config(Trust::System.for_url(&origin.url)).context("origins")?;
        Ok(Arc::new(Self {
            origin: origin.clone(),
            http: HttpClient::with_idle_timeout(tls, IDLE_TIMEOUT)?,
            max_value_bytes,
            connections: Semaphore::new(Self::MAX_CONNECTIONS),
            breaker: Mutex::new(CircuitBreaker::new(BREAKER)),
            started: Instant::now(),
            write_locks: (0..WRITE_LOCKS).map(|_| Default::default()).collect(),
            hasher: RandomState::new(),
            metrics: OriginMetrics::new(registry, prefix)?,
        }))
    }

    /// The lock that orders the writes of a key.
    pub fn write_lock(&self, key: &[u8]) -> &tokio::sync::Mutex<()> {
        &self.write_locks[self.hasher.hash_one(key) as usize % WRITE_LOCKS]
    }

    /// Gets a key's value. `reserve` is asked before each part of it is buffered.
    pub async fn get(
        &self,
        key: &[u8],
        reserve: impl FnMut(usize) -> Result<(), String>,
    ) -> Response {
        self.send(Method::GET, key, &[], reserve).await
    }

    /// Puts a value, or with `None` deletes the key.
    pub async fn write(&self, key: &[u8], value: Option<&[u8]>) -> Result<(), OriginError> {
        let method = if value.is_some() {
            Method::PUT
        } else {
            Method::DELETE
        };
        self.send(method, key, value.unwrap_or_default(), |_| Ok(()))
            .await
            .map(drop)
    }

    fn breaker(&self) -> MutexGuard<'_, CircuitBreaker> {
        self.breaker.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send(
        &self,
        method: Method,
        key: &[u8],
        body: &[u8],
        reserve: impl FnMut(usize) -> Result<(), String>,
    ) -> Response {
        let refused = |reply: &str| OriginError::Refused(reply.into());
        let uri = origin_url::join(&self.origin.url, &key[self.origin.prefix.len()..]);
        let uri = uri.ok_or_else(|| {
            refused(
                "ERR after its origin's prefix, the key is empty, too long, or has a dot segment",
            )
        })?;
        let limit = Duration::from_millis(self.origin.timeout_ms.into());
        let _connection = timeout(limit, self.connections.acquire())
            .await
            .map_err(|_| refused("ORIGINDOWN All connections to the origin are busy"))?;
        if !self.breaker().admit(self.started.elapsed()) {
            return Err(refused("ORIGINDOWN The origin's circuit breaker is open"));
        }
        let mut request = Request::builder().method(&method).uri(uri);
        if method == Method::PUT {
            request = request.header(CONTENT_TYPE, "application/octet-stream");
        }
        let request = request.body(Bytes::copy_from_slice(body)).map_err(failed)?;
        let response = timeout(limit, self.exchange(request, reserve))
            .await
            .unwrap_or_else(|_| Err(failed("no response within timeoutMs")));
        let result = match &response {
            Ok(_) => "ok",
            Err(OriginError::Refused(_)) => "refused",
            Err(OriginError::Failed(_)) => "failed",
        };
        self.metrics.requests.with_label_values(&[result]).inc();
        let mut breaker = self.breaker();
        let was_open = breaker.is_open();
        let has_failed = result == "failed";
        breaker.record(
            (!has_failed).into(),
            has_failed.into(),
            self.started.elapsed(),
        );
        if breaker.is_open() != was_open {
            self.metrics.breaker_open.set((!was_open).into());
            tracing::warn!(
                prefix = self.origin.prefix,
                open = !was_open,
                "an origin's circuit breaker has switched"
            );
        }
        response
    }

    async fn exchange(
        &self,
        request: Request<Bytes>,
        mut reserve: impl FnMut(usize) -> Result<(), String>,
    ) -> Response {
        let method = request.method().clone();
        let mut response = self.http.send(request).await.map_err(transport_failed)?;
        match response.status().as_u16() {
            200..300 if method == Method::GET => {}
            200..300 => return Ok(None),
            404 | 410 if method != Method::PUT => return Ok(None),
            408 | 429 | 500.. => return Err(failed(response.status())),
            _ => {
                return Err(OriginError::Refused(format!(
                    "ERR the origin answered {}",
                    response.status()
                )));
            }
        }
        let mut value = Vec::new();
        while let Some(part) = response.chunk().await.map_err(transport_failed)? {
            if value.len() + part.len() > self.max_value_bytes {
                return Err(OriginError::Refused(
                    "ERR the origin's value exceeds limits.maxValueBytes".into(),
                ));
            }
            reserve(part.len()).map_err(OriginError::Refused)?;
            value.extend_from_slice(&part);
        }
        Ok(Some(value))
    }
}

fn transport_failed(error: impl Into<anyhow::Error>) -> OriginError {
    failed(error.into().root_cause())
}

fn failed(cause: impl ToString) -> OriginError {
    OriginError::Failed(cause.to_string())
}

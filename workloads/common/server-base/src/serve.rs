//! The HTTP server: a connection limit, optional TLS, timeouts and graceful shutdown.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, Version, header};
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use hyper_util::service::TowerToHyperService;
use prometheus::{IntCounterVec, IntGaugeVec, Opts};
use quorate_h2_authority::AnyAuthority;
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::accept::{Acceptor, Incoming};
use crate::conn::{ClientAuth, Conn};
use crate::h2_stall::{StallDetector, TrackedBody};
use crate::http::admission::ConnectionUsage;
use crate::http::linger::{drain_body, linger};
use crate::http::metrics::HttpMetrics;
use crate::http::observe::RequestObserver;
use crate::http::origin_policy::OriginPolicy;
use crate::http::problem::{ApiError, ErrorFormat, reformat};
use crate::metrics::Registry;
use crate::tls::Tls;
use crate::write_timeout::WriteTimeout;

/// How long a new connection has to send its first request's headers.
pub const FIRST_HEADER_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 10 });
/// How long a connection has to send each later request's headers. This also closes idle connections, since hyper cannot
/// distinguish slow headers from none.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// The HTTP/2 keep-alive ping interval.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// A connection is closed if the client reads nothing of a response for this long.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 30 });
/// HTTP/2 header list limit, large enough for fully percent-encoded keys.
const MAX_HEAD_BYTES: u32 = 128 << 10;
/// The limit on an HTTP/1 connection's read buffer, and so on its request headers.
const MAX_BUFFER_BYTES: usize = MAX_HEAD_BYTES as usize;
/// What a client can send on an HTTP/2 stream before its request is admitted. It also bounds a stream's send buffer.
pub(crate) const STREAM_WINDOW: u32 = 64 << 10;
/// The receive window that the streams of an HTTP/2 connection share.
pub(crate) const CONNECTION_WINDOW: u32 = 1 << 20;
/// The memory that a client's connection reserves for its TLS and HTTP state.
pub const CONNECTION_BYTES: usize = 32 << 10;
/// Concurrent streams per HTTP/2 connection.
const MAX_STREAMS: u32 = 256;
/// Streams that may be reset before they are accepted; more close the connection. A proxy exceeds
/// the default of 20, which low-memory listeners keep, when many of its clients leave at once.
const MAX_PENDING_RESETS: usize = 4 * MAX_STREAMS as usize;
/// Low-memory listeners: the limit on request headers and on the read and send buffers.
const LOW_MEMORY_BUFFER_BYTES: u32 = 16 << 10;
/// Low-memory listeners: concurrent streams per HTTP/2 connection.
const LOW_MEMORY_MAX_STREAMS: u32 = 8;
/// Low-memory listeners: the connection's receive window. This is the smallest initial size in HTTP/2.
const LOW_MEMORY_WINDOW: u32 = 65_535;

/// An HTTP listener with its routes and access policy.
pub struct HttpListener {
    /// The listener's name in logs and metrics, such as `client`.
    pub name: &'static str,
    /// An open listener.
    pub listener: TcpListener,
    /// Whether clients need a certificate.
    pub client_auth: ClientAuth,
    /// The allowed hosts and origins.
    pub origin_policy: OriginPolicy,
    /// The limit on concurrent connections.
    pub max_connections: usize,
    pub routes: Router,
}

/// An HTTP server on one listener.
pub struct Server {
    /// The listener, its routes and its access policy.
    pub config: HttpListener,
    /// The certificates, if the listener uses TLS.
    pub tls: Option<Arc<Tls>>,
    /// Whether connections use small buffers, which limits request headers to 16 KiB.
    pub is_low_memory: bool,
    /// The memory for clients that each connection reserves.
    pub connection_bytes: usize,
    /// The form of errors, if it is not problem details.
    pub error_format: Option<ErrorFormat>,
    /// Counts connections.
    pub connections: ConnectionMetrics,
    /// Counts requests.
    pub requests: HttpMetrics,
}

/// Connections by listener.
#[derive(Clone, Debug)]
pub struct ConnectionMetrics {
    /// Open connections, by listener.
    pub open: IntGaugeVec,
    /// Refused connections, by listener and reason.
    pub refused: IntCounterVec,
}

impl ConnectionMetrics {
    /// Creates and registers the metrics.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let open = IntGaugeVec::new(
            Opts::new("quorate_connections", "Open connections"),
            &["listener"],
        )?;
        let refused = IntCounterVec::new(
            Opts::new(
                "quorate_connections_refused_total",
                "Connections refused: over the limit, or the TLS handshake failed",
            ),
            &["listener", "reason"],
        )?;
        registry.register(Box::new(open.clone()))?;
        registry.register(Box::new(refused.clone()))?;
        Ok(Self { open, refused })
    }
}

/// The HTTP/1 and HTTP/2 connection settings.
pub fn protocols<E>(executor: E, is_low_memory: bool) -> auto::Builder<E> {
    let mut builder = auto::Builder::new(executor);
    builder
        .http1()
        .timer(TokioTimer::new())
        .max_buf_size(MAX_BUFFER_BYTES)
        .header_read_timeout(HEADER_TIMEOUT);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .max_header_list_size(MAX_HEAD_BYTES)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_send_buf_size(STREAM_WINDOW as usize)
        .max_pending_accept_reset_streams(MAX_PENDING_RESETS)
        .max_concurrent_streams(MAX_STREAMS);
    if is_low_memory {
        builder
            .http1()
            .max_buf_size(LOW_MEMORY_BUFFER_BYTES as usize);
        builder
            .http2()
            .max_header_list_size(LOW_MEMORY_BUFFER_BYTES)
            .max_send_buf_size(LOW_MEMORY_BUFFER_BYTES as usize)
            .max_pending_accept_reset_streams(None)
            .max_concurrent_streams(LOW_MEMORY_MAX_STREAMS)
            .initial_connection_window_size(LOW_MEMORY_WINDOW);
    }
    builder
}

/// Prepares a client's connection for [`protocols`]: writes time out, and a gRPC call may have any
/// `:authority`.
pub fn transport(conn: Conn) -> TokioIo<AnyAuthority<WriteTimeout<Conn>>> {
    TokioIo::new(AnyAuthority::new(WriteTimeout::new(conn, WRITE_TIMEOUT)))
}

impl Server {
    /// Serves until `stop`, then waits for in-flight requests. Bound that wait with [`crate::shutdown::drain`]; connections
    /// still open when the future is dropped end with the runtime.
    pub async fn run(mut self, stop: CancellationToken) {
        let (routes, full) = (
            self.guarded(),
            Router::new().fallback(refuse(self.config.max_connections)),
        );
        let (name, refused) = (self.config.name, self.connections.refused.clone());
        let has_tls = self.tls.is_some();
        let acceptor = Acceptor {
            client_auth: self.config.client_auth,
            connection_bytes: self.connection_bytes,
            serves_overflow: true,
            on_over_limit: Some(Box::new(move || {
                refused.with_label_values(&[name, "limit"]).inc()
            })),
            ..Acceptor::new(
                name,
                self.config.listener,
                self.tls,
                self.config.max_connections,
            )
        };
        let graceful = GracefulShutdown::new();
        let serve = |incoming: Incoming| {
            let connection = Connection {
                listener: name,
                has_tls,
                routes: if incoming.is_over_limit {
                    &full
                } else {
                    &routes
                }
                .clone(),
                is_low_memory: self.is_low_memory,
                error_format: self.error_format,
                metrics: self.connections.clone(),
                watcher: graceful.watcher(),
            };
            connection.serve(incoming)
        };
        acceptor.run(stop.cancelled(), serve).await;
        graceful.shutdown().await;
    }

    /// Wraps the routes in the shared middleware. Rejected requests are counted too, and their bodies are drained.
    fn guarded(&mut self) -> Router {
        let guard = Arc::new(Guard {
            origin_policy: self.config.origin_policy.clone(),
            observer: RequestObserver {
                listener: self.config.name,
                metrics: self.requests.clone(),
            },
        });
        std::mem::take(&mut self.config.routes).layer(from_fn_with_state(guard, guard_request))
    }
}

/// What one connection is served with.
struct Connection {
    listener: &'static str,
    has_tls: bool,
    routes: Router,
    is_low_memory: bool,
    error_format: Option<ErrorFormat>,
    metrics: ConnectionMetrics,
    watcher: Watcher,
}

impl Connection {
    async fn serve(self, incoming: Incoming) -> io::Result<()> {
        let (name, metrics) = (self.listener, self.metrics);
        let open = metrics.open.with_label_values(&[name]);
        let conn = incoming.handshake().await;
        let conn = conn.inspect_err(|_| metrics.refused.with_label_values(&[name, "tls"]).inc())?;
        open.inc();
        let is_plaintext = self.has_tls && matches!(conn, Conn::Left(_));
        let builder = protocols(TokioExecutor::new(), self.is_low_memory);
        let (has_request, has_streams) = (AtomicBool::new(false), AtomicBool::new(false));
        let routes = TowerToHyperService::new(self.routes);
        let (held, flow) = (ConnectionUsage::default(), StallDetector::default());
        let error_format = self.error_format;
        let service = service_fn(|mut request: http::Request<hyper::body::Incoming>| {
            has_request.store(true, Ordering::Relaxed);
            request.extensions_mut().insert(held.clone());
            if is_plaintext {
                request.extensions_mut().insert(Plaintext);
            }
            let flow = (request.version() == Version::HTTP_2).then(|| flow.clone());
            has_streams.store(flow.is_some(), Ordering::Relaxed);
            let response = routes.call(request);
            async move {
                let mut response = response.await?;
                if let Some(format) = error_format {
                    reformat(&mut response, format);
                }
                if is_plaintext {
                    redirect_in_plaintext(&mut response);
                }
                let sending = flow.map(|flow| flow.begin());
                // axum sets Content-Length from the body. On a 304 it would have to be the length of the unsent
                // representation, and a 204 must have none (RFC 9110, section 8.6).
                let has_no_length = [StatusCode::NOT_MODIFIED, StatusCode::NO_CONTENT];
                if has_no_length.contains(&response.status()) {
                    response.headers_mut().remove(header::CONTENT_LENGTH);
                }
                Ok::<_, Infallible>(response.map(|body| TrackedBody::new(body, sending)))
            }
        });
        let served = builder.serve_connection(transport(conn), service);
        let served = pin!(async {
            tokio::select! {
                ended = self.watcher.watch(served) => ended,
                () = flow.stalled(WRITE_TIMEOUT) => Err(io::Error::from(ErrorKind::TimedOut).into()),
            }
        });
        let mut served = yield_to_streams(served, &has_streams);
        // hyper-util has no timeout for the bytes that distinguish HTTP/1 from HTTP/2.
        let ended = match timeout(FIRST_HEADER_TIMEOUT, &mut served).await {
            Ok(ended) => ended,
            Err(_) if has_request.load(Ordering::Relaxed) => served.await,
            Err(late) => Err(late.into()),
        };
        open.dec();
        ended.map_err(io::Error::other)
    }
}

/// The extension of a request that came without TLS, although the listener has certificates.
#[derive(Clone, Copy, Debug)]
pub struct Plaintext;

/// A client that still speaks plaintext has no CA with which to follow a redirect to another member.
fn redirect_in_plaintext(response: &mut Response) {
    if let Some(location) = response.headers_mut().get_mut(header::LOCATION)
        && let Some(rest) = location.as_bytes().strip_prefix(b"https://")
        && let Ok(plain) = HeaderValue::from_bytes(&[b"http://".as_slice(), rest].concat())
    {
        *location = plain;
    }
}

/// Makes an HTTP/2 connection yield before each poll, to batch writes. Each stream is a task, and tokio runs a woken task
/// right after its waker (the LIFO slot), so every response would otherwise get its own write.
fn yield_to_streams<F: Future>(
    mut connection: Pin<&mut F>,
    has_streams: &AtomicBool,
) -> impl Future<Output = F::Output> + Unpin {
    let mut should_yield = false;
    poll_fn(move |cx| {
        should_yield = !should_yield && has_streams.load(Ordering::Relaxed);
        if should_yield {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        connection.as_mut().poll(cx)
    })
}

/// The state of the shared middleware.
struct Guard {
    origin_policy: OriginPolicy,
    observer: RequestObserver,
}

/// The shared middleware. It is one function because each axum layer clones the layers below it for every request.
async fn guard_request(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let Guard {
        origin_policy: callers,
        observer: observed,
    } = &*guard;
    let response = |request: Request| async move {
        let refusal = callers.rejection(&request);
        match refusal {
            None => linger(request, next).await,
            Some(refusal) => {
                drain_body(request).await;
                refusal
            }
        }
    };
    let is_get = request.method() == http::Method::GET;
    let mut response = observed.observe(request, response).await;
    // nginx would hold back a watch or a followed log until its buffer is full.
    if is_get
        && http_body::Body::size_hint(response.body())
            .exact()
            .is_none()
    {
        let no = http::HeaderValue::from_static("no");
        response.headers_mut().insert("x-accel-buffering", no);
    }
    response
}

/// Responds to every request with 503 `too-many-connections`.
fn refuse(limit: usize) -> axum::routing::MethodRouter {
    axum::routing::any(move || async move {
        let detail = format!(
            "This member already has {limit} connections, or as many as fit its memory. Close some, use another member, or raise max-connections (and its limit of open files) or the memory request."
        );
        let refusal = ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "too-many-connections",
            "Too many connections",
            detail,
        );
        let close = [(header::CONNECTION, HeaderValue::from_static("close"))];
        (close, refusal.retry_after(Duration::from_secs(1))).into_response()
    })
}

#[cfg(test)]
mod tests;

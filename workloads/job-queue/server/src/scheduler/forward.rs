//! Sends each API request to the leader, and retries it during an election where that is safe.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Extension;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http::{Method, StatusCode, header};
use quorate_job_queue_core::error::Error;
use quorate_member_runtime::peer::PeerConfig;
use quorate_multi_raft::GroupAccess;
use quorate_multi_raft_core::Refused;
use quorate_server_base::http::admission::{Admission, ConnectionUsage};
use quorate_server_base::http::body;
use quorate_server_base::http::problem::ApiError;
use quorate_server_base::trace::{self, Span, SpanKind};
use tokio::sync::{Mutex, Semaphore};

use super::handle::Handle;
use super::problems::problem;
use super::query::{BODY_LIMIT_NAME, BODY_TIMEOUT, IDEMPOTENCY_KEY, MAX_BODY_BYTES, is_stream};
use crate::transport::{Sender, handshake};

/// Longer than an election and a takeover.
const RETRY_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_DELAY: Duration = Duration::from_millis(50);
const MAX_PENDING_REQUESTS: usize = 2048;

pub(super) struct Forwarder {
    handle: Arc<Handle>,
    name: String,
    peers: PeerConfig,
    admission: Admission,
    /// The shared connection, with its address.
    connection: Mutex<Option<(String, Sender)>>,
}

impl Forwarder {
    pub fn new(handle: Arc<Handle>, name: String, peers: PeerConfig) -> Arc<Self> {
        Arc::new(Self {
            handle,
            name,
            peers,
            admission: Admission::new(MAX_PENDING_REQUESTS, Semaphore::MAX_PERMITS),
            connection: Mutex::default(),
        })
    }

    async fn try_once(&self, request: Request, next: Next) -> Result<Response, Error> {
        let leader = self
            .handle
            .group
            .leader(&Refused::NoLeader { hint: None })
            .ok_or(Error::NotLeader)?;
        let response = match leader.name == self.name {
            true => next.run(request).await,
            false => {
                let address = format!("{}{}:{}", leader.name, self.peers.domain, self.peers.port);
                let span = Span::child("job_queue.forward", SpanKind::Client);
                span.scope(self.send(&address, request)).await?
            }
        };
        match response.status() {
            StatusCode::SERVICE_UNAVAILABLE => Err(Error::NotLeader),
            StatusCode::GATEWAY_TIMEOUT => Err(Error::OutcomeUnknown),
            _ => Ok(response),
        }
    }

    async fn send(&self, address: &str, request: Request) -> Result<Response, Error> {
        let path = request
            .uri()
            .path_and_query()
            .map_or("/", |path| path.as_str());
        let mut forwarded = Request::builder()
            .method(request.method())
            .uri(format!("http://{address}{path}"));
        for name in [header::AUTHORIZATION, header::CONTENT_TYPE, IDEMPOTENCY_KEY] {
            if let Some(value) = request.headers().get(&name) {
                forwarded = forwarded.header(name, value);
            }
        }
        // A slow reader of a stream would use up the flow control window of a shared connection.
        let is_stream = is_stream(request.uri());
        let mut sender = if is_stream {
            self.connect(address).await?
        } else {
            self.shared(address).await?
        };
        let mut forwarded = forwarded
            .body(request.into_body())
            .map_err(|_| Error::NotLeader)?;
        trace::inject(forwarded.headers_mut());
        let (mut parts, body) = sender
            .send_request(forwarded)
            .await
            .map_err(|_| Error::OutcomeUnknown)?
            .into_parts();
        parts.version = http::Version::default();
        let body = match is_stream {
            true => Body::from_stream(futures::StreamExt::take_until(
                Body::new(body).into_data_stream(),
                self.handle.stop.clone().cancelled_owned(),
            )),
            false => axum::body::to_bytes(Body::new(body), usize::MAX)
                .await
                .map_err(|_| Error::OutcomeUnknown)?
                .into(),
        };
        Ok(Response::from_parts(parts, body))
    }

    async fn shared(&self, address: &str) -> Result<Sender, Error> {
        let mut connection =
            tokio::time::timeout(self.peers.dialler.timeout, self.connection.lock())
                .await
                .map_err(|_| Error::NotLeader)?;
        match &*connection {
            Some((to, sender)) if to == address && !sender.is_closed() => Ok(sender.clone()),
            _ => Ok(connection
                .insert((address.into(), self.connect(address).await?))
                .1
                .clone()),
        }
    }

    async fn connect(&self, address: &str) -> Result<Sender, Error> {
        let conn = self
            .peers
            .dialler
            .dial(address)
            .await
            .inspect_err(|error| tracing::debug!(%error, "cannot reach the leader"));
        handshake(conn.map_err(|_| Error::NotLeader)?)
            .await
            .map_err(|_| Error::NotLeader)
    }
}

/// The middleware of the client listener.
pub(super) async fn to_leader(
    State(forwarder): State<Arc<Forwarder>>,
    Extension(usage): Extension<ConnectionUsage>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let (parts, content) = request.into_parts();
    let limit = if hyper::body::Body::is_end_stream(&content) {
        0
    } else {
        MAX_BODY_BYTES
    };
    let mut admitted = forwarder
        .admission
        .admit(&usage, &parts.headers, limit, "body", BODY_LIMIT_NAME)
        .await?;
    let content = body::read(content, BODY_TIMEOUT, MAX_BODY_BYTES, BODY_LIMIT_NAME).await?;
    admitted.shrink(content.len());
    let (started, mut failure) = (Instant::now(), Error::NotLeader);
    while started.elapsed() < RETRY_TIMEOUT {
        match forwarder
            .try_once(
                Request::from_parts(parts.clone(), content.clone().into()),
                next.clone(),
            )
            .await
        {
            Ok(response) => return Ok(response),
            Err(Error::OutcomeUnknown) if parts.method != Method::GET => {
                failure = Error::OutcomeUnknown
            }
            Err(_) => {}
        }
        if forwarder.handle.stop.is_cancelled()
            || failure == Error::OutcomeUnknown && !parts.headers.contains_key(IDEMPOTENCY_KEY)
        {
            break;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    Err(problem(failure))
}

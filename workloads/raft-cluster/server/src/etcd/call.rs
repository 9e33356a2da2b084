//! One call from either transport: its authentication and its requests to the Raft group.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::stream::BoxStream;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use quorate_etcd_proto::{Empty, EtcdError, ResponseHeader};
use quorate_multi_raft::GroupAccess;
use quorate_multi_raft_core::{Outcome, Refused, Reply, Request};
use quorate_raft_cluster_core::{Op, OpResponse, Output};
use quorate_server_base::http::admission::Admitted;
use quorate_server_base::trace::TraceContext;
use tonic::Code;

use super::error::{Error, Result};
use super::server::{Availability, Server};
use crate::access::{Identity, Rights, mark_if};

/// The delay before a request that found no leader is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(25);

pub type Chunks = BoxStream<'static, Result<Bytes>>;

/// A client's messages, without their gRPC prefix.
pub enum Input {
    Message(Bytes, Admitted),
    Stream(Chunks),
}

/// The response to a call. Messages have their gRPC prefix.
pub enum Response {
    Message(Bytes),
    /// One `RangeResponse` in parts: its beginning, and then encoded entries of `kvs`.
    Range(Bytes, Chunks),
    /// Each chunk holds whole messages.
    Stream(Chunks),
}

/// The Common Name of a connection's client certificate.
#[derive(Clone)]
pub struct CommonName(pub Option<Arc<str>>);

#[derive(Clone)]
pub struct Call {
    pub server: Arc<Server>,
    identity: Result<Identity, EtcdError>,
    /// Whether the member knew any user when it authenticated the client.
    knew_users: bool,
    pub(super) token: Option<HeaderValue>,
    pub(super) trace: Option<TraceContext>,
    /// Whether the client prefers an error to waiting on a member without a leader.
    requires_leader: bool,
}

impl Call {
    pub fn new(server: Arc<Server>, headers: &HeaderMap, name: CommonName) -> Self {
        let mut call = Self {
            knew_users: server.access.has_users(),
            server,
            identity: Ok(name.0.map_or(Identity::Anonymous, Identity::Certificate)),
            token: None,
            trace: TraceContext::from_headers(headers),
            requires_leader: false,
        };
        for (name, value) in headers {
            if (name == AUTHORIZATION || name.as_str() == "token") && !value.is_empty() {
                call.token = Some(value.clone());
            }
            call.requires_leader |=
                matches!(name.as_str(), "hasleader" | "grpc-metadata-hasleader") && value == "true";
        }
        call
    }

    /// Initializes the store on its first use, and authenticates the client.
    pub(super) async fn prepare(&mut self, needs_root: bool) -> Result<()> {
        let server = self.server.clone();
        if !server.is_initialized.load(Relaxed) {
            // After a crash the state is older than what this member has served. Without a quorum it
            // serves that state anyway, so that the cluster can be inspected.
            let timeout = Duration::from_millis(server.settings.election_timeout_ms);
            if !matches!(
                tokio::time::timeout(timeout, self.read_index()).await,
                Ok(Ok(()))
            ) {
                let why = "no quorum answered; serializable reads may go back in time";
                server.replica.errors.report("catch_up", why);
            }
            if !server.snapshot()?.header.is_initialized() {
                self.propose(Op::Initialize(Empty {})).await?;
            }
            server.is_initialized.store(true, Relaxed);
        }
        if let Some(token) = self.token.take() {
            let token = token
                .as_bytes()
                .strip_prefix(b"Bearer ")
                .unwrap_or(token.as_bytes());
            let mut holder = server.access.holder(token);
            // Another member may have issued the token for a password that is not applied here yet.
            if holder.is_none() {
                self.read_index().await?;
                holder = server.access.holder(token);
            }
            self.identity = holder.ok_or(EtcdError::InvalidAuthToken);
        }
        self.knew_users = server.access.has_users();
        if needs_root {
            self.current_rights().await?.check_root()?;
        }
        Ok(())
    }

    /// Completes when a stream or a waiting call should move to another member.
    pub(super) fn interrupted(&self) -> impl Future<Output = Error> + use<> {
        let (mut changes, requires_leader) =
            (self.server.availability.subscribe(), self.requires_leader);
        async move {
            let ends = |it: &Availability| {
                *it == Availability::Stopped || (requires_leader && *it == Availability::NoLeader)
            };
            match changes.wait_for(ends).await.as_deref() {
                Ok(Availability::NoLeader) => EtcdError::NoLeader.into(),
                _ => EtcdError::Stopped.into(),
            }
        }
    }

    /// The client's rights according to this member's state.
    pub fn rights(&self) -> Result<Rights, EtcdError> {
        match &self.identity {
            Ok(identity) => self.server.access.rights(identity),
            Err(error) if self.server.access.is_required() => Err(*error),
            Err(_) => Ok(Rights::All),
        }
    }

    /// The rights of a stream or a waiting call that [`Self::rights`] has admitted.
    pub fn continued_rights(&self) -> Result<Rights, EtcdError> {
        match &self.identity {
            Ok(identity) => self.server.access.continued_rights(identity),
            Err(_) => self.rights(),
        }
    }

    /// The rights for a write.
    pub async fn current_rights(&self) -> Result<Rights> {
        if !matches!(self.identity, Ok(Identity::Admin)) && self.knew_users {
            self.read_index().await?;
        }
        Ok(self.rights()?)
    }

    /// The rights for a read, once this member's state is recent enough for it.
    pub async fn begin_read(&self, is_serializable: bool) -> Result<Rights> {
        if !is_serializable {
            self.read_index().await?;
        }
        Ok(self.rights()?)
    }

    /// Waits until this member has every write that was acknowledged before the call.
    pub async fn read_index(&self) -> Result<()> {
        let started = Instant::now();
        loop {
            match self.server.group.request(Request::Read).await {
                Reply::Ready => return Ok(()),
                reply => self.await_retry(reply, started).await?,
            }
        }
    }

    /// Commits an authorized operation, and waits until this member has applied it.
    pub async fn propose(&self, op: Op) -> Result<(Option<ResponseHeader>, Output)> {
        let (request, started) = (mark_if(self.knew_users, op.into()), Instant::now());
        let mut proposal = self.server.metrics.start_proposal();
        loop {
            match self.server.group.request(request.clone()).await {
                Reply::Outcome {
                    outcome: Outcome::Response(bytes),
                    ..
                } => {
                    proposal.commit();
                    let response = OpResponse::from_bytes(bytes)
                        .map_err(|error| Error::other(Code::Internal, error))?;
                    return Ok((
                        self.server.header(response.revision),
                        response.into_result()?,
                    ));
                }
                // Only a refused write is known to have no effect.
                reply @ Reply::Refused(_) => self.await_retry(reply, started).await?,
                reply => return Err(reply.into()),
            }
        }
    }

    /// Waits before a request is repeated, or fails with its reply. etcd's clients do not repeat
    /// writes, and expect a call to wait through an election.
    pub async fn await_retry(&self, reply: Reply, started: Instant) -> Result<()> {
        let is_transient = matches!(
            reply,
            Reply::Unknown
                | Reply::Refused(
                    Refused::NoLeader { .. } | Refused::Raft(_) | Refused::TooNew { .. }
                )
        );
        if self.requires_leader && *self.server.availability.borrow() == Availability::NoLeader {
            return Err(EtcdError::NoLeader.into());
        }
        if !is_transient || started.elapsed() >= self.server.settings.request_timeout() {
            return Err(reply.into());
        }
        Box::pin(tokio::time::sleep(RETRY_INTERVAL)).await;
        Ok(())
    }
}

/// The error for an output that does not belong to its operation.
pub fn unexpected_output() -> Error {
    Error::other(
        Code::Internal,
        "the leader's response does not match the request",
    )
}

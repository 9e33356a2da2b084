//! The client of the other schedulers' bus routes. It authenticates with the administrator's token.

use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{Method, Request, StatusCode, header};
use quorate_job_queue_core::controller::{Call, Reply};
use quorate_job_queue_core::error::Error;
use quorate_job_queue_core::files::{FileCall, FileReply, Object, UploadClass};
use quorate_job_queue_files::chunks::{self, Chunks};
use quorate_job_queue_files::{ConnectionPool, Io};
use quorate_member_runtime::peer::PeerConfig;
use quorate_multi_raft::GroupAccess;
use quorate_multi_raft_core::Refused;
use quorate_server_base::auth::Authenticator;
use quorate_server_base::http::problem::ApiError;
use quorate_server_base::http::refusal::cause_of_status;
use quorate_server_base::refusals::Cause;
use quorate_wire::ConfiguredMember;
use quorate_wire::job_queue::ADMIN_TOKEN;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use super::responses::{Result, failed, full, unavailable, unexpected_reply};
use crate::scheduler::handle::Handle;
use crate::scheduler::problems::problem;

pub(super) const CALL_PATH: &str = "/files/v1/call";
pub(super) const OBJECTS_PATH: &str = "/files/v1/objects";

/// Longer than an election, so that a finished upload need not be sent again.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Leaves room in the controller's queue for the calls of workers.
const MAX_CALLS: usize = 64;

pub(in crate::scheduler) struct Peers {
    pub(super) handle: Arc<Handle>,
    /// This scheduler's name.
    pub(super) name: String,
    /// What follows a member's name in the address of its bus port.
    suffix: String,
    pool: ConnectionPool,
    tokens: Authenticator,
    calls: Semaphore,
}

impl Peers {
    pub fn new(
        handle: Arc<Handle>,
        name: String,
        config: PeerConfig,
        tokens: Authenticator,
    ) -> Self {
        let dialler = Arc::new(config.dialler);
        let pool = ConnectionPool::new(Arc::new(move |address| {
            let dialler = dialler.clone();
            Box::pin(async move { Ok(Box::new(dialler.dial(&address).await?) as Box<dyn Io>) })
        }));
        Self {
            handle,
            name,
            suffix: format!("{}:{}", config.domain, config.port),
            pool,
            tokens,
            calls: Semaphore::new(MAX_CALLS),
        }
    }

    /// The members of the Raft group.
    pub(super) fn members(&self) -> Vec<ConfiguredMember> {
        self.handle
            .group
            .status()
            .map_or_else(Vec::new, |status| status.configuration.members)
    }

    pub(super) fn others(&self) -> Vec<String> {
        self.members()
            .into_iter()
            .map(|member| member.name)
            .filter(|name| *name != self.name)
            .collect()
    }

    /// Calls the leader, also across an election. Refusals become errors.
    pub async fn call(&self, call: FileCall) -> Result<FileReply> {
        let started = Instant::now();
        loop {
            let result = match self.handle.group.leader(&Refused::NoLeader { hint: None }) {
                None => Err(problem(Error::NotLeader)),
                Some(leader) if leader.name == self.name => self.call_locally(call.clone()).await,
                Some(leader) => {
                    let body = chunks::once(serde_json::to_vec(&call).map_err(failed)?);
                    self.json(&leader.name, Method::POST, CALL_PATH, body).await
                }
            };
            let may_retry = started.elapsed() < RETRY_TIMEOUT && !self.handle.stop.is_cancelled();
            match result {
                Err(error) if may_retry && matches!(error.problem.status, 503 | 504) => {
                    tokio::time::sleep(RETRY_DELAY).await
                }
                // Only an eviction is refused for the volume. The other calls meet a tenant's quota.
                Ok(FileReply::Full(detail)) if matches!(call, FileCall::Evict { .. }) => {
                    return Err(full(detail));
                }
                Ok(FileReply::Full(detail)) => return Err(full(detail).cause(Cause::Quota)),
                Ok(FileReply::InvalidToken) => {
                    let detail = "the token is wrong, or its attempt has ended";
                    return Err(ApiError::new(
                        StatusCode::UNAUTHORIZED,
                        "unauthorized",
                        "Unauthorized",
                        detail,
                    ));
                }
                result => return result,
            }
        }
    }

    pub(super) async fn call_locally(&self, call: FileCall) -> Result<FileReply> {
        let _permit = self.calls.acquire().await;
        match self.handle.call(Call::Files(call)).await.map_err(problem)? {
            Reply::Files(reply) => Ok(reply),
            _ => Err(unexpected_reply()),
        }
    }

    pub(super) async fn names(&self, peer: &str) -> Result<Vec<String>> {
        self.json(peer, Method::GET, OBJECTS_PATH, chunks::once(""))
            .await
    }

    pub(super) async fn read(&self, peer: &str, object: &Object, offset: u64) -> Result<Chunks> {
        let path = format!(
            "{OBJECTS_PATH}/{}?size={}&offset={offset}",
            object.name, object.blob.size
        );
        self.send(peer, Method::GET, &path, chunks::once("")).await
    }

    pub(super) async fn write(
        &self,
        peer: &str,
        object: &Object,
        class: UploadClass,
        content: Chunks,
    ) -> Result<()> {
        let path = format!(
            "{OBJECTS_PATH}/{}?size={}&class={class}",
            object.name, object.blob.size
        );
        chunks::collect(self.send(peer, Method::PUT, &path, content).await?)
            .await
            .map(drop)
            .map_err(unavailable)
    }

    async fn json<T: DeserializeOwned>(
        &self,
        peer: &str,
        method: Method,
        path: &str,
        body: Chunks,
    ) -> Result<T> {
        let json = chunks::collect(self.send(peer, method, path, body).await?).await;
        serde_json::from_slice(&json.map_err(unavailable)?).map_err(failed)
    }

    async fn send(&self, peer: &str, method: Method, path: &str, body: Chunks) -> Result<Chunks> {
        let token = self
            .tokens
            .secret(ADMIN_TOKEN)
            .ok_or_else(|| unavailable("the administrator's token is not mounted"))?;
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::AUTHORIZATION, [b"Bearer ", &token[..]].concat());
        let (address, request) = (
            format!("{peer}{}", self.suffix),
            request.body(body).map_err(failed)?,
        );
        let (head, body) = self
            .pool
            .send(&address, request)
            .await
            .map_err(unavailable)?
            .into_parts();
        if head.status.is_success() {
            return Ok(body);
        }
        let json = chunks::collect(body).await.map_err(unavailable)?;
        let error = ApiError {
            problem: serde_json::from_slice(&json).map_err(unavailable)?,
            retry_after: None,
            cause: cause_of_status(head.status),
        };
        Err(if head.status == StatusCode::UNAUTHORIZED {
            unavailable(format!(
                "{peer} has not loaded the administrator's new token yet"
            ))
        } else {
            error
        })
    }
}

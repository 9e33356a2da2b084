//! The gRPC service for worker agents.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use quorate_job_queue_core::controller::{Call, Reply};
use quorate_job_queue_core::error::Error;
use quorate_job_queue_core::proto::{SyncRequest, SyncResponse};
use quorate_server_base::auth::{Authenticator, Challenge, authenticated};
use tonic::{Request, Response, Status};

use super::handle::Handle;
use super::tokens::{CHALLENGE, Role};
use crate::transport::MAX_MESSAGE_BYTES;
use crate::transport::agent_server::{Agent, AgentServer};

pub(super) const ROUTE: &str = "/quorate.jobqueue.v1.Agent/Sync";

/// How long a pool's replaced token stays valid. The kubelet may update a worker's copy a minute or
/// two after the scheduler's, and the worker's leases would expire in between.
const TOKEN_GRACE_PERIOD: Duration = Duration::from_secs(180);

pub(super) fn routes(handle: Arc<Handle>, tokens: Authenticator) -> Router {
    let server = AgentServer::from_arc(handle).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let routes = Router::new().route_service(ROUTE, server);
    let challenge = Challenge {
        hint: "the pool's token is missing or wrong",
        ..CHALLENGE
    };
    authenticated(
        routes,
        tokens.with_grace_period(TOKEN_GRACE_PERIOD),
        challenge,
    )
}

#[tonic::async_trait]
impl Agent for Handle {
    async fn sync(&self, request: Request<SyncRequest>) -> Result<Response<SyncResponse>, Status> {
        if Role::of(request.extensions()) != Some(Role::Pool(request.get_ref().pool.clone())) {
            return Err(Status::permission_denied(
                "the token does not belong to this pool",
            ));
        }
        match self.call(Call::Agent(request.into_inner())).await {
            Ok(Reply::Agent(response)) => Ok(Response::new(response)),
            Ok(_) => Err(Status::internal("the reply does not match the call")),
            Err(Error::Conflict(message)) => Err(Status::already_exists(message)),
            Err(error @ Error::Invalid { .. }) => Err(Status::invalid_argument(error.to_string())),
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }
}

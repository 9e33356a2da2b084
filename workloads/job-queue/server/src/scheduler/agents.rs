//! The gRPC service for worker agents.

use std::sync::Arc;

use axum::Router;
use quorate_job_queue_core::controller::{Call, Reply};
use quorate_job_queue_core::error::Error;
use quorate_job_queue_core::proto::{SyncRequest, SyncResponse};
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Response, Status};

use super::handle::Handle;
use super::tokens::Principal;
use crate::transport::MAX_MESSAGE_BYTES;
use crate::transport::agent_server::{Agent, AgentServer};

pub(super) fn routes(handle: Arc<Handle>) -> Router {
    let server = AgentServer::from_arc(handle.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    // An interceptor runs before the message is read.
    let authenticate = move |mut request: Request<()>| {
        let principal = handle
            .tokens
            .borrow()
            .authenticate(request.metadata().as_ref());
        request.extensions_mut().insert(
            principal
                .ok_or_else(|| Status::unauthenticated("the pool's token is missing or wrong"))?,
        );
        Ok(request)
    };
    Router::new().route_service(
        "/quorate.jobqueue.v1.Agent/Sync",
        InterceptedService::new(server, authenticate),
    )
}

#[tonic::async_trait]
impl Agent for Handle {
    async fn sync(&self, request: Request<SyncRequest>) -> Result<Response<SyncResponse>, Status> {
        if request.extensions().get() != Some(&Principal::Pool(request.get_ref().pool.clone())) {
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

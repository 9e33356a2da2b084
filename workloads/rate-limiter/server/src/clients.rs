//! The RateLimiter's client listeners: gRPC and HTTP on one port, and Redis on another.

use std::sync::Arc;

use axum::Router;
use quorate_grpc::password::{Password, guarded};
use quorate_grpc::tools::HealthReporter;
use quorate_member_runtime::Member;
use quorate_server_base::conn::ClientAuth;
use quorate_server_base::fd_limit::FdLimit;
use quorate_server_base::http::admission::Admission;
use quorate_server_base::http::origin_policy::OriginPolicy;
use quorate_server_base::http_listeners::{ADMIN_MAX_FDS, HttpListener};
use quorate_server_base::password;
use tokio::task::JoinHandle;

use crate::envoy::Envoy;
use crate::grpc;
use crate::http::Api;
use crate::limiter::Limiter;
use crate::peers::CLUSTER_FDS;
use crate::redis::Redis;
use crate::settings::{MemberSettings, Mode};

/// The client listeners before they open.
pub struct ClientListeners {
    /// The state of the gRPC health service.
    pub health: HealthReporter,
    password: Option<Password>,
    /// The limit per listener.
    max_connections: usize,
}

impl ClientListeners {
    /// Reads the password, and divides the open-file limit.
    pub fn new(settings: &MemberSettings) -> anyhow::Result<Self> {
        let password = settings.password_file.as_deref().map(password::read);
        let reserved = match settings.mode {
            Mode::Cluster => ADMIN_MAX_FDS + CLUSTER_FDS,
            Mode::Standalone => ADMIN_MAX_FDS,
        };
        let wanted = settings.max_connections.saturating_mul(2);
        Ok(Self {
            health: HealthReporter::new(),
            password: password.transpose()?.map(Password::from),
            max_connections: FdLimit::raise().max_clients(reserved, wanted)?.div_ceil(2),
        })
    }

    /// Opens both ports. Returns the Redis listener's task, which ends when its clients have drained.
    pub async fn open(
        self,
        member: &Member,
        settings: &MemberSettings,
        limiter: Arc<Limiter>,
    ) -> anyhow::Result<JoinHandle<()>> {
        let listener = member.bind_public("redis", settings.redis_port).await?;
        member.http.serve(HttpListener {
            name: "client",
            listener: member.bind_public("client", settings.client_port).await?,
            client_auth: ClientAuth::Disabled,
            // Envoy sends the name of its upstream cluster as the host, so any host is accepted.
            origin_policy: OriginPolicy::default(),
            max_connections: self.max_connections,
            routes: guarded(routes(settings, &limiter), self.password.clone())
                .merge(grpc::tool_routes(&self.health)?),
        });
        let redis = Redis {
            limiter,
            tls: member.info.tls.clone(),
            password: self.password,
            max_connections: self.max_connections,
            max_request_bytes: settings.max_request_bytes,
        };
        Ok(tokio::spawn(redis.serve(listener, member.stop.clone())))
    }
}

/// The routes of the client listener: gRPC and the JSON API.
fn routes(settings: &MemberSettings, limiter: &Arc<Limiter>) -> Router {
    let (limiter, max_request_bytes) = (Arc::clone(limiter), settings.max_request_bytes);
    let envoy = Envoy::new(Arc::clone(&limiter), settings.response_headers);
    let admission = Admission::new(settings.max_pending_requests, settings.max_pending_bytes);
    let admission = Arc::new(admission);
    let api = Api {
        limiter,
        name: settings.common.name.clone(),
        admission: Arc::clone(&admission),
        max_request_bytes,
    };
    api.routes()
        .merge(grpc::rate_limit_routes(envoy, admission, max_request_bytes))
}

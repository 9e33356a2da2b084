//! The RateLimiter's client listeners: gRPC and HTTP on one port, and Redis on another.

use std::sync::Arc;

use axum::Router;
use quorate_grpc::tools::HealthReporter;
use quorate_grpc::unary::Unary;
use quorate_member_runtime::{ClientListener, Member, Protocol, password_check};
use quorate_server_base::auth::Authenticator;
use quorate_server_base::client_memory::Limits;
use quorate_server_base::fd_limit::FdLimit;
use quorate_server_base::http::admission::Admission;
use quorate_server_base::http_listeners::ADMIN_MAX_FDS;
use quorate_wire::rate_limiter::BYTES_PER_COUNTER;
use tokio::task::JoinHandle;

use crate::admission::ext_proc;
use crate::api::Api;
use crate::envoy::Envoy;
use crate::grpc;
use crate::limited_keys;
use crate::limiter::Limiter;
use crate::peers::CLUSTER_FDS;
use crate::policy;
use crate::redis::Redis;
use crate::settings::{MemberSettings, Mode};

/// The memory of the program itself, which has no caches.
const PROGRAM_BYTES: u64 = 32 << 20;
/// The least memory for clients, so that a member with a very small request still serves.
const MIN_CLIENT_BYTES: u64 = 32 << 20;

/// Divides the memory that the counters leave. Requests and replies are small, so connections get most of it.
pub fn memory_limits(settings: &MemberSettings) -> Limits {
    let taken = PROGRAM_BYTES + BYTES_PER_COUNTER * settings.max_counters as u64;
    let left = settings
        .common
        .memory_budget()
        .bytes()
        .saturating_sub(taken);
    let sixteenth = usize::try_from(left.max(MIN_CLIENT_BYTES) / 16).unwrap_or(usize::MAX / 16);
    Limits {
        connections: 14 * sixteenth,
        requests: sixteenth,
        replies: sixteenth,
    }
}

/// The client listeners before they open.
pub struct ClientListeners {
    /// The state of the gRPC health service.
    pub health: HealthReporter,
    authenticator: Option<Authenticator>,
    /// Checks the password of the policy API.
    administrator: Option<Authenticator>,
    /// Checks the token for the limited keys.
    admin_token: Option<Authenticator>,
    /// The limit per listener.
    max_connections: usize,
}

impl ClientListeners {
    /// Reads the password, and divides the open-file limit.
    pub fn new(member: &Member, settings: &MemberSettings) -> anyhow::Result<Self> {
        let reserved = match settings.mode {
            Mode::Cluster => ADMIN_MAX_FDS + CLUSTER_FDS,
            Mode::Standalone => ADMIN_MAX_FDS,
        };
        let wanted = settings.max_connections.saturating_mul(2);
        Ok(Self {
            health: HealthReporter::new(),
            authenticator: member.client_password(settings.password_file.as_deref())?,
            administrator: Authenticator::password(settings.policy_password_file.as_deref())?,
            admin_token: Authenticator::password(settings.admin_token_file.as_deref())?,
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
        let routes = routes(settings, &limiter);
        let client = member.bind_public("client", settings.client_port).await?;
        // These check their own credentials.
        let keys = limited_keys::http::routes(Arc::clone(&limiter), self.admin_token);
        let policy = policy::http::routes(limiter.policy_api().zip(self.administrator));
        member.serve_clients(ClientListener {
            public_routes: Some(grpc::tool_routes(&self.health)?.merge(policy).merge(keys)),
            ..ClientListener::new(
                client,
                self.max_connections,
                routes,
                self.authenticator.clone(),
            )
        });
        let redis = Redis {
            limiter,
            tls: member.client_tls(Protocol::Redis),
            password: self.authenticator.map(password_check),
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
    let limits = Arc::new(Unary {
        admission: Arc::clone(&admission),
        max_request_bytes,
    });
    let ext_proc = ext_proc::table()
        .into_router()
        .with_state((Arc::clone(&limiter.services), limits));
    let api = Api {
        limiter,
        name: settings.common.name.clone(),
        admission: Arc::clone(&admission),
        max_request_bytes,
    };
    api.routes()
        .merge(ext_proc)
        .merge(grpc::rate_limit_routes(envoy, admission, max_request_bytes))
}

//! The client listeners: HTTP and gRPC on one port, and Redis on another.

use std::sync::Arc;

use quorate_geo_store_core::proto::FILE_DESCRIPTOR_SET;
use quorate_grpc::tools::{self, HealthReporter};
use quorate_member_runtime::{ClientListener, Member, Protocol, password_check};
use quorate_server_base::auth::Authenticator;
use quorate_server_base::fd_limit::FdLimit;
use quorate_server_base::http_listeners::ADMIN_MAX_FDS;
use tokio::task::JoinHandle;

use crate::data_dir::MAX_OPEN_TABLES;
use crate::handle::Handle;
use crate::service::Service;
use crate::settings::MemberSettings;
use crate::status::StatusReporter;
use crate::{grpc, http, resp};

/// The file descriptors that are reserved for connections to and from peers.
const PEER_FDS: usize = 256;

/// The client listeners before they open.
pub struct ClientListeners {
    authenticator: Option<Authenticator>,
    /// The limit per listener.
    max_connections: usize,
}

impl ClientListeners {
    /// Reads the password, and divides the open-file limit.
    pub fn new(member: &Member, settings: &MemberSettings) -> anyhow::Result<Self> {
        let reserved = ADMIN_MAX_FDS + MAX_OPEN_TABLES + PEER_FDS;
        let wanted = settings.max_connections * 2;
        Ok(Self {
            authenticator: member.client_password(settings.password_file.as_deref())?,
            max_connections: FdLimit::raise().max_clients(reserved, wanted)?.div_ceil(2),
        })
    }

    /// Opens both ports. Returns the Redis listener's task, which ends when its clients have drained.
    pub async fn open(
        self,
        member: &Member,
        settings: &MemberSettings,
        handle: &Handle,
        status: Arc<StatusReporter>,
    ) -> anyhow::Result<JoinHandle<()>> {
        let listener = member.bind_public("redis", settings.redis_port).await?;
        let (service, health) = (
            Service::new(handle.clone(), member.stop.clone()),
            HealthReporter::new(),
        );
        let routes = http::router(service.clone()).merge(grpc::router(service));
        let client = member.bind_public("client", settings.client_port).await?;
        member.serve_clients(ClientListener {
            public_routes: Some(tools::routes(&health, FILE_DESCRIPTOR_SET)?),
            ..ClientListener::new(
                client,
                self.max_connections,
                routes,
                self.authenticator.clone(),
            )
        });
        tokio::spawn(tools::report_health(
            health,
            &[grpc::SERVICE],
            status,
            member.stop.clone(),
        ));
        let redis = resp::Server::new(handle.clone(), self.authenticator.map(password_check))
            .with_strict_isolation(settings.strict_isolation);
        let (tls, stop) = (member.client_tls(Protocol::Redis), member.stop.clone());
        Ok(tokio::spawn(redis.serve(
            listener,
            tls,
            self.max_connections,
            stop,
        )))
    }
}

//! Starts a member's Raft groups. Finishing the installation of a snapshot can take longer than the
//! startup probe allows, so the member answers `/livez` for as long as that work advances.

use std::os::fd::OwnedFd;
use std::pin::pin;
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use quorate_multi_raft::{Disks, Handle, Options, Running, StartError};
use quorate_multi_raft_core::StateMachine;
use quorate_server_base::health::Heartbeat;
use quorate_server_base::http::problem::ApiError;
use quorate_wire::RecoveryProgress;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::Member;

impl Member {
    /// Like [`quorate_multi_raft::start`]. Call it between [`Self::bind_health`] and [`Self::serve_health`].
    pub async fn start_groups(
        &self,
        options: Options,
        disks: Disks,
        machine: Arc<dyn StateMachine>,
        listener: TcpListener,
    ) -> Result<(Handle, Running), StartError> {
        let mut progress = options.start_progress.subscribe();
        let started = quorate_multi_raft::start(options, disks, machine, listener, &self.registry);
        let mut started = pin!(started);
        let mut socket = self.take_health_socket();
        let done = CancellationToken::new();
        let mut server = None;
        let result = loop {
            tokio::select! {
                result = &mut started => break result,
                Ok(()) = progress.changed() => self.heartbeat.touch(),
            }
            if let Some(socket) = socket.take() {
                tracing::info!("finishing the installation of a snapshot");
                let routes = routes(self.heartbeat.clone(), self.stalled_after, progress.clone());
                server = Some(
                    self.http
                        .serve_health_until(listen(socket)?, routes, done.clone()),
                );
            }
        };
        done.cancel();
        if let Some(server) = server {
            server.await.map_err(std::io::Error::other)?;
        }
        result
    }
}

fn listen(socket: OwnedFd) -> std::io::Result<TcpListener> {
    TcpListener::from_std(socket.into())
}

fn routes(
    heartbeat: Heartbeat,
    stalled_after: std::time::Duration,
    progress: watch::Receiver<Option<RecoveryProgress>>,
) -> Router {
    let livez = move || {
        std::future::ready(if heartbeat.age() < stalled_after {
            (StatusCode::OK, "ok\n")
        } else {
            (
                StatusCode::SERVICE_UNAVAILABLE,
                "the start makes no progress\n",
            )
        })
    };
    // The operator would take a status without groups for that of an empty disk.
    let starting = move || {
        let work = progress.borrow().as_ref().map(ToString::to_string);
        let detail = format!("it is {}", work.as_deref().unwrap_or("starting"));
        let status = StatusCode::SERVICE_UNAVAILABLE;
        std::future::ready(ApiError::new(
            status,
            "installing-snapshot",
            "Installing a snapshot",
            detail,
        ))
    };
    Router::new().route("/livez", get(livez)).fallback(starting)
}

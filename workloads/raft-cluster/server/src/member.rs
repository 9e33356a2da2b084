//! Starts the parts of a RaftCluster member (the Raft group and the HTTP listeners), and runs them until shutdown.

use std::future::pending;

use quorate_member_runtime::backup::{Backups, group_routes};
use quorate_member_runtime::{ClientListener, Member};
use quorate_multi_raft::GroupStatusSource;
use quorate_multi_raft::admin::Admin;
use quorate_multi_raft::lifecycle::{probe_liveness, run_until};
use quorate_server_base::auth::Authenticator;
use quorate_server_base::conn::ClientAuth;
use quorate_server_base::http_listeners::{ADMIN_MAX_CONNECTIONS, HttpListener};

use crate::GROUP;
use crate::build_variant::Build;
use crate::group::{self, FdBudget};
use crate::http::Api;
use crate::settings::MemberSettings;
use crate::status::StatusReporter;
use crate::watches::Watches;

/// Runs the member until shutdown (`Ok`) or a fatal error.
pub async fn run(settings: MemberSettings, build: Build) -> anyhow::Result<()> {
    let member = Member::start(build.kind(), &settings.common)?;
    let authenticator = Authenticator::password(settings.password_file.as_deref())?;
    // Bind first, so that a port conflict does not cause an election.
    let client = member.bind_public("client", settings.client_port).await?;
    let peer = member.bind("peer", settings.raft.peer_port).await?;
    let admin = member.bind("admin", settings.raft.admin_port).await?;
    let health = member.bind_health().await?;
    let fds = FdBudget::new(&settings)?;
    let (watches, backups) = (
        Watches::new(member.stop.clone()),
        Backups::new(&member, &settings.backup)?,
    );
    let (handle, running, _data) =
        group::start(&member, &settings, build, fds, watches.clone(), peer).await?;

    let api = Api::new(handle.group(GROUP), settings.clone(), watches);
    let routes = (build.wrap_routes)(api.routes());
    member.serve_clients(ClientListener::new(
        client,
        fds.clients,
        routes,
        authenticator,
    ));
    member.http.serve(HttpListener {
        name: "admin",
        listener: admin,
        client_auth: ClientAuth::Required,
        origin_policy: settings.common.origin_policy(),
        max_connections: ADMIN_MAX_CONNECTIONS,
        routes: Admin::new(handle.group(GROUP), settings.request_timeout() * 2)
            .routes()
            .merge(group_routes(&backups, &handle, GROUP)),
    });
    let group = GroupStatusSource {
        info: member.info.clone(),
        group: GROUP,
        groups: handle.status(),
        stop: member.stop.clone(),
    };
    member.serve_health(health, backups.report_in(StatusReporter { group, build }));
    let heartbeat = member.heartbeat.clone();
    tokio::spawn(probe_liveness(handle.clone(), GROUP, heartbeat));

    // The group is the data path, so it transfers leadership while requests drain.
    let signal = async || {
        member.stop.cancelled().await;
        Ok(())
    };
    let group = run_until(&handle, running, signal(), settings.common.drain_timeout());
    let rebuild = group::rebuild(handle.clone(), &settings);
    tokio::try_join!(group, rebuild, member.serve(signal(), pending())).map(drop)
}

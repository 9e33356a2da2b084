//! Starts the parts of a RaftCluster member (the Raft group and the listeners), and runs them until shutdown.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use quorate_member_runtime::backup::{Backups, group_routes};
use quorate_member_runtime::{ClientListener, Member};
use quorate_multi_raft::GroupStatusSource;
use quorate_multi_raft::admin::Admin;
use quorate_multi_raft::lifecycle::{probe_liveness, run_until};
use quorate_server_base::client_memory;
use quorate_server_base::conn::ClientAuth;
use quorate_server_base::http_listeners::{ADMIN_MAX_CONNECTIONS, HttpListener};

use crate::access::Access;
use crate::build_variant::Build;
use crate::group::{self, FdBudget};
use crate::http::{Api, authenticated};
use crate::local_group::LocalGroup;
use crate::memory::MemoryPlan;
use crate::replica::Replica;
use crate::settings::MemberSettings;
use crate::status::StatusReporter;
use crate::{GROUP, background, etcd};

/// How long the group keeps running after SIGTERM for the etcd calls that are on their way.
const ETCD_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long it then keeps running for writes that this member has yet to apply.
const WRITE_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs the member until shutdown (`Ok`) or a fatal error.
pub async fn run(settings: MemberSettings, build: Build) -> anyhow::Result<()> {
    let member = Member::start(build.kind(), &settings.common)?;
    let memory = MemoryPlan::new(settings.common.memory_budget());
    client_memory::configure(memory.clients(settings.max_pending_bytes));
    member
        .open_volume(&settings.data_dir, settings.free_space_reserve_bytes)
        .await?;
    let replica = Replica::new(member.stop.clone(), settings.common.memory_budget());
    replica.errors.register(&member.registry)?;
    let access = Arc::new(Access::new(&member, &settings, replica.clone())?);
    // Bind first, so that a port conflict does not cause an election.
    let client = member.bind_public("client", settings.client_port).await?;
    let etcd_port = match settings.etcd_port {
        Some(port) => Some(member.bind_public("etcd", port).await?),
        None => None,
    };
    let peer = member.bind("peer", settings.raft.peer_port).await?;
    let admin = member.bind("admin", settings.raft.admin_port).await?;
    let health = member.bind_health().await?;
    let fds = FdBudget::new(&settings)?;
    let backups = Backups::new(&member, &settings.backup)?;
    let (handle, running, _data, storage) =
        group::start(&member, &settings, build, fds, replica.clone(), peer).await?;
    if let Some(storage) = storage.clone() {
        background::spawn(
            &member,
            &settings,
            handle.clone(),
            storage.space,
            storage.disk,
            replica.clone(),
        )?;
    }
    if etcd_port.is_some() {
        let reserve_bytes = settings.free_space_reserve_bytes;
        etcd::export_member_metrics(&member, &handle, storage.clone(), reserve_bytes)?;
    }
    let group_status = || GroupStatusSource {
        info: member.info.clone(),
        group: GROUP,
        groups: handle.status(),
        failed_members: None,
        stop: member.stop.clone(),
    };

    let local = LocalGroup::new(
        handle.group(GROUP),
        replica.applied(),
        settings.request_timeout(),
    );
    let api = Api::new(local.clone(), settings.clone(), replica.clone());
    let routes = authenticated(
        (build.wrap_routes)(api.routes()),
        access.clone(),
        handle.group(GROUP),
    );
    member.serve_clients(ClientListener::new(client, fds.clients, routes, None));
    let etcd = etcd_port.zip(storage).map(|(port, storage)| {
        let server = etcd::Server::start(
            &member,
            &settings,
            &handle,
            local.clone(),
            replica,
            access,
            storage,
        )?;
        etcd::serve(&member, server, port, fds.clients, group_status())
    });
    let etcd = etcd.transpose()?;
    member.http.serve(HttpListener {
        name: "admin",
        listener: admin,
        client_auth: ClientAuth::Required,
        origin_policy: settings.common.admin_origin_policy(),
        max_connections: ADMIN_MAX_CONNECTIONS,
        routes: Admin::new(handle.group(GROUP), settings.request_timeout() * 2)
            .routes()
            .merge(group_routes(&backups, &handle, GROUP)),
    });
    let group = group_status();
    member.serve_health(health, backups.report_in(StatusReporter { group, build }));
    let heartbeat = member.heartbeat.clone();
    tokio::spawn(probe_liveness(handle.clone(), GROUP, heartbeat));

    // The group is the data path, so it transfers leadership while requests drain.
    let drained = async |timeout| {
        member.stop.cancelled().await;
        if let Some(drained) = &etcd {
            _ = tokio::time::timeout(timeout, drained.cancelled()).await;
        }
        anyhow::Ok(())
    };
    let timeout = settings.common.drain_timeout();
    let writes_drained = async {
        drained(ETCD_DRAIN_TIMEOUT.min(timeout / 2)).await?;
        // The clients of the writes that remain get an unknown outcome.
        _ = tokio::time::timeout(WRITE_DRAIN_TIMEOUT.min(timeout / 4), local.finish_writes()).await;
        Ok(())
    };
    let group = run_until(&handle, running, writes_drained, timeout);
    let rebuild = group::rebuild(handle.clone(), &settings);
    tokio::try_join!(group, rebuild, member.serve(drained(timeout), pending())).map(drop)
}

//! A scheduler process: the Raft member, the controller, and the listeners in front of it.

mod admission;
mod agents;
mod csv;
mod files;
mod forward;
mod handle;
mod handlers;
mod http;
mod memory;
mod metrics;
mod problems;
mod query;
mod reload;
mod rollout;
mod schemas;
mod status;
mod streams;
pub(crate) mod surface;
mod takeover;
mod tokens;
mod webhooks;

use std::future::pending;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use quorate_job_queue_core::controller::{Event, JobController, Output};
use quorate_job_queue_core::machine::JobMachine;
use quorate_job_queue_core::storage::Store;
use quorate_job_queue_kubernetes::{self as kubernetes, Scheduler};
use quorate_member_runtime::backup::Backups;
use quorate_member_runtime::metadata::MetadataGroup;
use quorate_member_runtime::volume::DEFAULT_RESERVE_BYTES;
use quorate_member_runtime::{ClientListener, Member};
use quorate_multi_raft::GroupAccess;
use quorate_server_base::client_memory;
use quorate_server_base::conn::ClientAuth;
use quorate_server_base::fd_limit::FdLimit;
use quorate_server_base::http::origin_policy::OriginPolicy;
use quorate_server_base::http_listeners::HttpListener;
use quorate_server_base::patterns::Patterns;
use quorate_server_base::required_task::required;
use quorate_server_base::watched_file::WatchedFile;

use self::http::Api;
use crate::settings::MemberSettings;
use crate::transport::CONNECT_TIMEOUT;
use files::{FileStore, Peers};
use forward::Forwarder;
use handle::{Handle, ReplyTo};
use metrics::Metrics;

const MAX_CONNECTIONS: usize = 4096;

/// Runs until shutdown (`Ok`) or a fatal error.
pub(crate) async fn run(member: Member, settings: &MemberSettings) -> anyhow::Result<()> {
    let budget = settings.common.memory_budget();
    client_memory::configure(memory::client_limits(budget));
    let data_dir = settings.data_dir.clone().unwrap_or_default();
    member.open_volume(&data_dir, DEFAULT_RESERVE_BYTES).await?;
    let client = member.bind_public("client", settings.client_port).await?;
    let peer = member.bind("peer", settings.raft.peer_port).await?;
    let admin = member.bind("admin", settings.raft.admin_port).await?;
    let bus = member.bind("bus", settings.bus_port).await?;
    let agent = member.bind("agent", settings.agent_port).await?;
    let health = member.bind_health().await?;
    let max_connections = FdLimit::raise().share(MAX_CONNECTIONS, 4);

    let mut policy_file = WatchedFile::new(settings.policy_file.clone().unwrap_or_default());
    let policy = reload::next_policy(&mut policy_file)
        .await
        .map_err(anyhow::Error::msg)
        .context("policy-file")?;
    let rocks = memory::rocks_options(budget);
    let mut group = MetadataGroup::<JobMachine>::start_with(&member, data_dir, peer, rocks).await?;
    let metrics = Metrics::new(&member.registry)?;
    let (handle, events) =
        Handle::new(group.handle(), policy.clone(), metrics, member.stop.clone());
    let tokens = tokens::authenticator(&settings.token_dir).with_overlap(&member.overlap);

    let started = Instant::now();
    let store = group.handle();
    let controller = JobController::new(
        member.info.name.clone(),
        Store::new(move || store.view()),
        memory::recent_bytes(budget),
        policy,
        reload::wall_clock(),
        started.elapsed(),
        fastrand::u64(..),
    )
    .with_max_unfinished_bytes(memory::unfinished_bytes(budget))
    .with_token_key(tokens::random_key()?);
    let shared = handle.clone();
    group.spawn_controller(
        controller,
        move || started.elapsed(),
        events,
        move |output| on_output(&shared, output),
    );
    tokio::spawn(required(
        "policy reload",
        reload::run(
            handle.clone(),
            policy_file,
            tokens.clone(),
            member.heartbeat.clone(),
        ),
    ));
    tokio::spawn(required(
        "free space",
        reload::follow_free_space(handle.clone(), group.runtime().status()),
    ));
    tokio::spawn(required(
        "webhooks",
        webhooks::run(handle.clone(), settings.secrets_dir.clone()),
    ));
    if settings.kubernetes {
        tokio::spawn(run_backend(
            handle.clone(),
            backend_config(&member, settings),
        ));
    }

    let bus_config = || member.peer_config(settings.bus_port, CONNECT_TIMEOUT);
    let name = &member.info.name;
    let peers = Peers::new(handle.clone(), name.clone(), bus_config(), tokens.clone());
    let files = FileStore::open(peers, &member.info.cluster, settings).await?;
    tokio::spawn(required("file store", files.clone().maintain()));

    let api = Api {
        handle: handle.clone(),
        files: files.clone(),
        tokens: Some(tokens.clone()),
        forwarder: Some(Forwarder::new(handle.clone(), name.clone(), bus_config())),
    };
    let bus_api = Api {
        forwarder: None,
        ..api.clone()
    };
    let attempt_api = Api {
        tokens: None,
        ..api.clone()
    };
    // The API authenticates its callers itself, because the leader verifies the tokens of attempts.
    member.serve_clients(ClientListener::new(
        client,
        max_connections,
        api.routes(),
        None,
    ));
    let bus_routes = http::peer_routes(files.clone(), tokens.clone()).merge(bus_api.routes());
    let agent_routes = agents::routes(handle.clone(), tokens).merge(attempt_api.routes());
    for (name, listener, client_auth, routes) in [
        ("bus", bus, ClientAuth::Required, bus_routes),
        ("agent", agent, ClientAuth::Disabled, agent_routes),
    ] {
        // Every request needs a token, so DNS rebinding gains nothing.
        let origin_policy = OriginPolicy::any_host(Patterns::default());
        member.http.serve(HttpListener {
            name,
            listener,
            client_auth,
            origin_policy,
            max_connections,
            routes,
        });
    }
    let backups = Backups::new(&member, &settings.backup)?;
    member.serve_admin(
        admin,
        group
            .admin_routes()
            .layer(axum::middleware::from_fn_with_state(
                files.clone(),
                files::scale_in::guard_removal,
            ))
            .merge(files::backup::routes(&backups, group.runtime(), files))
            .merge(rollout::routes(handle.clone())),
    );
    member.serve_health(
        health,
        backups.report_in(status::Status {
            group: group.status_source(member.stop.clone()),
            handle,
        }),
    );
    let stopped = async {
        member.stop.cancelled().await;
        anyhow::Ok(())
    };
    MetadataGroup::run_until(Some(group), member.serve(stopped, pending())).await
}

fn on_output(handle: &Arc<Handle>, output: Output<ReplyTo>) -> Option<Event<ReplyTo>> {
    match output {
        Output::Reply(reply_to, result) => _ = reply_to.send(result),
        Output::Committed => handle.commits.send_replace(()),
        Output::Report(report) => {
            handle.metrics.update(report.as_deref());
            handle.report.send_replace(report.map(|it| *it));
        }
        Output::Load(loader) => _ = tokio::spawn(takeover::load(handle.clone(), loader)),
        Output::ReadFailed(error) => handle.group.read_failed(&error),
    }
    None
}

fn backend_config(member: &Member, settings: &MemberSettings) -> kubernetes::Config {
    let is_https = (settings.client_url.as_ref()).is_some_and(|url| url.starts_with("https://"));
    kubernetes::Config {
        cluster: member.info.cluster.clone(),
        inherited_metadata: settings.inherited_metadata().expect("it was validated"),
        staging_image: settings.staging_image.clone(),
        client_url: settings.client_url.clone(),
        ca_file: settings
            .common
            .tls_dir
            .as_ref()
            .filter(|_| is_https)
            .map(|dir| dir.join("ca.crt")),
        spool_dir: settings
            .data_dir
            .clone()
            .unwrap_or_default()
            .join("pod-logs"),
    }
}

/// Runs the Kubernetes backend whenever this scheduler leads.
async fn run_backend(handle: Arc<Handle>, config: kubernetes::Config) {
    let mut report = handle.report.subscribe();
    while report.wait_for(Option::is_some).await.is_ok() {
        tokio::select! {
            () = kubernetes::run(&*handle, &config) => return,
            _ = report.wait_for(Option::is_none) => handle.set_backend_problem(None),
        }
    }
}

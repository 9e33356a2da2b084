//! Starts the parts of a CommitLog broker process, and runs them until shutdown.

use std::sync::Arc;

use anyhow::Context;
use axum::Router;
use axum::middleware::from_fn_with_state;
use quorate_commit_log_core::backup::is_unused;
use quorate_commit_log_core::{Broker, StandaloneController, Users};
use quorate_member_runtime::backup::Backups;
use quorate_member_runtime::metadata::MetadataGroup;
use quorate_member_runtime::{ClientListener, Member, Protocol};
use quorate_server_base::auth::Authenticator;
use quorate_server_base::client_memory;
use quorate_server_base::client_tls::watch_client_ca;
use quorate_store::{Disk, RealFs};
use quorate_wire::RecoveryProgress;
use tokio::sync::watch;

use crate::data::{self, Metrics, Mode, Options};
use crate::http::{Api, check_password};
use crate::log_threads::LogThreads;
use crate::oauth::{Issuer, Schedule};
use crate::settings::MemberSettings;
use crate::status::{BrokerStatus, StatusReporter};
use crate::{KIND, auth, backup, cluster, declarations, disk_space, external_address, limits};

/// Runs the broker until a signal stops it.
pub async fn run(mut settings: MemberSettings) -> anyhow::Result<()> {
    client_memory::configure(limits::client_memory(&settings));
    let member = Member::start(KIND, &settings.common)?;
    let volume = member
        .open_volume(&settings.data_dir, disk_space::RESERVE_BYTES)
        .await?;
    settings.placement.resolve(&member.stop).await?;
    let clients = member.bind_public("client", settings.client_port).await?;
    let http = member.bind_public("http", settings.http_port).await?;
    let mut health = Some(member.bind_health().await?);
    let external_listener = match settings.external_port {
        Some(port) => Some(member.bind_public("external", port).await?.into_std()?),
        None => None,
    };
    let issuer = Issuer::start(&settings.oauth, Schedule::default())?;
    let (folder, id) = (settings.data_dir.display(), settings.broker_id());
    let disk = RealFs::open(&settings.data_dir)
        .with_context(|| format!("data-dir: {folder} cannot be used"))?;
    let disk: Disk = Arc::new(disk);
    let options = Options {
        external_listener,
        issuer: issuer.clone(),
        max_clients: limits::max_clients(&settings)?,
        max_request_bytes: settings.max_request_bytes,
        memory: client_memory::global().clone(),
        max_peer_queue_bytes: limits::max_peer_queue_bytes(&settings),
        disk: Arc::clone(&disk),
        drain_timeout: settings.common.drain_timeout(),
        tls: member.client_tls(Protocol::Kafka),
        client_ca: settings
            .client_ca_file
            .clone()
            .map(|file| watch_client_ca("client-ca-file", file))
            .transpose()?,
        heartbeat: member.heartbeat.clone(),
        metrics: Metrics::new(&member.registry, settings.max_offset_series)?,
    };

    disk_space::watch(volume.free_space(), &member.registry)?;
    let backups = Backups::new(&member, &settings.backup)?;
    let status = Arc::new(BrokerStatus::new(member.info.clone()));
    let mut serve_health = || {
        if let Some(listener) = health.take() {
            member.serve_health(listener, backups.report_in(Arc::clone(&status)));
        }
    };
    if id == 0 && backups.is_restore_pending()? && is_unused(&disk)? {
        serve_health();
        backup::restore(
            &member,
            &backups,
            Arc::clone(&disk),
            settings.broker_settings(),
            status.starting.clone(),
        )
        .await;
        // An interrupted restore must not be followed by an empty broker.
        if member.stop.is_cancelled() {
            return Ok(());
        }
    }
    // Only a restore has begun to serve the status. The operator would take one without the
    // metadata group for that of an empty disk.
    let threads = LogThreads(|done, total| {
        member.heartbeat.touch();
        let progress = RecoveryProgress::new("opening its logs", "partitions", done, Some(total));
        status.starting.send_replace(Some(progress));
    });
    let tuning = limits::tuning(&settings);
    let mut broker = Broker::open_with(
        Arc::clone(&disk),
        settings.broker_settings(),
        tuning,
        &threads,
        data::now(),
    )
    .with_context(|| format!("data-dir: cannot load the data in {folder}"))?;
    if let Some(policy) = settings.policy() {
        broker.require_authentication(policy);
    }
    let authenticator = settings
        .users_dir
        .as_deref()
        .map(Authenticator::users)
        .transpose()?
        .map(|it| it.with_overlap(&member.overlap));
    let users = authenticator
        .map(|it| auth::watch_users(it, &member.overlap))
        .transpose()?;
    broker.set_users(match &users {
        Some(users) => users.borrow().clone(),
        // The logins of stored users need unpredictable nonces too.
        None => Users::new(quorate_kafka::scram::random()?),
    });
    let declared = declarations::File::watch()?;
    broker.declare(declared.borrow().declarations());
    let (mode, group, admin_routes) = if settings.brokers > 1 {
        let (links, group, admin_routes) = cluster::start(&member, &settings).await?;
        (
            Mode::Cluster(Box::new(links), id),
            Some(group),
            admin_routes,
        )
    } else {
        let controller = StandaloneController::open(disk, id)
            .with_context(|| format!("data-dir: cannot load the metadata in {folder}"))?;
        (Mode::Standalone(Box::new(controller)), None, Router::new())
    };
    let incarnation = format!("{:016x}", broker.lifecycle().incarnation());
    let running = data::start(clients, broker, mode, options, member.stop.clone())?;
    if let Some(group) = group.as_ref().map(MetadataGroup::handle) {
        let broker = running.broker.clone();
        tokio::spawn(async move {
            loop {
                let quorum = cluster::next_quorum(&group, id).await;
                broker
                    .run(move |broker| broker.publish_quorum(&quorum))
                    .await;
            }
        });
    }
    if group.is_some() || settings.backup.backup_file.is_some() {
        let routes = admin_routes.merge(backup::routes(&backups, running.broker.clone()));
        member.serve_admin(
            member.bind("admin", settings.raft.admin_port).await?,
            routes,
        );
    }
    external_address::follow(&settings, running.broker.clone())?;
    let declarations = declarations::start(declared, running.broker.clone(), users.clone());
    if let Some(users) = users.clone() {
        tokio::spawn(running.broker.clone().follow_users(users));
    }

    let url = (settings.common.scheme(), settings.http_port);
    let (report_skipped, skipped_schemas) = watch::channel(None);
    let mut routes = Api::new(running.broker.clone(), id, url).routes(report_skipped);
    if let Some(users) = users {
        routes = routes.layer(from_fn_with_state(users, check_password));
    }
    member.serve_clients(ClientListener {
        name: "http",
        ..ClientListener::new(http, limits::HTTP_MAX_CONNECTIONS, routes, None)
    });
    status.started.get_or_init(|| StatusReporter {
        about: member.info.clone(),
        group: (group.as_ref()).map(|it| it.status_source(member.stop.clone())),
        incarnation,
        has_external_listener: settings.external_port.is_some(),
        reports: running.reports.clone(),
        skipped_schemas,
        declarations,
        issuer,
        free_space: volume.free_space(),
        stop: member.stop.clone(),
    });
    serve_health();

    let replaced = running.replaced();
    MetadataGroup::run_until(group, member.serve(running.join(), replaced)).await
}

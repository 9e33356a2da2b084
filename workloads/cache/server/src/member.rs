//! Starts and stops a Cache member (one server instance): its storage engine, listeners and cluster tasks.

use anyhow::Context;
use quorate_cache_core::{Engine, ProgressHook, Settings};
use quorate_member_runtime::backup::Backups;
use quorate_member_runtime::metadata::MetadataGroup;
use quorate_member_runtime::volume::{DEFAULT_RESERVE_BYTES, Volume};
use quorate_member_runtime::{ClientListener, Member, Protocol};
use quorate_server_base::client_memory;
use quorate_server_base::required_task::required;
use quorate_server_base::watched_file::WatchedFile;

use crate::backends::{Backends, OriginClient, TierFile};
use crate::connection_limits::ConnectionLimits;
use crate::data::{self, Metrics, Options, RssSampler};
use crate::http::{Api, authenticated};
use crate::persistence::{BackupSource, Persistence, adopt_standalone_keys};
use crate::settings::{MemberSettings, Mode};
use crate::staging::{self, StagingClient};
use crate::startup::Startup;
use crate::status::CacheStatusSource;
use crate::{KIND, acl_file, cluster, hot_keys, password};

/// Runs the member until it receives a stop signal.
pub async fn run(mut settings: MemberSettings) -> anyhow::Result<()> {
    let member = Member::start(KIND, &settings.common)?;
    if settings.staging {
        return staging::server::run(&member, &settings).await;
    }
    let volume = match &settings.data_dir {
        Some(dir) if settings.mode != Mode::Standalone || settings.append_fsync.is_some() => {
            Some(member.open_volume(dir, DEFAULT_RESERVE_BYTES).await?)
        }
        // Loading a snapshot needs no space. The ballast makes room for a smaller one beside it.
        Some(dir) if settings.snapshot_interval_seconds > 0 => {
            Some(Volume::open(dir, DEFAULT_RESERVE_BYTES)?)
        }
        _ => None,
    };
    if let (Some(volume), Mode::Standalone) = (&volume, settings.mode) {
        volume.export_free_bytes(&member.registry)?;
    }
    if let Some(dir) = &settings.data_dir
        && settings.mode != Mode::Standalone
    {
        adopt_standalone_keys(dir).context("data-dir")?;
    }
    settings.placement.resolve(&member.stop).await?;
    let clients = member.bind_public("client", settings.client_port).await?;
    let http = member.bind_public("http", settings.http_port).await?;
    let health = member.bind_health().await?;
    let connections = ConnectionLimits::new(&settings)?;
    client_memory::configure(data::client_memory_limits(
        settings.memory_bytes,
        connections.redis,
        connections.http,
    ));
    let (context, cluster) = match settings.mode {
        Mode::Cluster | Mode::Replicated => Some(cluster::start(&member, &settings).await?).unzip(),
        Mode::Standalone => (None, None),
    };

    let ((handle, jobs), limits) = (data::job_channel(), settings.limits(connections.redis));
    let authenticator = member.client_password(settings.password_file.as_deref())?;
    let heartbeat = member.heartbeat.clone();
    let engine = Settings {
        on_progress: ProgressHook::new(move || heartbeat.touch()),
        ..settings.engine(authenticator.as_ref().map(password::current))?
    };
    let mut acl_file = settings.acl_file.clone().map(WatchedFile::new);
    let acl = match &mut acl_file {
        Some(file) => Some(read_acl(file, engine.clone()).await.context("acl-file")?),
        None => None,
    };
    let backends = backends(&settings, &member)?;
    let node_status = cluster.as_ref().map(|it| it.node_status.clone());
    let opened = Persistence::open(
        &member,
        &settings,
        volume,
        backends.tier.clone(),
        node_status.clone(),
    )
    .context("data-dir")?;
    let persistence = opened.as_ref().map(|(it, _)| it.clone());
    let (startup, snapshots) = Startup::new(
        settings.mode,
        opened,
        StagingClient::new(&member, &settings),
    );
    let options = Options {
        acl,
        overlap: password::overlap(&member.overlap),
        backends,
        snapshots,
        cluster: context,
        jobs,
        engine,
        limits,
        client_memory: client_memory::global().clone(),
        rss: Some(RssSampler::open(settings.memory_bytes).context("/proc must be mounted")?),
        tls: member.client_tls(Protocol::Redis),
        heartbeat: member.heartbeat.clone(),
        metrics: Metrics::new(&member.registry)?,
    };
    let has_backends = options.backends.tier.is_some() || !options.backends.origins.is_empty();
    let running = data::start(clients, options, member.stop.clone())?;
    if let Some(file) = settings.hot_key_requests_file {
        // The data thread runs until all handles are dropped.
        let watch = hot_keys::watch(WatchedFile::new(file), handle.clone());
        tokio::spawn(member.stop.clone().run_until_cancelled_owned(watch));
    }

    if let Some(file) = acl_file {
        tokio::spawn(member.stop.clone().run_until_cancelled_owned(required(
            "ACL reload",
            acl_file::watch(file, handle.clone()),
        )));
    }
    if let Some(authenticator) = authenticator {
        let watch = password::watch(authenticator, member.overlap.clone(), handle.clone());
        tokio::spawn(member.stop.clone().run_until_cancelled_owned(watch));
    }
    let watch = password::watch_overlap(member.overlap.clone(), handle.clone());
    tokio::spawn(member.stop.clone().run_until_cancelled_owned(watch));
    let url = (settings.common.scheme(), settings.http_port);
    let api = Api::new(handle.clone(), node_status.clone(), limits, url);
    let routes = authenticated(api.with_backends(has_backends).routes(), handle);
    member.serve_clients(ClientListener {
        name: "http",
        is_low_memory: true,
        ..ClientListener::new(http, connections.http, routes, None)
    });
    let status = CacheStatusSource::new(
        &member,
        running.reports.clone(),
        cluster.as_ref(),
        persistence.clone(),
        &startup,
    );
    let backups = Backups::new(&member, &settings.backup)?;
    member.serve_health(health, backups.report_in(status));

    let mut startup = Some(startup);
    if let Some(startup) = startup.take_if(|_| cluster.is_none()) {
        match startup.load(&backups).await {
            Err(_) if member.stop.is_cancelled() => return Ok(()),
            loaded => loaded?,
        }
    }
    let mut admin_routes = cluster.as_ref().map(|it| it.admin_routes.clone());
    if let Some(persistence) = persistence.clone()
        && settings.backup.backup_file.is_some()
    {
        let routes = backups.routes(move || BackupSource::new(persistence.clone()));
        admin_routes = Some(admin_routes.unwrap_or_default().merge(routes));
    }
    if let Some(routes) = admin_routes {
        member.serve_admin(
            member.bind("admin", settings.raft.admin_port).await?,
            routes,
        );
    }
    // A node loads while it runs, because a restore has to wait for its slots.
    let load = async {
        match startup {
            Some(startup) => startup.load(&backups).await,
            None => Ok(()),
        }
    };
    let failure = async {
        tokio::select! {
            // A load that the shutdown interrupts is no failure.
            Some(error) = async { load.await.err().filter(|_| !member.stop.is_cancelled()) } => error,
            error = cluster::failure(node_status) => error,
        }
    };
    let served = member.serve(running.join(), failure);
    MetadataGroup::run_until(cluster.map(|it| it.group), served).await?;
    match persistence {
        Some(persistence) => persistence.shut_down().await,
        None => Ok(()),
    }
}

/// Reads the ACL file. A member does not start with an invalid one.
async fn read_acl(file: &mut WatchedFile, settings: Settings) -> anyhow::Result<String> {
    let text = file.next().await.map_err(anyhow::Error::msg)?;
    Engine::new(settings)
        .load_acl(&text)
        .map_err(anyhow::Error::msg)?;
    Ok(text)
}

fn backends(settings: &MemberSettings, member: &Member) -> anyhow::Result<Backends> {
    let folder = settings
        .data_dir
        .as_ref()
        .filter(|_| settings.tier_bytes > 0);
    let tier = folder
        .map(|folder| TierFile::open(folder, settings.tier_bytes, settings.keeps_tier()))
        .transpose()
        .context("cannot create the tier's file in data-dir")?;
    let origins = settings
        .origins()?
        .into_iter()
        .map(|origin| OriginClient::new(&origin, settings.max_value_bytes, &member.registry));
    Ok(Backends {
        tier,
        origins: origins.collect::<Result<_, _>>()?,
    })
}

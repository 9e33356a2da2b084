//! Starts the GeoStore server's components, and shuts them down in order.

use std::sync::Arc;
use std::time::Duration;

use quorate_member_runtime::backup::Backups;
use quorate_member_runtime::peer::PeerConfig;
use quorate_member_runtime::{Kind, Member};
use quorate_server_base::client_memory;
use quorate_server_base::health::Heartbeat;
use tokio::time::{sleep, timeout};

use crate::backup::{self, ReplicaSnapshot};
use crate::clients::ClientListeners;
use crate::memory::MemorySizes;
use crate::repair::Unrepairable;
use crate::runtime::{Environment, Runtime};
use crate::settings::MemberSettings;
use crate::shared::{Integrity, RedisState, Shared};
use crate::status::StatusReporter;
use crate::transport::CONNECT_TIMEOUT;

const KIND: Kind = Kind {
    name: "GeoStore",
    version: env!("CARGO_PKG_VERSION"),
    feature_level: 1,
    // The driver waits for each fsync, and a restart does not cure a slow disk.
    stalled_after: Duration::from_secs(120),
    requires_peer_name: true,
};

/// How long a stopping member waits for peers to acknowledge its hints. Anti-entropy delivers the rest after the restart.
const HINT_DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long it keeps relaying Redis commands after it has notified its peers that it stops.
const DRAIN_NOTICE: Duration = Duration::from_millis(200);

/// Runs the member until shutdown.
pub async fn run(settings: MemberSettings) -> anyhow::Result<()> {
    let member = Member::start(KIND, &settings.common)?;
    let volume = member
        .open_volume(&settings.data_dir, settings.free_space_reserve_bytes)
        .await?;
    let memory = MemorySizes::of(&settings);
    client_memory::configure(memory.clients);
    let shared = Arc::new(Shared {
        redis: RedisState::new(memory.scripts),
        ..Shared::default()
    });
    let (info, stop) = (member.info.clone(), member.stop.clone());
    let status = StatusReporter::new(info, settings.member_id(), Arc::clone(&shared), stop);
    let status = Arc::new(status);
    let clients = ClientListeners::new(&member, &settings)?;
    let backups = Backups::new(&member, &settings.backup)?;
    member.serve_health(
        member.bind_health().await?,
        backups.report_in(Arc::clone(&status)),
    );
    tokio::select! {
        restored = backup::restore(&backups, &settings) => restored?,
        () = keep_alive(&member.heartbeat) => unreachable!("it never returns"),
    }
    // An interrupted restore must not be followed by an empty store.
    if member.stop.is_cancelled() {
        return Ok(());
    }

    let environment = Environment {
        volume,
        peers: PeerConfig {
            cluster: settings.store_id().into(),
            ..member.peer_config(settings.bus_port, CONNECT_TIMEOUT)
        },
        listener: member.bind("bus", settings.bus_port).await?,
        registry: member.registry.clone(),
        heartbeat: member.heartbeat.clone(),
        shared: Arc::clone(&shared),
    };
    let started = tokio::select! {
        started = Runtime::start(&settings, environment) => started,
        () = keep_alive(&member.heartbeat) => unreachable!("it never returns"),
    };
    let mut runtime = match started {
        Ok(runtime) => runtime,
        Err(error) => {
            // A damaged member keeps running, so that the operator can read the cause.
            let cause = error.downcast::<Unrepairable>()?.to_string();
            tracing::error!("{cause}");
            shared
                .integrity
                .send_replace(Integrity::Unrepairable(cause));
            member
                .stop
                .run_until_cancelled(keep_alive(&member.heartbeat))
                .await;
            return Ok(());
        }
    };
    if settings.backup.backup_file.is_some() {
        let listener = member.bind("admin", settings.admin_port).await?;
        let (settings, shared, store) =
            (settings.clone(), Arc::clone(&shared), runtime.store.clone());
        member.serve_admin(
            listener,
            backups.routes(move || ReplicaSnapshot::take(&settings, &shared, &store)),
        );
    }
    let redis = clients.open(&member, &settings, &runtime.handle, Arc::clone(&status));
    let redis = redis.await?;
    tokio::spawn(status.await_recovery());

    member.serve(redis, runtime.failed()).await?;
    runtime.handle.drain().await;
    drain_hints(&shared).await;
    Ok(runtime.stop().await?)
}

/// Keeps the liveness probe passing while the store opens, which takes time in proportion to its size.
async fn keep_alive(heartbeat: &Heartbeat) {
    loop {
        heartbeat.touch();
        sleep(Duration::from_secs(1)).await;
    }
}

async fn drain_hints(shared: &Shared) {
    let mut snapshots = shared.snapshot.subscribe();
    let delivered = async {
        // Other members forward requests until they learn of the drain.
        sleep(DRAIN_NOTICE).await;
        snapshots.mark_unchanged();
        let is_busy = || {
            let status = shared.status();
            status.hint_bytes > 0 || status.pending_requests > 0
        };
        while snapshots.changed().await.is_ok() && is_busy() {}
    };
    if timeout(HINT_DRAIN_TIMEOUT, delivered).await.is_err() {
        tracing::info!(
            "some peers have not acknowledged all updates; anti-entropy will deliver them"
        );
    }
}

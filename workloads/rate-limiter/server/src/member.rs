//! Starts and stops a RateLimiter member (one server instance): its rules, counters, listeners and cluster tasks.

use std::future::pending;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use futures::future::OptionFuture;
use quorate_member_runtime::Member;
use quorate_member_runtime::metadata::MetadataGroup;
use quorate_member_runtime::volume::DEFAULT_RESERVE_BYTES;
use quorate_rate_limiter_core::{Checkpoint, ring};
use quorate_server_base::client_memory;
use quorate_server_base::required_task::required;
use quorate_server_base::watched_file::WatchedFile;
use quorate_store::RealFs;
use quorate_wire::rate_limiter::RuleSet;
use tokio::task::spawn_blocking;

use crate::admission::{AdmissionMetrics, Services};
use crate::checkpointer::{self, Checkpointer};
use crate::clients::{ClientListeners, memory_limits};
use crate::counter_store::CounterStore;
use crate::key_inputs::KeyInputs;
use crate::limiter::{self, Limiter};
use crate::metrics::Metrics;
use crate::rule_store::{self, RuleStore};
use crate::settings::{MemberSettings, Mode};
use crate::status::StatusReporter;
use crate::{KIND, grpc, peers};

/// Runs the member until shutdown.
pub async fn run(settings: MemberSettings) -> anyhow::Result<()> {
    let member = Member::start(KIND, &settings.common)?;
    let (stop, is_standalone) = (&member.stop, settings.mode == Mode::Standalone);
    client_memory::configure(memory_limits(&settings));
    match &settings.data_dir {
        // Without a Raft log, a full volume only stops the checkpoints, so it needs no reserve.
        Some(dir) if is_standalone => {
            let volume = member.open_volume(dir, 0).await?;
            volume.export_free_bytes(&member.registry)?;
        }
        Some(dir) => drop(member.open_volume(dir, DEFAULT_RESERVE_BYTES).await?),
        None => {}
    }
    let clients = ClientListeners::new(&member, &settings)?;
    let rules = rule_store::open(settings.rules_file.as_deref())?;
    let health = member.bind_health().await?;

    let metrics = Metrics::new(&member.registry)?;
    let store = Arc::new(CounterStore::new(settings.max_counters));
    let (rules, checkpointer) = match &settings.data_dir {
        _ if !is_standalone => {
            let secret = ring::secret(&settings.common.cluster);
            let rules = RuleStore::new(rules, secret, metrics.clone());
            (Arc::new(rules), None)
        }
        Some(dir) => {
            let (rules, checkpointer) = restore(dir, rules, &store, metrics.clone()).await?;
            (rules, Some(checkpointer))
        }
        None => {
            let inputs = KeyInputs::new(rules.clone());
            let rules = RuleStore::with_key_inputs(rules, inputs, metrics.clone());
            (Arc::new(rules), None)
        }
    };
    let data_id = (checkpointer.is_some()).then(|| Checkpoint::data_id(rules.key_inputs().secret));
    if let Some(file) = settings.rules_file.clone().map(WatchedFile::new) {
        tokio::spawn(required(
            "rules reload",
            rule_store::watch(Arc::clone(&rules), file, is_standalone),
        ));
    }
    let (cluster, group) = match is_standalone {
        true => (None, None),
        false => Some(peers::start(&member, &settings, &store, &rules).await?).unzip(),
    };
    let peers = cluster.as_ref().map(|it| &it.peers);
    let store = (store, settings.max_counters);
    let services = Services::new(
        &settings.common.name,
        peers.cloned(),
        AdmissionMetrics::new(&member.registry)?,
    );
    services.start(Arc::clone(&rules));
    let limiter = Arc::new(Limiter::new(
        rules,
        store,
        peers.cloned(),
        services,
        metrics,
    ));
    let heartbeat = member.heartbeat.clone();
    tokio::spawn(required(
        "counter expiry",
        limiter::tick(Arc::clone(&limiter), heartbeat),
    ));
    let status = StatusReporter::new(
        &member,
        Arc::clone(&limiter),
        data_id,
        peers.zip(group.as_ref()),
    );
    let (status, grpc) = (Arc::new(status), clients.health.clone());
    tokio::spawn(quorate_grpc::tools::report_health(
        grpc,
        &grpc::SERVICES,
        Arc::clone(&status),
        stop.clone(),
    ));
    member.serve_health(health, Arc::clone(&status));

    let open = async {
        OptionFuture::from(peers.map(|it| it.wait_until_ready())).await;
        let redis = clients.open(&member, &settings, limiter).await?;
        status.opened();
        anyhow::Ok(redis)
    };
    let served = async {
        let redis = stop.run_until_cancelled(open).await.transpose()?;
        let leave = async {
            stop.cancelled().await;
            let left = OptionFuture::from(peers.map(|it| it.leave()));
            let (_, drained) = tokio::join!(left, OptionFuture::from(redis));
            drained.unwrap_or(Ok(()))
        };
        member.serve(leave, pending()).await?;
        let in_cluster = cluster.as_ref().map(|it| &it.checkpointer);
        OptionFuture::from(in_cluster.or(checkpointer.as_ref()).map(Checkpointer::save)).await;
        Ok(())
    };
    MetadataGroup::run_until(group, served).await
}

/// Restores a standalone member's counters from its volume, and starts to checkpoint them.
async fn restore(
    data_dir: &Path,
    set: RuleSet,
    store: &Arc<CounterStore>,
    metrics: Metrics,
) -> anyhow::Result<(Arc<RuleStore>, Arc<Checkpointer>)> {
    let file = Checkpoint::new(Arc::new(RealFs::open(data_dir).context("data-dir")?));
    let store = Arc::clone(store);
    let (rules, checkpointer) = spawn_blocking(move || {
        let inputs = KeyInputs::restore(&file, set.clone());
        let rules = Arc::new(RuleStore::with_key_inputs(set, inputs, metrics));
        let checkpointer = Checkpointer::standalone(file, store, Arc::clone(&rules));
        checkpointer.restore();
        (rules, Arc::new(checkpointer))
    })
    .await?;
    // A crash before the first checkpoint would otherwise look like a lost volume.
    checkpointer.save().await;
    let run = checkpointer::run(Arc::clone(&checkpointer));
    tokio::spawn(required("checkpoints", run));
    Ok((rules, checkpointer))
}

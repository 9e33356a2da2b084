//! Opens a RaftCluster member's data directory and starts its Raft group.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use quorate_member_runtime::Member;
use quorate_multi_raft::data::{self, Data};
use quorate_multi_raft::{Handle, Options, Running, TransportLimits};
use quorate_multi_raft_core::Config;
use quorate_raft::MemberAddress;
use quorate_rocks::{CachedStore, RocksOptions, RocksStore, StoreSpace};
use quorate_server_base::fd_limit::{FdLimit, FdLimitTooLow};
use quorate_server_base::http_listeners::ADMIN_MAX_FDS;
use quorate_store::Disk;
use tokio::net::TcpListener;

use crate::GROUP;
use crate::build_variant::Build;
use crate::memory::MemoryPlan;
use crate::replica::Replica;
use crate::settings::MemberSettings;

/// A batch costs every member an fsync and several wake-ups, far more than one more request in it.
const BATCH_DELAY: Duration = Duration::from_millis(4);

/// etcd's alert takes the 99th percentile of five minutes, so a single slow probe does not count.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Each truncation of the Raft log flushes a small table, and each L0 compaction rewrites the level
/// below. So L0 collects more tables, and that level stays small. Tables end where the row type
/// changes, which is the tenth byte of a key. So old history is not rewritten along with the
/// current keys. The low multiplier trades some disk space for less write amplification.
const COMPACTION_OPTIONS: &str = "level0_file_num_compaction_trigger=8;\
    max_bytes_for_level_base=4M;max_bytes_for_level_multiplier=4;target_file_size_base=8M;\
    sst_partitioner_factory={id=SstPartitionerFixedPrefixFactory;length=10}";

/// Extra slots in the group's queue, so that admin requests and the liveness probe get through under load.
const RESERVED_REQUESTS: usize = 64;

/// The store's files and their disk. A member that starts damaged has none.
#[derive(Clone)]
pub struct Storage {
    pub space: StoreSpace,
    pub disk: Disk,
}

/// The division of the process's file descriptors.
#[derive(Clone, Copy)]
pub struct FdBudget {
    tables: usize,
    peers: usize,
    /// The limit on the connections of each client port.
    pub clients: usize,
}

impl FdBudget {
    /// Raises the open-file limit and divides it.
    pub fn new(settings: &MemberSettings) -> Result<Self, FdLimitTooLow> {
        let descriptors = FdLimit::raise();
        let tables = usize::try_from(RocksOptions::default().max_open_files).unwrap_or_default();
        let tables = descriptors.share(tables, 4);
        let peers = descriptors.share(TransportLimits::default().incoming_connections, 8);
        // The admin and health listeners.
        let reserved = tables + peers + 2 * ADMIN_MAX_FDS;
        let ports = 1 + usize::from(settings.etcd_port.is_some());
        Ok(Self {
            tables,
            peers,
            clients: descriptors.max_clients(reserved, ports * settings.max_connections)? / ports,
        })
    }
}

/// Starts the group. Peers connect to `listener`. The returned [`Data`] holds the lock on the data directory.
pub async fn start(
    member: &Member,
    settings: &MemberSettings,
    build: Build,
    fd_budget: FdBudget,
    replica: Arc<Replica>,
    listener: TcpListener,
) -> anyhow::Result<(Handle, Running, Data, Option<Storage>)> {
    let (opened, observer) = (settings.clone(), replica.clone());
    let (data, space) =
        tokio::task::spawn_blocking(move || open_data(&opened, build, fd_budget, observer))
            .await??;
    let info = &member.info;
    tracing::info!(version = info.version, name = info.name, cluster = info.cluster, incarnation = %data.disks.identity.id, "starting");
    let volume = member.volume()?;
    if let Some(space) = &space {
        volume.add_store(space.clone());
    }
    let options = Options {
        free_space: Some(volume.free_space()),
        probe_interval: settings.etcd_port.map(|_| PROBE_INTERVAL),
        ..options(member, settings, build, fd_budget)
    };
    let disks = data.disks.clone();
    let started = member.start_groups(options, disks, replica, listener);
    let (handle, running) = started.await.with_context(|| {
        let dir = settings.data_dir.display();
        format!("data-dir: the member cannot start on {dir}; check the disk and its free space")
    })?;
    let storage = space.map(|space| Storage {
        space,
        disk: data.disks.disk.clone(),
    });
    Ok((handle, running, data, storage))
}

/// Rebuilds the group, if the settings name this disk's earlier member as the survivor.
pub async fn rebuild(handle: Handle, settings: &MemberSettings) -> anyhow::Result<()> {
    let Some(survivor) = settings.survivor() else {
        return Ok(());
    };
    let dir = settings.data_dir.clone();
    let rebuild = move || {
        handle.rebuild(GROUP, &dir, survivor, |dir| {
            RocksStore::open(dir, &RocksOptions::default())
        })
    };
    tokio::task::spawn_blocking(rebuild)
        .await?
        .context("the rebuild failed; it needs room for a second copy of the data")
}

/// Opens the data directory. Blocks.
fn open_data(
    settings: &MemberSettings,
    build: Build,
    fd_budget: FdBudget,
    replica: Arc<Replica>,
) -> anyhow::Result<(Data, Option<StoreSpace>)> {
    let memory = MemoryPlan::new(settings.common.memory_budget());
    let options = RocksOptions {
        max_open_files: i32::try_from(fd_budget.tables)?,
        block_cache_bytes: memory.block_cache,
        write_buffer_bytes: memory.write_buffer,
        ..RocksOptions::default()
    };
    let (cluster, name) = (&settings.common.cluster, &settings.common.name);
    if let Some(survivor) = settings.survivor() {
        quorate_multi_raft::retire_survivor(&settings.data_dir, cluster, survivor)?;
    }
    let mut space = None;
    let data = data::open(&settings.data_dir, cluster, name, build.wrap_disk, |dir| {
        let store = RocksStore::open_tuned(dir, &options, COMPACTION_OPTIONS)?;
        space = Some(store.space());
        replica.observe(Box::new(CachedStore::new(store, memory.row_cache)))
    })?;
    Ok((data, space))
}

fn options(
    member: &Member,
    settings: &MemberSettings,
    build: Build,
    fd_budget: FdBudget,
) -> Options {
    let member_address = MemberAddress {
        name: settings.common.name.clone(),
        address: settings.common.peer_address.clone(),
    };
    let memory = MemoryPlan::new(settings.common.memory_budget());
    let core = Config {
        election_timeout: Duration::from_millis(settings.election_timeout_ms),
        heartbeat_interval: Duration::from_millis(settings.heartbeat_interval_ms),
        lag_bound_entries: settings.lag_bound_entries,
        max_pending_requests: settings.max_pending_requests + RESERVED_REQUESTS,
        max_pending_bytes: settings
            .max_pending_command_bytes()
            .min(memory.pending_commands()),
        request_timeout: settings.request_timeout(),
        max_sessions: settings.max_sessions as u64,
        compact_after_entries: settings.compact_after_entries,
        compact_after_bytes: memory.compact_after_bytes(settings.compact_after_bytes),
        max_unapplied_bytes: memory.unapplied_entries,
        keep_entries: settings.keep_entries,
        feature_level: build.feature_level,
        ..Config::new(member_address, fastrand::u64(..))
    };
    let mut cluster = settings.common.cluster.clone();
    if build.has_wrong_cluster_id {
        cluster += "-of-another";
    }
    Options {
        resolver: Arc::clone(&member.resolver),
        tls: member.info.tls.clone(),
        batch_delay: BATCH_DELAY,
        transport: TransportLimits {
            incoming_connections: fd_budget.peers,
            ..TransportLimits::default()
        },
        ..Options::new(cluster, core, settings.common.bind_address)
    }
}

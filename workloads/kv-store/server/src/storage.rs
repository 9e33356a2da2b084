//! Opens the data directory with its two RocksDB stores, and starts the Raft groups on it.

use std::sync::Arc;

use anyhow::Context;
use quorate_kv_store_core::Machine;
use quorate_kv_store_core::node::{MAX_MESSAGE_BYTES, Node, Time};
use quorate_member_runtime::Member;
use quorate_member_runtime::volume::Volume;
use quorate_multi_raft::data::{self, Data};
use quorate_multi_raft::{Handle, Options, Running, TransportLimits};
use quorate_multi_raft_core::{Config, metadata};
use quorate_rocks::{CachedStore, RocksOptions, RocksStore};
use quorate_server_base::fd_limit::{FdLimit, FdLimitTooLow};
use quorate_server_base::http_listeners::ADMIN_MAX_FDS;
use quorate_store::{MapStore, StateError, StateStore};
use tokio::net::TcpListener;

use crate::settings::MemberSettings;

/// The directory of the pending eventual writes.
const PENDING: &str = "pending";
const PENDING_OPEN_FILES: i32 = 64;
/// The node limits its own queues, so this only has to exceed what they can hold.
const MAX_RAFT_REQUESTS: usize = 1 << 16;

/// The division of the process's file descriptors.
#[derive(Clone, Copy)]
pub struct FdBudget {
    tables: usize,
    /// The limit on inbound connections, for Raft and for the bus each.
    pub peers: usize,
    /// The limit on the connections of each client port.
    pub clients: usize,
}

impl FdBudget {
    /// Raises the open-file limit and divides it.
    pub fn new(settings: &MemberSettings) -> Result<Self, FdLimitTooLow> {
        let limit = FdLimit::raise();
        let tables = limit.share(RocksOptions::default().max_open_files as usize, 8);
        let peers = limit.share(TransportLimits::default().incoming_connections, 32);
        let reserved = tables + PENDING_OPEN_FILES as usize + 4 * peers + 2 * ADMIN_MAX_FDS;
        let clients = limit
            .max_clients(reserved, 2 * settings.max_connections)?
            .div_ceil(2);
        Ok(Self {
            tables,
            peers,
            clients,
        })
    }
}

/// The open data directory.
pub struct Storage {
    pub data: Data,
    pub pending: Arc<dyn StateStore>,
}

impl Storage {
    /// Blocks. If either store is damaged, both stay closed and the member reports the damage.
    pub fn open(settings: &MemberSettings, fds: FdBudget, volume: &Volume) -> anyhow::Result<Self> {
        let memory = settings.memory();
        let pending_options = RocksOptions {
            block_cache_bytes: memory.pending_block_cache,
            write_buffer_bytes: memory.pending_memtable,
            max_open_files: PENDING_OPEN_FILES,
            write_ahead_log: true,
        };
        let options = RocksOptions {
            block_cache_bytes: memory.block_cache,
            write_buffer_bytes: memory.memtable,
            max_open_files: fds.tables as i32,
            ..RocksOptions::default()
        };
        let mut pending: Arc<dyn StateStore> = Arc::new(MapStore::default());
        let (dir, common) = (&settings.data_dir, &settings.common);
        let data = data::open(
            dir,
            &common.cluster,
            &common.name,
            |disk| disk,
            |state| {
                // The pending store is created first, so it cannot be missing after a crash.
                if state.exists() && !dir.join(PENDING).exists() {
                    return Err(StateError::Corrupt(format!(
                        "the folder `{PENDING}` is missing"
                    )));
                }
                let opened = RocksStore::open(&dir.join(PENDING), &pending_options)?;
                let state = RocksStore::open(state, &options)?;
                volume.add_store(opened.space());
                volume.add_store(state.space());
                pending = Arc::new(opened);
                Ok(Arc::new(CachedStore::new(state, memory.row_cache)))
            },
        )?;
        Ok(Self { data, pending })
    }

    /// Reads the pending writes. Blocks. Corruption marks the member as damaged.
    pub fn recover_node(
        &mut self,
        settings: &MemberSettings,
        time: Time,
    ) -> Result<Node, StateError> {
        let disks = &mut self.data.disks;
        let open = |pending| {
            Node::new(
                settings.node_config(),
                disks.identity.id,
                Arc::clone(&disks.store),
                pending,
                time,
            )
        };
        match open(Arc::clone(&self.pending)) {
            Err(StateError::Corrupt(why)) => {
                disks.identity.damage =
                    Some(format!("the pending writes cannot be trusted: {why}"));
                open(Arc::new(MapStore::default()))
            }
            result => result,
        }
    }

    /// Starts the Raft groups. Peers connect to `listener`.
    pub async fn start_groups(
        &self,
        member: &Member,
        settings: &MemberSettings,
        fds: FdBudget,
        listener: TcpListener,
    ) -> anyhow::Result<(Handle, Running)> {
        let defaults = Config::new(settings.address(), fastrand::u64(..));
        let core = Config {
            metadata_group: Some(metadata::GROUP),
            feature_level: member.info.feature_level,
            max_log_bytes: settings.memory().raft_logs as u64,
            max_pending_requests: MAX_RAFT_REQUESTS,
            max_pending_bytes: 8 * MAX_MESSAGE_BYTES,
            // A command that timed out here would be proposed again, and be just as slow.
            request_timeout: defaults.request_timeout.max(settings.request_timeout()),
            ..defaults
        };
        let options = Options {
            resolver: Arc::clone(&member.resolver),
            tls: member.info.tls.clone(),
            free_space: Some(member.volume()?.free_space()),
            transport: TransportLimits {
                incoming_connections: fds.peers,
                // A command may fill a little less than half a frame.
                max_frame_bytes: MAX_MESSAGE_BYTES * 9 / 4,
                ..TransportLimits::default()
            },
            ..Options::new(&settings.common.cluster, core, settings.common.bind_address)
        };
        let disks = self.data.disks.clone();
        member
            .start_groups(options, disks, Arc::new(Machine), listener)
            .await
            .context("data-dir: the member cannot start; check the disk and its free space")
    }
}

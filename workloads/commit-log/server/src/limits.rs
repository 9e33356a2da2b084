//! The broker's limits on client connections and memory, derived from its settings and the open-file limit.

use quorate_commit_log_core::{MAX_EXEMPT_PARTITIONS, Tuning};
use quorate_server_base::client_memory::Limits;
use quorate_server_base::fd_limit::{FdLimit, FdLimitTooLow};
use quorate_server_base::http_listeners::ADMIN_MAX_FDS;

use crate::settings::MemberSettings;

/// File descriptors reserved in a cluster for the operator, the metadata group and the other brokers.
const DESCRIPTORS_OF_CLUSTER: usize = ADMIN_MAX_FDS + 512;
/// Limit on HTTP connections. Every serializer keeps one to the schema registry for a while.
pub const HTTP_MAX_CONNECTIONS: usize = 512;
/// A partition has two handles to its active segment and one to its recovery point file.
const DESCRIPTORS_OF_PARTITION: usize = 3;
/// The queue to another broker holds this multiple of the largest request plus the largest response.
const PEER_QUEUE_FACTOR: usize = 2;

/// Shares of the memory budget, in percent. The rest is for partitions, groups and offsets.
const CONNECTIONS_SHARE: u8 = 20;
const REQUESTS_SHARE: u8 = 16;
const REPLIES_SHARE: u8 = 16;
const PRODUCERS_SHARE: u8 = 25;
const CLEANER_SHARE: u8 = 12;
const INDEXES_SHARE: u8 = 5;

/// Raises the open-file limit, and returns how many client connections it allows.
pub fn max_clients(settings: &MemberSettings) -> Result<usize, FdLimitTooLow> {
    let mut reserved = 2 * ADMIN_MAX_FDS
        + HTTP_MAX_CONNECTIONS
        + (settings.partitions_per_broker + MAX_EXEMPT_PARTITIONS) * DESCRIPTORS_OF_PARTITION;
    if settings.brokers > 1 {
        reserved += DESCRIPTORS_OF_CLUSTER;
    }
    FdLimit::raise().max_clients(reserved, settings.max_clients)
}

/// The memory for the clients of all listeners.
pub fn client_memory(settings: &MemberSettings) -> Limits {
    let budget = settings.common.memory_budget();
    Limits {
        connections: budget.share(CONNECTIONS_SHARE),
        requests: budget.share(REQUESTS_SHARE),
        replies: budget.share(REPLIES_SHARE),
    }
}

/// The limit on the bytes queued for another broker. It has room for replication besides all the
/// requests and responses that are relayed for clients.
pub fn max_peer_queue_bytes(settings: &MemberSettings) -> usize {
    let clients = client_memory(settings);
    let replication = PEER_QUEUE_FACTOR * (settings.max_request_bytes + settings.max_fetch_bytes);
    replication.max(clients.requests + clients.replies)
}

/// The memory limits of the logs and their compaction.
pub fn tuning(settings: &MemberSettings) -> Tuning {
    let budget = settings.common.memory_budget();
    Tuning {
        max_producers: budget.share(PRODUCERS_SHARE) / Tuning::BYTES_PER_PRODUCER,
        max_offset_map_bytes: budget.share(CLEANER_SHARE),
        max_index_bytes: budget.share(INDEXES_SHARE),
        ..Tuning::default()
    }
}

//! The broker's limits on client connections and memory, derived from its settings and the open-file limit.

use quorate_server_base::fd_limit::{FdLimit, FdLimitTooLow};
use quorate_server_base::http_listeners::ADMIN_MAX_FDS;

use crate::settings::MemberSettings;

/// File descriptors reserved in a cluster for the operator, the metadata group and the other brokers.
const DESCRIPTORS_OF_CLUSTER: usize = ADMIN_MAX_FDS + 512;
/// Limit on HTTP connections. Every serializer keeps one to the schema registry for a while.
pub const HTTP_MAX_CONNECTIONS: usize = 512;
/// A partition has two handles to its active segment and one to its recovery point file.
const DESCRIPTORS_OF_PARTITION: usize = 3;
/// The connections' memory budget, as a multiple of the largest request plus the largest response.
const BUDGET_FACTOR: usize = 4;
/// The minimum budget, because many small requests also add up.
const MIN_BUDGET_BYTES: usize = 64 << 20;

/// Raises the open-file limit, and returns how many client connections it allows.
pub fn max_clients(settings: &MemberSettings) -> Result<usize, FdLimitTooLow> {
    let mut reserved = 2 * ADMIN_MAX_FDS
        + HTTP_MAX_CONNECTIONS
        + settings.partitions_per_broker * DESCRIPTORS_OF_PARTITION;
    if settings.brokers > 1 {
        reserved += DESCRIPTORS_OF_CLUSTER;
    }
    FdLimit::raise().max_clients(reserved, settings.max_clients)
}

/// The limit on the request and response bytes that all connections buffer.
pub fn max_held_bytes(settings: &MemberSettings) -> usize {
    MIN_BUDGET_BYTES.max(BUDGET_FACTOR * (settings.max_request_bytes + settings.max_fetch_bytes))
}

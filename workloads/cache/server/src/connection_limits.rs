//! Divides the Cache server's open-file limit between Redis clients, HTTP clients and the cluster.

use quorate_server_base::fd_limit::{FdLimit, FdLimitTooLow};
use quorate_server_base::http_listeners::ADMIN_MAX_FDS;

use crate::backends::OriginClient;
use crate::settings::{MemberSettings, Mode};

/// File descriptors for the health and admin listeners and the Raft member's storage.
const CLUSTER_FDS: usize = 2 * ADMIN_MAX_FDS + 256;
/// File descriptors per peer: two bus connections in each direction, and a stale one after a restart.
const FDS_PER_PEER: usize = 5;
/// Descriptors are reserved for this many members. Larger clusters need a file limit above what clients may use.
const RESERVED_PEERS: usize = 64;
/// The maximum number of HTTP connections. They get at most an eighth of the file limit.
const MAX_HTTP_CONNECTIONS: usize = 4096;
const HTTP_FD_DIVISOR: usize = 8;
/// One HTTP connection is allowed per this much memory. Its buffers take a third of that.
const MEMORY_PER_HTTP_CONNECTION: u64 = 128 << 10;

/// The maximum numbers of client connections.
pub struct ConnectionLimits {
    pub redis: usize,
    pub http: usize,
}

impl ConnectionLimits {
    /// Raises the open-file limit and divides it.
    pub fn new(settings: &MemberSettings) -> Result<Self, FdLimitTooLow> {
        let reserved = match settings.mode {
            Mode::Cluster | Mode::Replicated => CLUSTER_FDS + FDS_PER_PEER * RESERVED_PEERS,
            Mode::Standalone => ADMIN_MAX_FDS,
        };
        let reserved = reserved
            + settings.origins().map_or(0, |all| all.len()) * OriginClient::MAX_CONNECTIONS;
        let descriptors = FdLimit::raise();
        let http =
            MAX_HTTP_CONNECTIONS.min((settings.memory_bytes / MEMORY_PER_HTTP_CONNECTION) as usize);
        let http = descriptors.share(settings.max_clients.min(http), HTTP_FD_DIVISOR);
        // A replica has its own clients, and two sockets for each that it forwards.
        let per_client = if settings.mode == Mode::Replicated {
            3
        } else {
            1
        };
        let wanted = settings.max_clients * per_client;
        let redis = descriptors
            .max_clients(reserved + http + ADMIN_MAX_FDS, wanted)?
            .div_ceil(per_client);
        Ok(Self { redis, http })
    }
}

//! Build variants of the RaftCluster server: the hooks by which test builds differ from the released one.

use std::time::Duration;

use axum::Router;
use quorate_member_runtime::Kind;
use quorate_store::Disk;

use crate::VERSION;

/// The properties of a build. The default is the released one. Upgrade and power-loss tests use the variants in `examples/`,
/// which no setting of a released member can select.
#[derive(Clone, Copy, Debug)]
pub struct Build {
    pub version: &'static str,
    /// The highest feature level that it knows.
    pub feature_level: u32,
    /// Wraps the disk.
    pub wrap_disk: fn(Disk) -> Disk,
    /// Wraps the client routes.
    pub wrap_routes: fn(Router) -> Router,
    /// If set, the member is never ready, for this reason.
    pub unready: Option<&'static str>,
    /// Whether it uses a wrong cluster ID, so that its peers reject it.
    pub has_wrong_cluster_id: bool,
}

impl Build {
    pub(crate) fn kind(&self) -> Kind {
        Kind {
            name: "RaftCluster",
            version: self.version,
            feature_level: self.feature_level,
            stalled_after: Duration::from_secs(60),
            requires_peer_name: true,
        }
    }
}

impl Default for Build {
    fn default() -> Self {
        Self {
            version: VERSION,
            feature_level: quorate_raft_cluster_core::BOUNDED_DELETE_LEVEL,
            wrap_disk: |disk| disk,
            wrap_routes: |routes| routes,
            unready: None,
            has_wrong_cluster_id: false,
        }
    }
}

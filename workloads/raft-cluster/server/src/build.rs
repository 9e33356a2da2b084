//! What makes one build of a member another than the next.

use axum::Router;
use quorate_store::Disk;

use crate::VERSION;

/// A build. What ships is the default; whoever tests upgrades and lost power starts others, which are made in
/// `examples/` and of which no setting of a shipped member knows.
#[derive(Clone, Copy, Debug)]
pub struct Build {
    /// Its version.
    pub version: &'static str,
    /// The highest feature level that it knows (DESIGN, section 4).
    pub feature_level: u32,
    /// What lies between it and its disk.
    pub seam: fn(Disk) -> Disk,
    /// What lies between it and its clients.
    pub answers: fn(Router) -> Router,
    /// Why it is never ready.
    pub unready: Option<&'static str>,
    /// Whether its peers take it for a stranger.
    pub is_stranger: bool,
}

impl Default for Build {
    fn default() -> Self {
        Self {
            version: VERSION,
            feature_level: 1,
            seam: |disk| disk,
            answers: |routes| routes,
            unready: None,
            is_stranger: false,
        }
    }
}

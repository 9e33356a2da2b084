//! Where a Cache member reads values that are not in memory: the tier's file and HTTP origins.

mod log_writer;
mod origin;
mod origin_url;
mod tier_file;

use std::sync::Arc;

pub use log_writer::LogWriter;
pub use origin::{OriginClient, OriginError, OriginMetrics};
pub use tier_file::TierFile;

/// The backends that the engine's settings name.
#[derive(Default)]
pub struct Backends {
    /// The second tier.
    pub tier: Option<Arc<TierFile>>,
    /// In the order of the engine's origins.
    pub origins: Vec<Arc<OriginClient>>,
}

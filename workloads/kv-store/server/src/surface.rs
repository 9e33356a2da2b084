//! The routes and metrics of a KvStore, for the compatibility check.

use quorate_server_base::surface::Surface;

use crate::metrics::RequestMetrics;
use crate::{admin, http};

/// Adds the routes and metrics to `surface`.
pub fn describe(surface: &mut Surface) -> anyhow::Result<()> {
    quorate_multi_raft::surface::describe(surface)?;
    quorate_member_runtime::backup::surface::describe_group(surface)?;
    surface.routes(http::table());
    surface.routes(admin::table());
    RequestMetrics::new(&surface.registry)?;
    crate::node_metrics::register(&surface.registry)?;
    Ok(())
}

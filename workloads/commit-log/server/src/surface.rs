//! The routes and metrics of a CommitLog, for the compatibility check.

use quorate_server_base::surface::Surface;

use crate::data::Metrics;
use crate::{cluster, disk_space, http};

/// Adds the routes and metrics to `surface`.
pub fn describe(surface: &mut Surface) -> anyhow::Result<()> {
    quorate_multi_raft::surface::describe(surface)?;
    quorate_member_runtime::backup::surface::describe(surface)?;
    surface.routes(http::table());
    surface.routes(cluster::admin_table());
    Metrics::new(&surface.registry, 0)?;
    disk_space::gauge(&surface.registry)?;
    Ok(())
}

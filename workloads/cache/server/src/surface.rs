//! The routes and metrics of a Cache, for the compatibility check.

use quorate_server_base::surface::Surface;

use crate::backends::OriginMetrics;
use crate::data::Metrics;
use crate::persistence::PersistenceMetrics;
use crate::{cluster, http};

/// Adds the routes and metrics to `surface`.
pub fn describe(surface: &mut Surface) -> anyhow::Result<()> {
    quorate_multi_raft::surface::describe(surface)?;
    surface.routes(http::table());
    surface.routes(cluster::admin_table());
    Metrics::new(&surface.registry)?;
    OriginMetrics::new(&surface.registry, "")?;
    PersistenceMetrics::new(&surface.registry)?;
    quorate_member_runtime::backup::surface::describe(surface)?;
    Ok(())
}

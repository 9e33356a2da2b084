//! The routes and metrics of a StreamProcessor, for the compatibility check.

use std::time::Duration;

use quorate_server_base::surface::Surface;

use crate::job_metrics::JobMetrics;
use crate::metrics::RequestMetrics;
use crate::{coordinator, http};

/// Adds the routes and metrics to `surface`.
pub fn describe(surface: &mut Surface) -> anyhow::Result<()> {
    quorate_multi_raft::surface::describe(surface)?;
    quorate_member_runtime::backup::surface::describe_group(surface)?;
    surface.routes(http::table());
    surface.routes(coordinator::table());
    RequestMetrics::new(&surface.registry)?;
    JobMetrics::new(&surface.registry, Duration::ZERO)?;
    Ok(())
}

//! The routes and metrics of a JobQueue, for the compatibility check.

use quorate_server_base::surface::Surface;

use super::metrics::Metrics;
use super::{agents, files, http, rollout};

/// Adds the routes and metrics to `surface`.
pub fn describe(surface: &mut Surface) -> anyhow::Result<()> {
    quorate_multi_raft::surface::describe(surface)?;
    quorate_member_runtime::backup::surface::describe_group(surface)?;
    surface.routes(http::table(None));
    surface.routes(files::bus_routes::table());
    surface.routes(rollout::table());
    surface.route("ANY", agents::ROUTE);
    Metrics::new(&surface.registry)?;
    Ok(())
}

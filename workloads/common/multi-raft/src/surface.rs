//! The routes and metrics of a Raft group, for the compatibility check.

use quorate_server_base::surface::Surface;

use crate::access::GroupHandle;
use crate::admin;
use crate::metrics::Metrics;

/// Adds the routes and metrics to `surface`.
pub fn describe(surface: &mut Surface) -> prometheus::Result<()> {
    surface.routes(admin::table::<GroupHandle>());
    Metrics::new(&surface.registry)?;
    Ok(())
}

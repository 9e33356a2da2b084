//! The routes and metrics of a RateLimiter, for the compatibility check.

use quorate_server_base::surface::Surface;

use crate::admission::{AdmissionMetrics, ext_proc};
use crate::metrics::Metrics;
use crate::{grpc, http, peers};

/// Adds the routes and metrics to `surface`.
pub fn describe(surface: &mut Surface) -> anyhow::Result<()> {
    quorate_multi_raft::surface::describe(surface)?;
    quorate_grpc::tools::describe(surface);
    surface.routes(http::table());
    surface.routes(grpc::table());
    surface.routes(ext_proc::table());
    AdmissionMetrics::new(&surface.registry)?;
    Metrics::new(&surface.registry)?;
    peers::fallback_counter(&surface.registry)?;
    Ok(())
}

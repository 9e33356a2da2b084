//! etcd's v3 API, over gRPC and as JSON.
//!
//! `listener` serves connections. `grpc` and `gateway` turn a request into a `Call` of one of the
//! `methods`. Each service has a file of handlers, which reach the Raft group through `Server`.

mod auth;
mod call;
mod cluster;
mod dispatch;
mod election;
mod encoding;
mod error;
mod gateway;
mod grpc;
mod horizon;
mod json;
mod kv;
mod large_delete;
mod lease;
mod listener;
mod maintenance;
mod member_metrics;
mod methods;
mod metric_alias;
mod metrics;
mod range;
mod server;
mod snapshot;
mod stalls;
mod watch;
mod write_reply;

use quorate_multi_raft::GroupMetrics;
use quorate_server_base::metrics::Registry;
use quorate_server_base::surface::Surface;

pub use self::listener::serve;
pub use self::member_metrics::export_member_metrics;
pub use self::server::Server;

/// The release of etcd whose API is served. Clients enable features by it.
const VERSION: &str = "3.6.0";

/// Adds the routes and metrics to `surface`.
pub fn describe(surface: &mut Surface) -> anyhow::Result<()> {
    metrics::Metrics::new(&surface.registry)?;
    member_metrics::MemberMetrics::new(&surface.registry, &GroupMetrics::new(&Registry::new())?)?;
    quorate_grpc::tools::describe(surface);
    surface.routes(gateway::table()?);
    for method in methods::METHODS {
        surface.route("POST", method.path);
    }
    Ok(())
}

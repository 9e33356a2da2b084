//! The routes and metrics of a server binary, in all its modes. `cargo xtask gen` records them and
//! fails if one disappears.

use std::process::ExitCode;

use crate::health::{self, StatusSource};
use crate::http::metrics::HttpMetrics;
use crate::http::route_table::RouteTable;
use crate::metrics::{self, Registry};
use crate::serve::ConnectionMetrics;
use crate::tls;

/// It is absent from `--help`, so it is not part of the recorded surface itself.
const FLAG: &str = "--print-surface";

/// Collects route tables and metrics without starting a member.
pub struct Surface {
    /// Whatever is registered here is listed.
    pub registry: Registry,
    routes: Vec<String>,
}

/// Adds a kind's own routes and metrics to those of every server.
pub type Describe = fn(&mut Surface) -> anyhow::Result<()>;

impl Surface {
    /// Adds the routes of a table.
    pub fn routes<S>(&mut self, table: RouteTable<S>) {
        self.routes.extend(table.entries);
    }

    /// Adds a route whose handler exists only in a running member.
    pub fn route(&mut self, method: &str, path: &str) {
        self.routes.push(format!("{method} {path}"));
    }
}

/// Prints the surface and returns an exit code, if the first argument is `--print-surface`.
pub fn print_if_requested(describe: Describe) -> Option<ExitCode> {
    if std::env::args_os().nth(1)? != FLAG {
        return None;
    }
    if let Err(error) = print(describe) {
        eprintln!("cannot list the routes and metrics: {error:#}");
        return Some(ExitCode::FAILURE);
    }
    Some(ExitCode::SUCCESS)
}

fn print(describe: Describe) -> anyhow::Result<()> {
    let registry = metrics::registry("", "")?;
    ConnectionMetrics::new(&registry)?;
    HttpMetrics::new(&registry)?;
    metrics::register(&registry, tls::expiry_gauge())?;
    let routes = health::table::<std::sync::Arc<dyn StatusSource>>().entries;
    let mut surface = Surface { registry, routes };
    describe(&mut surface)?;
    for route in surface.routes {
        println!("route {route}");
    }
    for metric in surface.registry.entries() {
        println!("metric {metric}");
    }
    Ok(())
}

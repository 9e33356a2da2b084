//! Benchmarks quorate-net: CNI ADD beside the reference plugins, and an endpoint change and memory beside kube-proxy.
//!
//! A real API server, the proxies and the clients all run in one new network namespace, which has no link to the machine's.

mod add;
mod node;
mod services;

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use quorate_cluster::pod_network;
use quorate_devtools::shipped::Profile;

use crate::output::Output;
use crate::usage;
use node::Node;

/// Measures quorate-net beside the reference CNI plugins and kube-proxy in nftables mode. Needs root, and the packages
/// containernetworking-plugins and nftables.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  cargo xtask bench net --services 500 --changes 5")]
pub struct Bench {
    /// The number of pods that each plugin adds.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u8).range(1..=250))]
    pods: u8,
    /// Numbers of Services, each with two endpoints.
    #[arg(long, value_delimiter = ',', default_values_t = [500, 5000], value_parser = clap::value_parser!(u16).range(1..=60_000))]
    services: Vec<u16>,
    /// The number of endpoint changes for each proxy and number of Services.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u16).range(1..))]
    changes: u16,
    /// Measure this quorate-net instead of a release build.
    #[arg(long, value_name = "PROGRAM")]
    binary: Option<PathBuf>,
    /// Also write the report to this file.
    #[arg(long)]
    output: Option<PathBuf>,
}

impl Bench {
    /// Runs the benchmark.
    pub fn run(&self, root: &Path) -> Result<()> {
        let agent = match &self.binary {
            Some(binary) => std::path::absolute(binary)?,
            None => pod_network::build(Profile::Release)?,
        };
        let installed = |name| quorate_cluster::installed(root, name);
        let (etcd, api_server) = (installed("etcd")?, installed("kube-apiserver")?);
        let kube_proxy = installed("kube-proxy")?;
        node::in_new_namespace(|| {
            let mut out = Output::default();
            let node = Node::start(&etcd, &api_server, agent)?;
            add::measure(&node, self.pods, &mut out)?;
            let mut counts = self.services.clone();
            counts.sort_unstable();
            services::measure(&node, &kube_proxy, &counts, self.changes, &mut out)?;
            out.line(&format!("\nload average {:.1}", usage::load_average()?))?;
            out.save(self.output.as_deref())
        })
    }
}

/// The median and the maximum, as two columns.
fn summary(milliseconds: &[f64]) -> String {
    let median = crate::statistics::median(milliseconds.iter().copied());
    let max = milliseconds.iter().copied().fold(0.0, f64::max);
    format!("{median:>9.1} {max:>9.1}")
}

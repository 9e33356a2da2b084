//! Comparison servers and the load generator for the rate limiter benchmark.

mod load;
mod serve;

use std::net::SocketAddr;

use clap::Parser;

/// Messages and methods of Envoy's service.
#[allow(clippy::all)]
pub mod envoy {
    tonic::include_proto!("envoy.service.ratelimit.v3");
}

/// The batch service.
#[allow(clippy::all)]
pub mod batch {
    tonic::include_proto!("quorate.ratelimiter.v1");
}

/// The program's modes.
#[derive(Debug, Parser)]
enum Command {
    /// A service that allows everything, to measure gRPC overhead.
    Empty {
        #[arg(long)]
        address: SocketAddr,
    },
    /// Limitador's library.
    Limitador {
        #[arg(long)]
        address: SocketAddr,
        /// How many rules it has.
        #[arg(long)]
        rules: u32,
        /// How many counters.
        #[arg(long)]
        counters: u64,
    },
    /// Generates load and prints the results.
    Load(load::Load),
}

fn main() -> anyhow::Result<()> {
    let command = Command::parse();
    // The same runtime setup as the members.
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.enable_all().build()?.block_on(async {
        match command {
            Command::Empty { address } => serve::run(address, serve::AllowAll).await,
            Command::Limitador {
                address,
                rules,
                counters,
            } => serve::run(address, serve::Limitador::new(rules, counters)?).await,
            Command::Load(load) => load.run().await,
        }
    })
}

//! `quorate-net`: a pod network for development and test clusters. The binary is a CNI plugin when
//! `CNI_COMMAND` is set, and otherwise the agent that runs on every node.
//!
//! | Module | Job |
//! |---|---|
//! | `cni` | connects a pod to its node, and records that in `attachments` |
//! | `rules` | computes the nftables table and the routes from the cluster's objects, without I/O |
//! | `kernel` | links, routes, nftables and conntrack, over netlink |
//! | `agent` | watches the API server, and applies what `rules` computes |
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod agent;
mod attachments;
mod cni;
mod control;
mod files;
mod kernel;
mod rules;

use std::io::IsTerminal;
use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;
use tracing_subscriber::EnvFilter;

/// The client logs each failed request, which the watches report with more context.
const DEFAULT_LOG: &str = "info,kube_client=off";

/// A pod network: CNI plugin, Service proxy and NetworkPolicy enforcement. With CNI_COMMAND set, it
/// acts as the CNI plugin.
#[derive(Debug, Parser)]
#[command(name = "quorate-net", version)]
enum Command {
    /// Runs the agent of this node.
    Agent(agent::Options),
    /// Succeeds if this node's agent has applied the cluster's current rules.
    Status(agent::Folders),
    /// Removes the plugin, the rules, the routes and the pods' links from this node.
    Uninstall(agent::Folders),
    /// Deletes the agents' DaemonSet, and waits until each agent has cleaned up its node.
    DeleteDaemonSet(agent::DeleteDaemonSet),
}

fn main() -> ExitCode {
    if std::env::var_os("CNI_COMMAND").is_some() {
        return cni::main();
    }
    let command = Command::parse();
    tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::try_from_default_env().unwrap_or_else(|_| DEFAULT_LOG.into()))
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr)
        .init();
    if let Err(error) = run(command) {
        eprintln!("error: {error:#}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn run(command: Command) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    match command {
        Command::Agent(options) => runtime.block_on(agent::run(options)),
        Command::Status(folders) => control::Client::connect(&folders.state_dir)?.wait(None),
        Command::Uninstall(folders) => agent::uninstall(&folders),
        Command::DeleteDaemonSet(options) => runtime.block_on(options.run()),
    }
}

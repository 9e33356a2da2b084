//! `quorate net explain`: evaluates the NetworkPolicies of a cluster or of manifests for one connection.

mod args;
mod end;
mod generated;
mod inventory;
mod kinds;
mod policies;
mod report;
mod resolve;
#[cfg(test)]
mod tests;

use anyhow::{Result, bail, ensure};
use quorate_kind_clients::table::printable;
use quorate_net_policy::{Cluster, Explanation, Protocol, explain};

pub(crate) use args::NetArgs;
use args::{Destination, NetCommand, Target};
use end::End;
use inventory::Inventory;
use policies::Policies;

use crate::host::HostArgs;
use crate::manifest;
use crate::output::print_line;

pub(crate) async fn net(host: &HostArgs, args: NetArgs) -> Result<()> {
    let NetCommand::Explain(args) = args.command;
    let manifest = manifest::read_with_namespaces(&args.files)?;
    // An answer from only the readable policies could be wrong.
    ensure!(manifest.errors.is_empty(), manifest.errors.join("; "));
    // `quorate up` enforces no policy, so the only host that can be meant is Kubernetes.
    let client = if args.files.is_empty() || host.is_kubernetes() {
        Some(host.kubernetes_client().await?)
    } else {
        None
    };
    let inventory = Inventory::new(manifest.documents, client, host.namespace.clone());
    let inventory = generated::with_generated(inventory).await?;
    let lines = answer(&inventory, &args.source, &args.destination).await?;
    print_line(printable(&lines.join("\n")));
    Ok(())
}

/// One of the connections that the arguments stand for.
struct Connection<'a> {
    source: &'a End,
    destination: &'a End,
    protocol: Protocol,
    port: u16,
    explanation: Explanation,
}

/// The verdict, then its reasons.
async fn answer(inventory: &Inventory, from: &Target, to: &Destination) -> Result<Vec<String>> {
    let sources = resolve::source(inventory, from).await?;
    let mut destinations = resolve::destination(inventory, to).await?;
    // `web web:80` asks about two pods of a workload, although its template stands for both.
    for (destination, _) in &mut destinations {
        destination.distinguish_from(&sources);
    }
    let ends = || {
        sources
            .iter()
            .chain(destinations.iter().map(|(end, _)| end))
    };
    let namespaces = ends().filter_map(End::namespace).collect();
    let policies = Policies::load(inventory, &namespaces).await?;

    let connections = connections(&policies.cluster, &sources, &destinations, to.protocol);
    let is_allowed = |connection: &&Connection<'_>| connection.explanation.is_allowed();
    let allowed = connections.iter().find(is_allowed);
    let denied = connections.iter().find(|it| !is_allowed(it));
    if let Some((allowed, denied)) = allowed.zip(denied) {
        bail!(
            "the answer depends on the pod, so name one: {} to {} is allowed, and {} to {} is denied",
            allowed.source,
            allowed.destination,
            denied.source,
            denied.destination
        );
    }
    Ok(report::lines(&connections[0], &policies))
}

/// At least one connection.
fn connections<'a>(
    cluster: &Cluster,
    sources: &'a [End],
    destinations: &'a [(End, u16)],
    protocol: Protocol,
) -> Vec<Connection<'a>> {
    let is_one_pair = sources.len() == 1 && destinations.len() == 1;
    let mut connections = Vec::new();
    for source in sources {
        for &(ref destination, port) in destinations {
            // A pod always reaches itself, which says nothing about its workload.
            if !is_one_pair && source.is_same_pod(destination) {
                continue;
            }
            connections.push(Connection {
                source,
                destination,
                protocol,
                port,
                explanation: explain(cluster, source.host(), destination.host(), protocol, port),
            });
        }
    }
    connections
}

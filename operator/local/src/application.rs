//! Pods that run a user's command under `quorate up`, instead of a member binary.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;

use anyhow::Context;
use k8s_openapi::api::core::v1::{Container, Pod};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use crate::images::is_program;

/// The name of an application's container.
const CONTAINER: &str = "app";
/// The name of the port that an application gets as `PORT`.
pub(crate) const PORT_NAME: &str = "http";
/// Substitutes for a port that is in use. They end where Linux's ephemeral ports begin.
const FALLBACK_PORTS: std::ops::Range<u16> = 20_000..32_768;

/// Whether a container runs a user's command.
pub(crate) fn is_application(container: &Container) -> bool {
    container.name == CONTAINER
}

/// The port that [`assign_port`] gave a pod. `None` for a member.
pub(crate) fn assigned_port(pod: &Value) -> Option<u16> {
    let containers = pod["spec"]["containers"].as_array()?;
    let container = containers.iter().find(|it| it["name"] == CONTAINER)?;
    let ports = container["ports"].as_array()?;
    let port = ports.iter().find(|it| it["name"] == PORT_NAME)?;
    port["containerPort"].as_u64()?.try_into().ok()
}

/// Finds a command's program as a shell would. Links stay unresolved, because a Python virtual
/// environment depends on the path by which its interpreter is called.
pub(crate) fn find_program(name: &str) -> anyhow::Result<PathBuf> {
    if name.contains('/') {
        let path = std::path::absolute(name)?;
        anyhow::ensure!(
            is_program(&path),
            "{} is not an executable file; correct spec.command, or start `quorate up` in the application's folder",
            path.display()
        );
        return Ok(path);
    }
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
        .map(|folder| folder.join(name))
        .find(|path| is_program(path))
        .with_context(|| {
            format!("there is no `{name}` on the PATH of `quorate up`; install it, or correct spec.command")
        })
}

/// Moves a new application pod to a free port if its own is in use. A separate address is not
/// enough, because most servers listen on all addresses.
pub(crate) fn assign_port(pod: &mut Pod, address: Ipv4Addr, others: &[Pod]) -> anyhow::Result<()> {
    let mut containers = pod.spec.iter_mut().flat_map(|spec| &mut spec.containers);
    let Some(container) = containers.find(|it| is_application(it)) else {
        return Ok(());
    };
    let mut ports = container.ports.iter_mut().flatten();
    let Some(port) = ports.find(|port| port.name.as_deref() == Some(PORT_NAME)) else {
        return Ok(());
    };
    let old = port.container_port;
    let new = i32::from(free_port(Some(u16::try_from(old)?), address, others)?);
    port.container_port = new;

    let probes = [
        &mut container.startup_probe,
        &mut container.liveness_probe,
        &mut container.readiness_probe,
    ];
    for probe in probes.into_iter().flatten() {
        let http = probe.http_get.iter_mut().map(|it| &mut it.port);
        let tcp = probe.tcp_socket.iter_mut().map(|it| &mut it.port);
        for port in http.chain(tcp).filter(|it| **it == IntOrString::Int(old)) {
            *port = IntOrString::Int(new);
        }
    }
    let variables = container
        .env
        .iter_mut()
        .flatten()
        .filter(|it| it.name == "PORT");
    let scraped = pod
        .metadata
        .annotations
        .as_mut()
        .and_then(|it| it.get_mut("prometheus.io/port"));
    for text in variables.filter_map(|it| it.value.as_mut()).chain(scraped) {
        if text.parse() == Ok(old) {
            *text = new.to_string();
        }
    }
    Ok(())
}

/// The preferred port, or one derived from the address, so that a recreated pod keeps its URL.
pub(crate) fn free_port(
    preferred: Option<u16>,
    address: Ipv4Addr,
    others: &[Pod],
) -> anyhow::Result<u16> {
    let declared: BTreeSet<i32> = others
        .iter()
        .flat_map(|pod| pod.spec.iter().flat_map(|spec| &spec.containers))
        .flat_map(|container| container.ports.iter().flatten())
        .map(|port| port.container_port)
        .collect();
    let offset = address.to_bits() as usize % FALLBACK_PORTS.len();
    preferred
        .into_iter()
        .chain(FALLBACK_PORTS.skip(offset))
        .chain(FALLBACK_PORTS.take(offset))
        .filter(|port| !declared.contains(&i32::from(*port)))
        .find(|port| TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).is_ok())
        .context("no TCP port is free")
}

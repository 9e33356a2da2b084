//! The network of the Kubernetes test cluster: a bridge on the host, a network namespace per node, and routes between their pods.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::Result;
use quorate_devtools::tool::run;

use super::addresses::{BRIDGE, IpFamily, Node};
use super::pod_network::Network;

const NAMESPACES: &str = "/run/netns";

/// Creates the network.
pub fn create(network: Network, family: IpFamily) -> Result<()> {
    // First, so that packets to unassigned addresses never leave this machine. The tests name IPv4
    // addresses of the host, such as that of Prometheus, on a cluster of either family.
    for range in [IpFamily::Ipv4.range(), family.range()] {
        ip(&format!("route replace unreachable {range} metric 999"))?;
    }
    // kube-proxy needs both, and the kernel does not load them on demand. A kernel with them built in may have no modprobe.
    _ = run("modprobe", &["--all", "nf_conntrack", "br_netfilter"]);
    ip(&format!("link add {BRIDGE} type bridge"))?;
    ip(&add_address(family.host(), BRIDGE, family))?;
    ip(&format!("link set {BRIDGE} up"))?;
    for node in Node::ALL {
        create_node(node, network, family)?;
    }
    Ok(())
}

fn create_node(node: Node, network: Network, family: IpFamily) -> Result<()> {
    let (machine, link) = (node.machine(), node.link());
    ip(&format!("netns add {machine}"))?;
    ip(&format!(
        "link add {link} type veth peer name eth0 netns {machine}"
    ))?;
    ip(&format!("link set {link} master {BRIDGE} up"))?;
    ip(&format!("-n {machine} link set lo up"))?;
    let address = node.address(family);
    ip(&format!(
        "-n {machine} {}",
        add_address(address, "eth0", family)
    ))?;
    ip(&format!("-n {machine} link set eth0 up"))?;
    ip(&format!(
        "-n {machine} route add default via {}",
        family.host()
    ))?;
    let needs_route = |other: &Node| *other != node && network.is_built_in();
    for other in Node::ALL.into_iter().filter(needs_route) {
        let (pods, via) = (other.pods(family), other.address(family));
        ip(&format!("-n {machine} route add {pods} via {via}"))?;
    }
    ip(&format!("route add {} via {address}", node.pods(family)))?;
    let forward = match family {
        IpFamily::Ipv4 => "echo 1 > /proc/sys/net/ipv4/ip_forward",
        IpFamily::Ipv6 => "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding",
    };
    let net = format!("--net={}", namespace(node).display());
    run("nsenter", &[&net, "sh", "-c", forward])?;
    Ok(())
}

/// The arguments of `ip` that give a device an address in the bridge's subnet.
fn add_address(address: IpAddr, device: &str, family: IpFamily) -> String {
    // A server cannot bind an IPv6 address until duplicate address detection has finished.
    let flags = if address.is_ipv6() { " nodad" } else { "" };
    format!(
        "address add {address}/{} dev {device}{flags}",
        family.prefix_length()
    )
}

/// Removes whatever exists of the network, except the unreachable route. Without it, a client that
/// outlives the cluster would send its retries to the default gateway.
pub fn remove() -> Result<()> {
    for node in Node::ALL {
        if is_link(&node.link()) {
            ip(&format!("link delete {}", node.link()))?;
        }
        if namespace(node).exists() {
            ip(&format!("netns delete {}", node.machine()))?;
        }
    }
    if is_link(BRIDGE) {
        ip(&format!("link delete {BRIDGE}"))?;
    }
    // `ip netns add` mounts this folder; it is not needed once it holds no namespace.
    let folder = Path::new(NAMESPACES);
    if folder.exists() && folder.read_dir()?.next().is_none() {
        // It is no mount point if the cluster was started in another mount namespace.
        _ = run("umount", &[NAMESPACES]);
        std::fs::remove_dir(folder)?;
    }
    Ok(())
}

/// Sets a node's link up or down.
pub fn set_connected(node: Node, plugged: bool) -> Result<()> {
    let state = if plugged { "up" } else { "down" };
    ip(&format!("link set {} {state}", node.link()))?;
    Ok(())
}

/// Deletes the links of a node's pods. Sockets of dead processes can keep them alive, and would respond at an address that is
/// given to a new pod.
pub fn delete_pod_links(node: Node) -> Result<()> {
    let machine = node.machine();
    let links = ip(&format!("-n {machine} -o link show type veth"))?;
    // A line looks like `7: veth1a2b@if2: <BROADCAST...`.
    let names = links.lines().filter_map(|line| line.split(": ").nth(1));
    let names = names.filter_map(|name| name.split('@').next());
    for name in names.filter(|name| *name != "eth0") {
        ip(&format!("-n {machine} link delete {name}"))?;
    }
    Ok(())
}

/// Whether a node's link is up.
pub fn is_connected(node: Node) -> bool {
    let state = std::fs::read_to_string(format!("/sys/class/net/{}/operstate", node.link()));
    state.is_ok_and(|state| state.trim() == "up")
}

/// The file that represents a node's network namespace.
pub fn namespace(node: Node) -> PathBuf {
    Path::new(NAMESPACES).join(node.machine())
}

fn is_link(name: &str) -> bool {
    Path::new("/sys/class/net").join(name).exists()
}

fn ip(arguments: &str) -> Result<String> {
    run("ip", &arguments.split(' ').collect::<Vec<_>>())
}

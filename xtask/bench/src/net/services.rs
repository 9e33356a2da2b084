//! The time from writing an EndpointSlice until a connection reaches the new endpoint, and the proxy's memory.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use quorate_devtools::tool;
use serde_json::{Value, json};

use super::node::{self, Node};
use super::summary;
use crate::output::Output;
use crate::process::Process;
use crate::usage;

const SERVICES: &str = "/api/v1/namespaces/default/services";
const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
/// The endpoints that the first Service alternates between. Those of the others do not exist.
const ENDPOINTS: [&str; 2] = ["198.18.255.21", "198.18.255.22"];
const PORT: u16 = 8080;
/// Longer than kube-proxy's `minSyncPeriod`, so that its rate limit delays no change.
const PAUSE: Duration = Duration::from_millis(1200);
const PROBE_INTERVAL: Duration = Duration::from_micros(500);

/// `counts` must ascend.
pub fn measure(
    node: &Node,
    kube_proxy: &Path,
    counts: &[u16],
    changes: u16,
    out: &mut Output,
) -> Result<()> {
    let mut listeners = Vec::new();
    for address in ENDPOINTS {
        tool::run("ip", &["address", "add", address, "dev", "lo"])?;
        let listener = TcpListener::bind((address, PORT))?;
        listener.set_nonblocking(true)?;
        listeners.push(listener);
    }
    let start_kube_proxy = || {
        let mut command = node.command(kube_proxy);
        command.args(["--proxy-mode=nftables", "--kubeconfig=kubeconfig"]);
        // The limits of connection tracking belong to the machine.
        command.args(["--conntrack-max-per-core=0", "--conntrack-min=0"]);
        Process::spawn(command.args(["--hostname-override", node::NAME]))
    };
    let proxies: [(&str, &dyn Fn() -> Result<Process>); 2] = [
        ("quorate-net", &|| node.start_agent()),
        ("kube-proxy", &start_kube_proxy),
    ];
    out.line(&format!(
        "\n{changes} endpoint changes, including the API server's write"
    ))?;
    out.line("Services  proxy        median ms    max ms   start s   RSS MiB  peak MiB")?;
    let mut created = 0;
    for &count in counts {
        node.send("POST", SERVICES, (created..count).map(service))?;
        node.send("POST", SLICES, (created..count).map(unused_slice))?;
        created = count;
        for (name, start) in proxies {
            tool::run("nft", &["flush", "ruleset"])?;
            let switch_to = |index: usize| {
                let started = Instant::now();
                node.send(
                    "PUT",
                    &format!("{SLICES}/s0"),
                    [slice(0, &[ENDPOINTS[index].into()])],
                )?;
                node::wait(name, PROBE_INTERVAL, || reached(&listeners) == Some(index))?;
                anyhow::Ok(started.elapsed().as_secs_f64())
            };
            let proxy = start()?;
            let start_seconds = switch_to(0)?;
            let mut times = Vec::new();
            for change in 1..=usize::from(changes) {
                std::thread::sleep(PAUSE);
                times.push(switch_to(change % 2)? * 1e3);
            }
            let memory = [
                usage::rss_max(&[proxy.pid()?])?,
                usage::rss_peak(proxy.pid()?)?,
            ];
            let [rss, peak] = memory.map(|bytes| bytes as f64 / f64::from(1 << 20));
            let times = summary(&times);
            out.line(&format!(
                "{count:>8}  {name:<12} {times} {start_seconds:>9.1} {rss:>9.1} {peak:>9.1}"
            ))?;
        }
    }
    Ok(())
}

/// The index of the listener at which a new connection to the first Service arrives.
fn reached(listeners: &[TcpListener]) -> Option<usize> {
    for listener in listeners {
        while listener.accept().is_ok() {}
    }
    let service = SocketAddr::from((cluster_ip(0), 80));
    // A connection on the loopback completes during the call. The timeout ends one that no rule has translated.
    let stream = TcpStream::connect_timeout(&service, Duration::from_millis(10)).ok()?;
    // Closing with a reset leaves no socket in TIME_WAIT.
    let _ = rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO));
    listeners.iter().position(|it| it.accept().is_ok())
}

fn cluster_ip(number: u16) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(198, 19, 1, 0).to_bits() + u32::from(number))
}

fn service(number: u16) -> Value {
    json!({
        "metadata": { "name": format!("s{number}") },
        "spec": { "clusterIP": cluster_ip(number), "ports": [{ "port": 80 }] },
    })
}

fn unused_slice(number: u16) -> Value {
    let address = |index: u32| {
        let offset = (2 * u32::from(number) + index) % 30_000;
        Ipv4Addr::from_bits(Ipv4Addr::new(198, 18, 16, 0).to_bits() + offset).to_string()
    };
    slice(number, &[address(0), address(1)])
}

fn slice(number: u16, addresses: &[String]) -> Value {
    let name = format!("s{number}");
    let endpoint = |address| json!({ "addresses": [address], "conditions": { "ready": true } });
    json!({
        "metadata": { "name": name, "labels": { "kubernetes.io/service-name": name } },
        "addressType": "IPv4",
        "ports": [{ "name": "", "port": PORT }],
        "endpoints": Vec::from_iter(addresses.iter().map(endpoint)),
    })
}

//! The Cache server's `INFO` command. Its field names are Redis's, because tools parse them.

use quorate_cache_core::cluster::Role;
use quorate_cache_core::cluster::member::{Health, Node};
use quorate_cache_core::{Millis, Section, render_info};
use rustix::param::{clock_ticks_per_second, page_size};

use super::persistence_commands;
use super::server::Server;
use crate::cluster::{NodeDriver, primary_of};

type Field = (String, String);

fn field(name: &str, value: impl ToString) -> Field {
    (name.to_owned(), value.to_string())
}

/// Renders the requested sections, named in lower case, or the default ones if none is named.
pub fn render(server: &Server, requested: &[String], now: Millis) -> String {
    let mut sections = server.engine.info();
    sections.extend(server_sections(server, now));
    render_info(sections, requested)
}

/// The resident set size, if the kernel reports it.
pub fn rss_bytes() -> Option<u64> {
    let [_, _, resident_pages] = process_usage();
    (resident_pages > 0).then(|| resident_pages * page_size() as u64)
}

/// The sections about the process, its connections and the cluster.
pub fn server_sections(server: &Server, now: Millis) -> Vec<Section> {
    let seconds = now.saturating_sub(server.started_at) / 1000;
    let node = server.driver.as_ref().map(NodeDriver::node);
    let [user_ticks, system_ticks, resident_pages] = process_usage();
    let cpu_seconds = |ticks: u64| format!("{:.6}", ticks as f64 / clock_ticks_per_second() as f64);
    let about = vec![
        field("quorate_version", crate::VERSION),
        field(
            "redis_mode",
            if server.engine.is_sharded() {
                "cluster"
            } else {
                "standalone"
            },
        ),
        field("os", std::env::consts::OS),
        field("arch_bits", usize::BITS),
        field("process_id", std::process::id()),
        field("run_id", format!("{:040x}", server.run_id)),
        field("tcp_port", server.address.port()),
        field("uptime_in_seconds", seconds),
        field("uptime_in_days", seconds / 86_400),
    ];
    let network = vec![
        field("total_connections_received", server.clients.total()),
        field("rejected_connections", server.metrics.refused.get()),
        field("total_net_input_bytes", server.traffic.input_bytes),
        field("total_net_output_bytes", server.traffic.output_bytes),
        field(
            "instantaneous_ops_per_sec",
            server.traffic.commands_per_second,
        ),
    ];
    let mut sections = vec![
        ("Server", about),
        (
            "Clients",
            vec![
                field("connected_clients", server.clients.len()),
                field("maxclients", server.limits.clients),
            ],
        ),
        (
            "Memory",
            vec![field(
                "used_memory_rss",
                resident_pages * page_size() as u64,
            )],
        ),
        ("Persistence", persistence_commands::info(server)),
        ("Stats", network),
        ("Replication", replication(server.driver.as_ref())),
        (
            "CPU",
            vec![
                field("used_cpu_sys", cpu_seconds(system_ticks)),
                field("used_cpu_user", cpu_seconds(user_ticks)),
            ],
        ),
        (
            "Cluster",
            vec![field(
                "cluster_enabled",
                u8::from(server.engine.is_sharded()),
            )],
        ),
    ];
    if let Some((name, _)) = node
        .filter(|_| !server.engine.is_sharded())
        .and_then(primary_of)
    {
        // The address that a client connects to does not tell it which member answers.
        sections.push(("Replication", vec![field("quorate_primary", name)]));
    }
    sections
}

/// The fields `utime`, `stime` and `rss` of proc_pid_stat(5).
fn process_usage() -> [u64; 3] {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = stat.rsplit(") ").next().unwrap_or_default();
    [14, 15, 24].map(|number| {
        after_name
            .split(' ')
            .nth(number - 3)
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    })
}

fn replication(driver: Option<&NodeDriver>) -> Vec<Field> {
    let node = driver.map(NodeDriver::node);
    let is_replica = node.is_some_and(|node| matches!(node.role(), Role::Replica { .. }));
    let mut fields = vec![
        field("role", if is_replica { "slave" } else { "master" }),
        field(
            "connected_slaves",
            node.map_or(0, |node| node.replicas().count()),
        ),
        field("master_repl_offset", node.map_or(0, Node::offset)),
    ];
    let Some((node, shard)) = node.zip(node.and_then(Node::shard)) else {
        return fields;
    };
    let endpoint = |name| {
        node.map()
            .nodes
            .get(name)
            .map(|member| member.endpoint.clone())
            .unwrap_or_default()
    };
    for (number, (name, offset)) in node.replicas().enumerate() {
        let state = match node.health(shard, name) {
            Health::Online => "online",
            Health::Loading => "send_bulk",
            Health::Failed => "offline",
        };
        let to = endpoint(name);
        let lag = driver
            .and_then(|driver| driver.replica_lag(name))
            .expect("a listed replica has a link")
            .as_secs();
        fields.push(field(
            &format!("slave{number}"),
            format!(
                "ip={},port={},state={state},offset={offset},lag={lag}",
                to.host, to.client
            ),
        ));
    }
    if let Some(primary) = shard.primary.as_ref().filter(|_| is_replica) {
        let is_up = [&primary.name, &node.id().name]
            .iter()
            .all(|name| node.health(shard, name) == Health::Online);
        let from = endpoint(&primary.name);
        fields.extend([
            field("master_host", from.host),
            field("master_port", from.client),
            field("master_link_status", if is_up { "up" } else { "down" }),
            field("master_sync_in_progress", u8::from(!node.is_complete())),
            field("slave_repl_offset", node.offset()),
        ]);
    }
    fields
}

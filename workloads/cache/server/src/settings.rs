//! The member's settings.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_cache_core::Eviction;
use quorate_node::address::{own_names, peer_address_error};
use quorate_node::config::{ConfigErrors, Settings, check_limits, check_member};
use quorate_node::http::origin_policy::OriginPolicy;
use quorate_node::patterns::Patterns;
use quorate_node::telemetry::{LogFilter, LogFormat};
use quorate_wire::cache as limits;
use serde::Serialize;

/// The member's settings: identity, listeners, cache behaviour and limits.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSettings {
    /// UID of the resource that the member belongs to
    #[arg(long)]
    pub cluster: String,
    /// Name of the member, which is its pod's name
    #[arg(long)]
    pub name: String,
    /// IP address that the listeners bind to
    #[arg(long)]
    pub bind_address: IpAddr,
    /// Whether the client and health ports listen on all addresses, including loopback
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub bind_all: bool,
    /// Zone of the member; empty if unknown
    #[arg(long, default_value = "")]
    pub zone: String,
    /// File with the zone, or `-` for none, read if --zone is empty; the start waits up to 15 s while the file is empty
    #[arg(long)]
    pub zone_file: Option<PathBuf>,
    /// Port for Redis clients
    #[arg(long, default_value_t = 6379)]
    pub client_port: u16,
    /// Port of the HTTP API
    #[arg(long, default_value_t = 7070)]
    pub http_port: u16,
    /// Port for Raft traffic in cluster mode
    #[arg(long, default_value_t = 7071)]
    pub peer_port: u16,
    /// Port for the operator's admin requests
    #[arg(long, default_value_t = 7072)]
    pub admin_port: u16,
    /// Port of the cluster bus: replication, slot migration and leases
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// DNS name and port of this member's Raft listener, such as name-0.name-peers.default.svc:7071
    #[arg(long, default_value = "")]
    pub peer_address: String,
    /// File of `IP NAME` lines that takes precedence over DNS; reloaded when it changes
    #[arg(long)]
    pub hosts_file: Option<PathBuf>,
    /// Directory for the cluster's Raft state; keys are never stored on disk
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// Port of /livez, /readyz, /metrics and /status
    #[arg(long, default_value_t = 7073)]
    pub health_port: u16,
    /// Directory with tls.crt, tls.key and ca.crt, which enables TLS; reloaded when they change
    #[arg(long)]
    pub tls_dir: Option<PathBuf>,
    /// Host names accepted over plain HTTP in addition to the member's own: name,*.name,...
    #[arg(long, default_value = "")]
    pub allowed_hosts: Patterns,
    /// File with the password that clients must give
    #[arg(long)]
    pub password_file: Option<PathBuf>,

    /// Whether the member runs alone or in a cluster
    #[arg(long, value_enum, default_value_t = Mode::Standalone)]
    pub mode: Mode,
    /// Which nodes must have a write before it is acknowledged
    #[arg(long, value_enum, default_value_t = Acknowledge::Primary)]
    pub acknowledge: Acknowledge,
    /// Memory limit including all overhead; keys are evicted to stay below it
    #[arg(long, default_value_t = limits::MEMORY_BYTES.default as u64)]
    pub memory_bytes: u64,
    /// Eviction policy
    #[arg(long, value_enum, default_value_t = Policy::S3Fifo)]
    pub eviction: Policy,
    /// Shorten each TTL by a random amount of up to this percentage
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..100))]
    pub ttl_jitter_percent: u8,
    /// File with the requests per second from which a key is hot; reloaded when it changes
    #[arg(long)]
    pub hot_key_requests_file: Option<PathBuf>,

    /// Maximum number of client connections
    #[arg(long, default_value_t = limits::MAX_CLIENTS.default as usize)]
    pub max_clients: usize,
    /// Maximum key size
    #[arg(long, default_value_t = limits::MAX_KEY_BYTES.default as usize)]
    pub max_key_bytes: usize,
    /// Maximum value size
    #[arg(long, default_value_t = limits::MAX_VALUE_BYTES.default as usize)]
    pub max_value_bytes: usize,
    /// Maximum buffered input per client
    #[arg(long, default_value_t = limits::MAX_REQUEST_BYTES.default as usize)]
    pub max_request_bytes: usize,
    /// Maximum buffered output per client
    #[arg(long, default_value_t = limits::MAX_OUTPUT_BYTES.default as usize)]
    pub max_output_bytes: usize,
    /// Time for in-flight requests to finish after SIGTERM
    #[arg(long, default_value_t = 10_000)]
    pub drain_timeout_ms: u64,

    /// Log format
    #[arg(long, value_enum, default_value_t = LogFormat::Human)]
    pub log_format: LogFormat,
    /// Log filter, in the syntax of tracing's EnvFilter
    #[arg(long, default_value = "info")]
    pub log_filter: LogFilter,
}

/// Whether a member runs alone or in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[value(rename_all = "PascalCase")]
pub enum Mode {
    /// A single member.
    Standalone,
    /// A member of a sharded cluster.
    Cluster,
}

/// Which nodes must have a write before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[value(rename_all = "PascalCase")]
pub enum Acknowledge {
    /// The primary alone.
    Primary,
    /// The primary and all in-sync replicas.
    Replica,
}

/// [`Eviction`] with the names that the resource uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[value(rename_all = "PascalCase")]
pub enum Policy {
    /// S3-FIFO: evicts one-hit keys first.
    S3Fifo,
    /// Least recently used.
    Lru,
    /// Least frequently used, with aging.
    Lfu,
    /// Adaptive balance of recency and frequency.
    Arc,
    /// SIEVE: a FIFO queue that skips recently used keys.
    Sieve,
}

impl From<Policy> for Eviction {
    fn from(policy: Policy) -> Self {
        match policy {
            Policy::S3Fifo => Eviction::S3Fifo,
            Policy::Lru => Eviction::Lru,
            Policy::Lfu => Eviction::Lfu,
            Policy::Arc => Eviction::Arc,
            Policy::Sieve => Eviction::Sieve,
        }
    }
}

impl MemberSettings {
    /// Where a listener binds.
    pub fn listen(&self, port: u16) -> SocketAddr {
        let is_public = [self.client_port, self.http_port, self.health_port].contains(&port);
        quorate_node::listen::address(self.bind_address, port, self.bind_all && is_public)
    }

    /// The hosts that HTTP requests may name. Without TLS only known names are accepted, which prevents DNS rebinding.
    pub fn callers(&self) -> OriginPolicy {
        if self.tls_dir.is_some() {
            return OriginPolicy::any_host(Patterns::default());
        }
        let names = own_names(&self.name, &self.peer_address);
        OriginPolicy::new(names, self.allowed_hosts.clone(), Patterns::default())
    }

    /// The time for in-flight requests to finish at shutdown.
    pub fn drain_timeout(&self) -> Duration {
        Duration::from_millis(self.drain_timeout_ms)
    }
}

impl Settings for MemberSettings {
    fn check(&self, faults: &mut ConfigErrors) {
        let ports = [
            ("client_port", self.client_port),
            ("http_port", self.http_port),
            ("peer_port", self.peer_port),
            ("admin_port", self.admin_port),
            ("bus_port", self.bus_port),
            ("health_port", self.health_port),
        ];
        let names = (self.cluster.as_str(), self.name.as_str());
        check_member(names, self.bind_address, &ports, faults);
        if self.mode == Mode::Cluster {
            self.check_cluster(faults);
        }
        if let Some(fault) = self.allowed_hosts.host_error() {
            faults.add("allowed_hosts", fault);
        }
        check_limits(self, &limits::LIMITS, &[], faults);
        check_limits(self, &[limits::MEMORY_BYTES], &[limits::VALUES_FIT], faults);
    }
}

impl MemberSettings {
    fn check_cluster(&self, faults: &mut ConfigErrors) {
        if let Some(fault) = peer_address_error(&self.peer_address) {
            faults.add("peer_address", fault);
        }
        if self.data_dir.is_none() {
            faults.add("data_dir", "is required in a cluster");
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_node::config::{Loaded, Program, load_from};

    use super::*;

    fn load(more: &[&str]) -> Result<MemberSettings, String> {
        let given = [
            "cache",
            "--cluster=c1",
            "--name=a-0",
            "--bind-address=127.1.0.1",
        ];
        let arguments = given.iter().chain(more).map(Into::into).collect();
        let program = Program {
            name: "cache",
            version: "1",
            about: "",
        };
        match load_from(program, arguments, &|_| None) {
            Ok(Loaded::Run(settings)) => Ok(settings),
            Ok(Loaded::Print(text)) => Err(text),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn defaults_match_the_limits_table() {
        let given = serde_json::to_value(load(&[]).unwrap()).unwrap();
        for limit in limits::LIMITS {
            assert_eq!(given[limit.key()], limit.default, "{}", limit.field);
        }
    }

    #[test]
    fn policy_names_match_the_resource() {
        for (given, policy) in [("S3Fifo", Policy::S3Fifo), ("Lru", Policy::Lru)] {
            let settings = load(&[&format!("--eviction={given}")]).unwrap();
            assert_eq!(settings.eviction, policy);
        }
    }

    #[test]
    fn errors_name_the_invalid_setting() {
        for (more, expected_error) in [
            ("--health-port=6379", "--health-port"),
            ("--memory-bytes=1", "32 MiB"),
            ("--max-value-bytes=99999999", "4 times maxValueBytes"),
            ("--max-clients=0", "must be 1 to 1048576"),
            ("--eviction=Random", "--eviction"),
        ] {
            let error = load(&[more]).unwrap_err();
            assert!(error.contains(expected_error), "{more}: {error}");
        }
    }
}

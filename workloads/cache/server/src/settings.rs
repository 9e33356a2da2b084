//! The member's settings.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_cache_core::Eviction;
use quorate_node::address::{own_names, peer_address_fault};
use quorate_node::config::{Faults, Settings, check_limits, check_member};
use quorate_node::http::callers::Callers;
use quorate_node::patterns::Patterns;
use quorate_node::telemetry::{LogFilter, LogFormat};
use quorate_wire::cache as limits;
use serde::Serialize;

/// Everything that can be set, from outside in: who the member is, where it listens, what it holds, its limits.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSettings {
    /// UID of the resource that the member belongs to
    #[arg(long)]
    pub cluster: String,
    /// Name of the member, which is its pod's name
    #[arg(long)]
    pub name: String,
    /// Own IP address: listeners bind to it
    #[arg(long)]
    pub bind_address: IpAddr,
    /// Whether the client and health ports listen on all addresses, including loopback
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub bind_all: bool,
    /// Zone of the member; empty where nobody says
    #[arg(long, default_value = "")]
    pub zone: String,
    /// File with the zone, or `-` for none, read if --zone is empty; the start waits up to 15 s while the file is empty
    #[arg(long)]
    pub zone_file: Option<PathBuf>,
    /// Port for clients, who speak Redis' protocol
    #[arg(long, default_value_t = 6379)]
    pub client_port: u16,
    /// Port for clients who speak HTTP
    #[arg(long, default_value_t = 7070)]
    pub http_port: u16,
    /// Port for the group of a cluster
    #[arg(long, default_value_t = 7071)]
    pub peer_port: u16,
    /// Port for changes of that group by the operator
    #[arg(long, default_value_t = 7072)]
    pub admin_port: u16,
    /// Port for the other members of a cluster: keys on their way to replicas
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// DNS name and port at which the other members reach this one's group, as name-0.name-peers.default.svc:7071
    #[arg(long, default_value = "")]
    pub peer_address: String,
    /// File of lines `IP NAME`, looked at before DNS and read again when it changes
    #[arg(long)]
    pub hosts_file: Option<PathBuf>,
    /// Folder for what the group of a cluster keeps; no keys are there
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// Port of /livez, /readyz, /metrics and /status
    #[arg(long, default_value_t = 7073)]
    pub health_port: u16,
    /// Folder with tls.crt, tls.key and ca.crt: turns TLS on; read again when they change
    #[arg(long)]
    pub tls_dir: Option<PathBuf>,
    /// Hosts, beside the member's own names, by which clients of HTTP without TLS may call it: name,*.name,...
    #[arg(long, default_value = "")]
    pub allowed_hosts: Patterns,
    /// File with the password that clients must give
    #[arg(long)]
    pub password_file: Option<PathBuf>,

    /// Whether the member is by itself
    #[arg(long, value_enum, default_value_t = Mode::Standalone)]
    pub mode: Mode,
    /// Who has a write of a cluster before its client hears of it
    #[arg(long, value_enum, default_value_t = Acknowledge::Primary)]
    pub acknowledge: Acknowledge,
    /// What the keys may take with every overhead; beyond it keys go
    #[arg(long, default_value_t = limits::MEMORY_BYTES.default as u64)]
    pub memory_bytes: u64,
    /// Which keys go when room is needed
    #[arg(long, value_enum, default_value_t = Policy::S3Fifo)]
    pub eviction: Policy,
    /// By up to so many percent of its time to live a key expires sooner
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..100))]
    pub ttl_jitter_percent: u8,
    /// File with the number of requests a second from which on a key is a hot one; read again when it changes
    #[arg(long)]
    pub hot_key_requests_file: Option<PathBuf>,

    /// Connections of clients at a time
    #[arg(long, default_value_t = limits::MAX_CLIENTS.default as usize)]
    pub max_clients: usize,
    /// Longest key
    #[arg(long, default_value_t = limits::MAX_KEY_BYTES.default as usize)]
    pub max_key_bytes: usize,
    /// Longest value
    #[arg(long, default_value_t = limits::MAX_VALUE_BYTES.default as usize)]
    pub max_value_bytes: usize,
    /// What a client may have sent of a command that is not complete
    #[arg(long, default_value_t = limits::MAX_REQUEST_BYTES.default as usize)]
    pub max_request_bytes: usize,
    /// What may wait to be taken by a client
    #[arg(long, default_value_t = limits::MAX_OUTPUT_BYTES.default as usize)]
    pub max_output_bytes: usize,
    /// After SIGTERM, requests under way have so long to end
    #[arg(long, default_value_t = 10_000)]
    pub drain_timeout_ms: u64,

    /// Look of the log lines
    #[arg(long, value_enum, default_value_t = LogFormat::Human)]
    pub log_format: LogFormat,
    /// What is logged, in the words of tracing's EnvFilter
    #[arg(long, default_value = "info")]
    pub log_filter: LogFilter,
}

/// Whether a member is by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[value(rename_all = "PascalCase")]
pub enum Mode {
    /// It is.
    Standalone,
    /// It is one of many.
    Cluster,
}

/// Who has a write before its client hears of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[value(rename_all = "PascalCase")]
pub enum Acknowledge {
    /// The primary alone.
    Primary,
    /// All replicas in sync too.
    Replica,
}

/// [`Eviction`], in the words of the resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[value(rename_all = "PascalCase")]
pub enum Policy {
    /// Those that were asked for once go first.
    S3Fifo,
    /// The one that was not asked for for the longest time.
    Lru,
    /// The one that is asked for least often, as of late.
    Lfu,
    /// Between the two, by what the last misses were.
    Arc,
    /// A queue that passes over what was asked for.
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

    /// Who may call a listener of HTTP: without TLS by the member's own names, which no web page has.
    pub fn callers(&self) -> Callers {
        if self.tls_dir.is_some() {
            return Callers::of_any_name(Patterns::default());
        }
        let names = own_names(&self.name, &self.peer_address);
        Callers::of(names, self.allowed_hosts.clone(), Patterns::default())
    }

    /// Requests under way have so long to end.
    pub fn drain_timeout(&self) -> Duration {
        Duration::from_millis(self.drain_timeout_ms)
    }
}

impl Settings for MemberSettings {
    fn check(&self, faults: &mut Faults) {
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
        if let Some(fault) = self.allowed_hosts.host_fault() {
            faults.add("allowed_hosts", fault);
        }
        check_limits(self, &limits::LIMITS, &[], faults);
        check_limits(self, &[limits::MEMORY_BYTES], &[limits::VALUES_FIT], faults);
    }
}

impl MemberSettings {
    fn check_cluster(&self, faults: &mut Faults) {
        if let Some(fault) = peer_address_fault(&self.peer_address) {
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
    fn every_limit_is_the_one_of_its_row() {
        let given = serde_json::to_value(load(&[]).unwrap()).unwrap();
        for limit in limits::LIMITS {
            assert_eq!(given[limit.key()], limit.default, "{}", limit.field);
        }
    }

    #[test]
    fn a_policy_is_called_as_in_the_resource() {
        for (given, policy) in [("S3Fifo", Policy::S3Fifo), ("Lru", Policy::Lru)] {
            let settings = load(&[&format!("--eviction={given}")]).unwrap();
            assert_eq!(settings.eviction, policy);
        }
    }

    #[test]
    fn what_does_not_fit_is_named() {
        for (more, words) in [
            ("--health-port=6379", "--health-port"),
            ("--memory-bytes=1", "32 MiB"),
            ("--max-value-bytes=99999999", "4 times maxValueBytes"),
            ("--max-clients=0", "must be 1 to 1048576"),
            ("--eviction=Random", "--eviction"),
        ] {
            let error = load(&[more]).unwrap_err();
            assert!(error.contains(words), "{more}: {error}");
        }
    }
}

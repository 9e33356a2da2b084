//! The member's settings.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_node::address::peer_address_fault;
use quorate_node::config::{Faults, Settings, check_limits, check_member};
use quorate_node::telemetry::{LogFilter, LogFormat};
use quorate_wire::rate_limiter as limits;
use serde::Serialize;

/// Everything that can be set, from outside in: who the member is, where it listens, whom it limits, its own limits.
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
    /// Port for Envoy (gRPC) and for plain HTTP
    #[arg(long, default_value_t = 8081)]
    pub client_port: u16,
    /// Port for clients who speak Redis' protocol
    #[arg(long, default_value_t = 6379)]
    pub redis_port: u16,
    /// Port for the group of a cluster
    #[arg(long, default_value_t = 7071)]
    pub peer_port: u16,
    /// Port for changes of that group by the operator
    #[arg(long, default_value_t = 7072)]
    pub admin_port: u16,
    /// Port for questions of the other members of a cluster
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// DNS name and port at which the other members reach this one's group, as name-0.name-peers.default.svc:7071
    #[arg(long, default_value = "")]
    pub peer_address: String,
    /// File of lines `IP NAME`, looked at before DNS and read again when it changes
    #[arg(long)]
    pub hosts_file: Option<PathBuf>,
    /// Folder for what the group of a cluster keeps, and for counters of windows longer than an hour
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// Port of /livez, /readyz, /metrics and /status
    #[arg(long, default_value_t = 7073)]
    pub health_port: u16,
    /// Folder with tls.crt, tls.key and ca.crt: turns TLS on; read again when they change
    #[arg(long)]
    pub tls_dir: Option<PathBuf>,
    /// File with the password that clients must give
    #[arg(long)]
    pub password_file: Option<PathBuf>,

    /// Whether the member keeps limits by itself
    #[arg(long, value_enum, default_value_t = Mode::Standalone)]
    pub mode: Mode,
    /// File that says who is limited, and how: {"version": 1, "rules": [...]}, these as the resource has them; read again when it
    /// changes, and its rules hold where its version is higher
    #[arg(long)]
    pub rules_file: Option<PathBuf>,
    /// Whether Envoy is told to add headers to its answers that say how much is left
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub response_headers: bool,

    /// Counters at a time: one for each rule and combination of values that is in use
    #[arg(long, default_value_t = limits::MAX_COUNTERS.default as usize)]
    pub max_counters: usize,
    /// Connections of clients at a time, of each protocol
    #[arg(long, default_value_t = limits::MAX_CONNECTIONS.default as usize)]
    pub max_connections: usize,
    /// Largest request
    #[arg(long, default_value_t = limits::MAX_REQUEST_BYTES.default as usize)]
    pub max_request_bytes: usize,
    /// Requests by HTTP under way at a time
    #[arg(long, default_value_t = limits::MAX_PENDING_REQUESTS.default as usize)]
    pub max_pending_requests: usize,
    /// Bytes of requests by HTTP under way at a time
    #[arg(long, default_value_t = limits::MAX_PENDING_BYTES.default as usize)]
    pub max_pending_bytes: usize,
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

/// Whether a member keeps limits by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[value(rename_all = "PascalCase")]
pub enum Mode {
    /// It does.
    Standalone,
    /// It keeps them with others.
    Cluster,
}

impl MemberSettings {
    /// Where a listener binds.
    pub fn listen(&self, port: u16) -> SocketAddr {
        let is_public = [self.client_port, self.redis_port, self.health_port].contains(&port);
        quorate_node::listen::address(self.bind_address, port, self.bind_all && is_public)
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
            ("redis_port", self.redis_port),
            ("peer_port", self.peer_port),
            ("admin_port", self.admin_port),
            ("bus_port", self.bus_port),
            ("health_port", self.health_port),
        ];
        let names = (self.cluster.as_str(), self.name.as_str());
        check_member(names, self.bind_address, &ports, faults);
        if self.mode == Mode::Cluster {
            if let Some(fault) = peer_address_fault(&self.peer_address) {
                faults.add("peer_address", fault);
            }
            if self.data_dir.is_none() {
                faults.add("data_dir", "is required in a cluster");
            }
        }
        check_limits(self, &limits::LIMITS, &[], faults);
    }

    /// The group's part of it is done beside.
    fn reads_disk(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use quorate_node::config::{Loaded, Program, load_from};

    use super::*;

    fn load(more: &[&str]) -> Result<MemberSettings, String> {
        let given = [
            "rate-limiter",
            "--cluster=c1",
            "--name=a-0",
            "--bind-address=127.1.0.1",
        ];
        let arguments = given.iter().chain(more).map(Into::into).collect();
        let program = Program {
            name: "rate-limiter",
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
    fn what_does_not_fit_is_named() {
        for (more, words) in [
            ("--health-port=6379", "--health-port"),
            ("--max-counters=1", "must be 1000 to"),
            ("--response-headers=perhaps", "--response-headers"),
            ("--mode=Cluster", "--data-dir"),
        ] {
            let error = load(&[more]).unwrap_err();
            assert!(error.contains(words), "{more}: {error}");
        }
    }
}

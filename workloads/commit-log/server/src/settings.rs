//! The broker's command-line settings.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_commit_log_core::log::Retention;
use quorate_commit_log_core::{Millis, Settings as BrokerSettings, TopicSettings};
use quorate_node::address::{own_names, peer_address_error};
use quorate_node::config::{ConfigErrors, Settings, check_limits, check_member};
use quorate_node::http::origin_policy::OriginPolicy;
use quorate_node::patterns::Patterns;
use quorate_node::telemetry::{LogFilter, LogFormat};
use quorate_wire::commit_log as limits;
use serde::Serialize;

/// `broker.heartbeat.interval.ms`.
const HEARTBEAT_INTERVAL: Millis = 300;
/// `replica.lag.time.max.ms`: a follower that lags for longer is removed from the ISR.
const MAX_REPLICA_LAG: Millis = 5000;
/// Each partition is scrubbed once a day, as far as the scrub rate limit allows.
const SCRUB_INTERVAL: Millis = 24 * 3600 * 1000;

/// All settings of a broker: identity, listeners, topic defaults and limits.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSettings {
    /// UID of the CommitLog resource that this broker belongs to
    #[arg(long)]
    pub cluster: String,
    /// Pod name of this broker; in a cluster it ends with the broker id, as in name-0
    #[arg(long)]
    pub name: String,
    /// IP address that the listeners bind to
    #[arg(long)]
    pub bind_address: IpAddr,
    /// Whether the client and health ports listen on all addresses, including loopback
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub bind_all: bool,
    /// Host name advertised to clients; defaults to the bind address
    #[arg(long)]
    pub advertised_host: Option<String>,
    /// Zone of this broker, for rack-aware replica placement; empty if unknown
    #[arg(long, default_value = "")]
    pub zone: String,
    /// File with the zone, or `-` for none, read if --zone is empty; the start waits up to 15 s while the file is empty
    #[arg(long)]
    pub zone_file: Option<PathBuf>,
    /// Minimum number of brokers: 1 for a standalone broker, 3 for a cluster
    #[arg(long, default_value_t = 1)]
    pub brokers: u16,
    /// DNS name and port of this broker's raft listener, as in name-0.name-peers.default.svc:7071
    #[arg(long, default_value = "")]
    pub peer_address: String,
    /// File of `IP NAME` lines, consulted before DNS and reloaded on change; clients are then given IP addresses
    #[arg(long)]
    pub hosts_file: Option<PathBuf>,
    /// Port for raft traffic of the metadata group
    #[arg(long, default_value_t = 7071)]
    pub peer_port: u16,
    /// Port for the operator's admin API
    #[arg(long, default_value_t = 7072)]
    pub admin_port: u16,
    /// Port for replication and controller traffic between brokers
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// Port for Kafka clients
    #[arg(long, default_value_t = 9092)]
    pub client_port: u16,
    /// Port for the read-only HTTP API for topics and groups
    #[arg(long, default_value_t = 7070)]
    pub http_port: u16,
    /// Host names that plain HTTP clients may use besides the broker's own: name,*.name,...
    #[arg(long, default_value = "")]
    pub allowed_hosts: Patterns,
    /// Port of /livez, /readyz, /metrics and /status
    #[arg(long, default_value_t = 7073)]
    pub health_port: u16,
    /// Directory with tls.crt, tls.key and ca.crt; enables TLS, and the files are reloaded on change
    #[arg(long)]
    pub tls_dir: Option<PathBuf>,
    /// Directory for the logs
    #[arg(long)]
    pub data_dir: PathBuf,

    /// Default partition count of a new topic
    #[arg(long, default_value_t = limits::PARTITIONS.default as u16)]
    pub partitions: u16,
    /// Default retention.ms of a topic
    #[arg(long, default_value_t = limits::RETENTION_MS.default)]
    pub retention_ms: i64,
    /// Whether a topic is created when a client first uses it
    #[arg(long, action = clap::ArgAction::Set, default_value_t = true)]
    pub auto_create_topics: bool,
    /// How long a new consumer group waits for more members before its first rebalance
    #[arg(long, default_value_t = 1000)]
    pub first_rebalance_delay_ms: u32,

    /// Maximum number of partition replicas on this broker
    #[arg(long, default_value_t = limits::PARTITIONS_PER_BROKER.default as usize)]
    pub partitions_per_broker: usize,
    /// Maximum number of client connections
    #[arg(long, default_value_t = limits::MAX_CLIENTS.default as usize)]
    pub max_clients: usize,
    /// Maximum size of a request
    #[arg(long, default_value_t = limits::MAX_REQUEST_BYTES.default as usize)]
    pub max_request_bytes: usize,
    /// Maximum record bytes in a fetch response; a larger batch is sent alone
    #[arg(long, default_value_t = limits::MAX_FETCH_BYTES.default as usize)]
    pub max_fetch_bytes: usize,
    /// How long in-flight requests may take to finish after SIGTERM
    #[arg(long, default_value_t = 10_000)]
    pub drain_timeout_ms: u64,

    /// Format of the log lines
    #[arg(long, value_enum, default_value_t = LogFormat::Human)]
    pub log_format: LogFormat,
    /// Log filter, in tracing's EnvFilter syntax
    #[arg(long, default_value = "info")]
    pub log_filter: LogFilter,
}

impl MemberSettings {
    /// The bind address for a port.
    pub fn listen(&self, port: u16) -> SocketAddr {
        let is_public = [self.client_port, self.http_port, self.health_port].contains(&port);
        quorate_node::listen::address(self.bind_address, port, self.bind_all && is_public)
    }

    /// How long in-flight requests may take to finish at shutdown.
    pub fn drain_timeout(&self) -> Duration {
        Duration::from_millis(self.drain_timeout_ms)
    }

    /// The allowed HTTP callers. Without TLS the Host header is restricted, which prevents DNS rebinding.
    pub fn callers(&self) -> OriginPolicy {
        if self.tls_dir.is_some() {
            return OriginPolicy::any_host(Patterns::default());
        }
        let names = own_names(&self.name, &self.peer_address);
        OriginPolicy::new(names, self.allowed_hosts.clone(), Patterns::default())
    }

    /// Splits the name into the prefix shared by all brokers and this broker's ordinal.
    pub fn split_name(&self) -> Option<(&str, u16)> {
        let (prefix, number) = self.name.split_at(self.name.rfind('-')? + 1);
        Some((prefix, number.parse().ok()?))
    }

    /// The broker id.
    pub fn broker_id(&self) -> i32 {
        self.split_name().map_or(0, |(_, number)| number.into())
    }

    /// The advertised host. Clients cannot resolve names from a hosts file, so they then get the IP address.
    fn host(&self) -> String {
        match (&self.advertised_host, &self.hosts_file) {
            (Some(name), None) => name.clone(),
            _ => self.bind_address.to_string(),
        }
    }

    /// The settings for the core broker.
    pub fn broker_settings(&self) -> BrokerSettings {
        let retention = Retention {
            age: Some(self.retention_ms),
            bytes: None,
        };
        BrokerSettings {
            cluster: self.cluster.clone(),
            broker: self.broker_id(),
            host: self.host(),
            port: self.client_port,
            zone: self.zone.clone(),
            brokers: self.brokers.into(),
            heartbeat_interval: HEARTBEAT_INTERVAL,
            max_replica_lag: MAX_REPLICA_LAG,
            partitions: self.partitions.into(),
            auto_create_topics: self.auto_create_topics,
            max_request_bytes: self.max_request_bytes,
            max_partitions: self.partitions_per_broker,
            max_fetch_bytes: self.max_fetch_bytes,
            initial_rebalance_delay: self.first_rebalance_delay_ms.into(),
            scrub_interval: SCRUB_INTERVAL,
            topic: TopicSettings {
                retention,
                max_message_bytes: TopicSettings::default()
                    .max_message_bytes
                    .min(self.max_request_bytes),
                ..TopicSettings::default()
            },
            boot_id: boot_id(),
            seed: fastrand::u64(..),
        }
    }
}

/// The kernel's boot id. If it is unavailable, a random one makes every restart look like a reboot.
fn boot_id() -> u128 {
    let drawn = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let number = u128::from_str_radix(&drawn.trim().replace('-', ""), 16);
    number.unwrap_or_else(|_| fastrand::u128(1..))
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
        if self.brokers == 0 {
            faults.add("brokers", "must be at least 1");
        }
        if self.brokers > 1 {
            if let Some(fault) = peer_address_error(&self.peer_address) {
                faults.add("peer_address", fault);
            }
            if self.split_name().is_none() {
                faults.add("name", "must end with the broker id, as in name-0");
            }
        }
        if let Some(fault) = self.allowed_hosts.host_error() {
            faults.add("allowed_hosts", fault);
        }
        check_limits(self, &limits::LIMITS, &[], faults);
    }
}

#[cfg(test)]
mod tests {
    use quorate_node::config::{Loaded, Program, load_from};

    use super::*;

    fn load(more: &[&str]) -> Result<MemberSettings, String> {
        let given = [
            "commit-log",
            "--cluster=c1",
            "--name=a-0",
            "--bind-address=127.1.0.1",
            "--data-dir=/data",
        ];
        let arguments = given.iter().chain(more).map(Into::into).collect();
        let program = Program {
            name: "commit-log",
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
    fn the_advertised_host_is_resolvable_by_clients() {
        let host = |more: &[&str]| load(more).unwrap().broker_settings().host;
        assert_eq!(host(&[]), "127.1.0.1");
        let name = "--advertised-host=a-0.a-peers";
        assert_eq!(host(&[name]), "a-0.a-peers");
        assert_eq!(host(&[name, "--hosts-file=/hosts"]), "127.1.0.1");
    }

    #[test]
    fn the_broker_id_is_the_ordinal_of_its_name() {
        let mut settings = load(&[]).unwrap();
        settings.name = "a-1-12".into();
        assert_eq!(
            (settings.split_name(), settings.broker_id()),
            (Some(("a-1-", 12)), 12)
        );
    }

    #[test]
    fn an_invalid_flag_is_named_in_the_error() {
        for (more, expected_error) in [
            ("--health-port=9092", "--health-port"),
            ("--max-clients=0", "must be 1 to 1048576"),
            ("--retention-ms=1", "--retention-ms"),
            ("--brokers=0", "--brokers"),
            ("--brokers=3", "--peer-address"),
        ] {
            let error = load(&[more]).unwrap_err();
            assert!(error.contains(expected_error), "{more}: {error}");
        }
    }
}

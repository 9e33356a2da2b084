//! The member's settings.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_commit_log_core::log::Retention;
use quorate_commit_log_core::{Millis, Settings as BrokerSettings, TopicSettings};
use quorate_node::address::{own_names, peer_address_fault};
use quorate_node::config::{Faults, Settings, check_limits, check_member};
use quorate_node::http::callers::Callers;
use quorate_node::patterns::Patterns;
use quorate_node::telemetry::{LogFilter, LogFormat};
use quorate_wire::commit_log as limits;
use serde::Serialize;

/// How often a broker says that it is there.
const BEAT_EVERY: Millis = 300;
/// A replica that was behind for so long is not waited for.
const LAG: Millis = 5000;
/// All that is kept is verified once a day, or as often as the disk's share for that allows.
const SCRUB_EVERY: Millis = 24 * 3600 * 1000;

/// Everything that can be set, from outside in: who the member is, where it listens, what it holds, its limits.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSettings {
    /// UID of the resource that the member belongs to
    #[arg(long)]
    pub cluster: String,
    /// Name of the member, which is its pod's name; of several brokers each has its number at the end, as name-0
    #[arg(long)]
    pub name: String,
    /// Own IP address: listeners bind to it
    #[arg(long)]
    pub bind_address: IpAddr,
    /// Whether the client and health ports listen on all addresses, including loopback
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub bind_all: bool,
    /// Name by which clients reach this member; without it the own IP address
    #[arg(long)]
    pub advertised_host: Option<String>,
    /// Zone of the member; empty where nobody says
    #[arg(long, default_value = "")]
    pub zone: String,
    /// File with the zone, or `-` for none, read if --zone is empty; the start waits up to 15 s while the file is empty
    #[arg(long)]
    pub zone_file: Option<PathBuf>,
    /// Brokers that the cluster has at least: 1, or 3 of several; topics have that many replicas
    #[arg(long, default_value_t = 1)]
    pub brokers: u16,
    /// DNS name and port at which the others reach this one's group, as name-0.name-peers.default.svc:7071
    #[arg(long, default_value = "")]
    pub peer_address: String,
    /// File of lines `IP NAME`, looked at before DNS and read again when it changes: clients are told addresses then
    #[arg(long)]
    pub hosts_file: Option<PathBuf>,
    /// Port for the group
    #[arg(long, default_value_t = 7071)]
    pub peer_port: u16,
    /// Port for changes of the group by the operator
    #[arg(long, default_value_t = 7072)]
    pub admin_port: u16,
    /// Port for the other brokers: records on their way to followers
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// Port for clients, who speak Kafka's protocol
    #[arg(long, default_value_t = 9092)]
    pub client_port: u16,
    /// Port for who looks into topics and groups over HTTP
    #[arg(long, default_value_t = 7070)]
    pub http_port: u16,
    /// Hosts, beside the member's own names, by which clients of HTTP without TLS may call it: name,*.name,...
    #[arg(long, default_value = "")]
    pub allowed_hosts: Patterns,
    /// Port of /livez, /readyz, /metrics and /status
    #[arg(long, default_value_t = 7073)]
    pub health_port: u16,
    /// Folder with tls.crt, tls.key and ca.crt: turns TLS on; read again when they change
    #[arg(long)]
    pub tls_dir: Option<PathBuf>,
    /// Folder for the logs
    #[arg(long)]
    pub data_dir: PathBuf,

    /// Partitions of a topic for which nobody says how many
    #[arg(long, default_value_t = limits::PARTITIONS.default as u16)]
    pub partitions: u16,
    /// How long records are kept of a topic that does not say it itself
    #[arg(long, default_value_t = limits::RETENTION_MS.default)]
    pub retention_ms: i64,
    /// Whether a topic is created when a client first uses it
    #[arg(long, action = clap::ArgAction::Set, default_value_t = true)]
    pub auto_create_topics: bool,
    /// A consumer group that begins waits so long for more members
    #[arg(long, default_value_t = 1000)]
    pub first_rebalance_delay_ms: u32,

    /// Partitions on this broker
    #[arg(long, default_value_t = limits::PARTITIONS_PER_BROKER.default as usize)]
    pub partitions_per_broker: usize,
    /// Connections of clients at a time
    #[arg(long, default_value_t = limits::MAX_CLIENTS.default as usize)]
    pub max_clients: usize,
    /// Longest request
    #[arg(long, default_value_t = limits::MAX_REQUEST_BYTES.default as usize)]
    pub max_request_bytes: usize,
    /// Records in an answer; a larger batch is sent alone
    #[arg(long, default_value_t = limits::MAX_FETCH_BYTES.default as usize)]
    pub max_fetch_bytes: usize,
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

impl MemberSettings {
    /// Where a listener binds.
    pub fn listen(&self, port: u16) -> SocketAddr {
        let is_public = [self.client_port, self.http_port, self.health_port].contains(&port);
        quorate_node::listen::address(self.bind_address, port, self.bind_all && is_public)
    }

    /// Requests under way have so long to end.
    pub fn drain_timeout(&self) -> Duration {
        Duration::from_millis(self.drain_timeout_ms)
    }

    /// Who may call a listener of HTTP: without TLS by the member's own names, which no web page has.
    pub fn callers(&self) -> Callers {
        if self.tls_dir.is_some() {
            return Callers::of_any_name(Patterns::default());
        }
        let names = own_names(&self.name, &self.peer_address);
        Callers::of(names, self.allowed_hosts.clone(), Patterns::default())
    }

    /// What the names of all brokers begin with, and the number at the end of this one's.
    pub fn place(&self) -> Option<(&str, u16)> {
        let (prefix, number) = self.name.split_at(self.name.rfind('-')? + 1);
        Some((prefix, number.parse().ok()?))
    }

    /// The number of the broker.
    pub fn broker(&self) -> i32 {
        self.place().map_or(0, |(_, number)| number.into())
    }

    /// Where clients are sent to. Of a name from a hosts file they know nothing: they get the address.
    fn host(&self) -> String {
        match (&self.advertised_host, &self.hosts_file) {
            (Some(name), None) => name.clone(),
            _ => self.bind_address.to_string(),
        }
    }

    /// What the broker is told.
    pub fn of_broker(&self) -> BrokerSettings {
        let retention = Retention {
            age: Some(self.retention_ms),
            bytes: None,
        };
        BrokerSettings {
            cluster: self.cluster.clone(),
            broker: self.broker(),
            host: self.host(),
            port: self.client_port,
            zone: self.zone.clone(),
            brokers: self.brokers.into(),
            beat_every: BEAT_EVERY,
            lag: LAG,
            partitions: self.partitions.into(),
            auto_create_topics: self.auto_create_topics,
            max_request_bytes: self.max_request_bytes,
            max_partitions: self.partitions_per_broker,
            max_fetch_bytes: self.max_fetch_bytes,
            first_rebalance_delay: self.first_rebalance_delay_ms.into(),
            scrub_every: SCRUB_EVERY,
            topic: TopicSettings {
                retention,
                max_message_bytes: TopicSettings::default()
                    .max_message_bytes
                    .min(self.max_request_bytes),
                ..TopicSettings::default()
            },
            machine: machine(),
            seed: fastrand::u64(..),
        }
    }
}

/// Drawn by the kernel when the machine began. Where it does not say, no machine is the one before.
fn machine() -> u128 {
    let drawn = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let number = u128::from_str_radix(&drawn.trim().replace('-', ""), 16);
    number.unwrap_or_else(|_| fastrand::u128(1..))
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
        if self.brokers == 0 {
            faults.add("brokers", "must be at least 1");
        }
        if self.brokers > 1 {
            if let Some(fault) = peer_address_fault(&self.peer_address) {
                faults.add("peer_address", fault);
            }
            if self.place().is_none() {
                faults.add(
                    "name",
                    "must end with the number of the broker, as in name-0",
                );
            }
        }
        if let Some(fault) = self.allowed_hosts.host_fault() {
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
    fn every_limit_is_the_one_of_its_row() {
        let given = serde_json::to_value(load(&[]).unwrap()).unwrap();
        for limit in limits::LIMITS {
            assert_eq!(given[limit.key()], limit.default, "{}", limit.field);
        }
    }

    #[test]
    fn clients_are_sent_where_they_can_go() {
        let host = |more: &[&str]| load(more).unwrap().of_broker().host;
        assert_eq!(host(&[]), "127.1.0.1");
        let name = "--advertised-host=a-0.a-peers";
        assert_eq!(host(&[name]), "a-0.a-peers");
        assert_eq!(host(&[name, "--hosts-file=/hosts"]), "127.1.0.1");
    }

    #[test]
    fn a_brokers_number_is_at_the_end_of_its_name() {
        let mut settings = load(&[]).unwrap();
        settings.name = "a-1-12".into();
        assert_eq!(
            (settings.place(), settings.broker()),
            (Some(("a-1-", 12)), 12)
        );
    }

    #[test]
    fn what_does_not_fit_is_named() {
        for (more, words) in [
            ("--health-port=9092", "--health-port"),
            ("--max-clients=0", "must be 1 to 1048576"),
            ("--retention-ms=1", "--retention-ms"),
            ("--brokers=0", "--brokers"),
            ("--brokers=3", "--peer-address"),
        ] {
            let error = load(&[more]).unwrap_err();
            assert!(error.contains(words), "{more}: {error}");
        }
    }
}

//! The CommitLog broker's command-line settings.

use std::net::IpAddr;
use std::path::PathBuf;

use quorate_commit_log_core::log::Retention;
use quorate_commit_log_core::{Millis, Policy, Settings as BrokerSettings, TopicSettings};
use quorate_member_runtime::backup::BackupSettings;
use quorate_member_runtime::{CommonSettings, RaftSettings, ZoneSettings};
use quorate_server_base::config::{ConfigErrors, Settings, check_limits};
use quorate_wire::commit_log as limits;
use serde::Serialize;

use crate::oauth::OauthSettings;

/// `broker.heartbeat.interval.ms`.
const HEARTBEAT_INTERVAL: Millis = 300;
/// `replica.lag.time.max.ms`: a follower that lags for longer is removed from the ISR.
const MAX_REPLICA_LAG: Millis = 5000;
/// Each partition is scrubbed once a day, as far as the scrub rate limit allows.
const SCRUB_INTERVAL: Millis = 24 * 3600 * 1000;

/// All settings of a broker: identity, listeners, topic defaults and limits.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
#[command(
    mut_arg("name", |arg| arg.help("Pod name of this broker; in a cluster it ends with the broker id, as in name-0")),
    mut_arg("hosts_file", |arg| arg.help("File of `IP NAME` lines, consulted before DNS and reloaded on change; clients are then given IP addresses"))
)]
pub struct MemberSettings {
    /// The settings of every member.
    #[command(flatten)]
    #[serde(flatten)]
    pub common: CommonSettings,
    /// The Raft ports.
    #[command(flatten)]
    #[serde(flatten)]
    pub raft: RaftSettings,
    /// The zone.
    #[command(flatten)]
    #[serde(flatten)]
    pub placement: ZoneSettings,
    /// Backup and restore.
    #[command(flatten)]
    #[serde(flatten)]
    pub backup: BackupSettings,
    /// SASL OAUTHBEARER.
    #[command(flatten)]
    #[serde(flatten)]
    pub oauth: OauthSettings,
    /// Host name advertised to clients; defaults to the bind address
    #[arg(long)]
    pub advertised_host: Option<String>,
    /// Minimum number of brokers: 1 for a standalone broker, 3 for a cluster
    #[arg(long, default_value_t = 1)]
    pub brokers: u16,
    /// Port for replication and controller traffic between brokers
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// Port for Kafka clients
    #[arg(long, default_value_t = 9092)]
    pub client_port: u16,
    /// Port for Kafka clients that need the addresses in --external-addresses-file
    #[arg(long)]
    pub external_port: Option<u16>,
    /// JSON list of {broker, host, port}, reloaded on change; a broker advertises its entry on the external port
    #[arg(long)]
    pub external_addresses_file: Option<PathBuf>,
    /// Host of an external address that has none; defaults to the bind address
    #[arg(long)]
    pub node_ip: Option<IpAddr>,
    /// Port for the HTTP API for topics and groups
    #[arg(long, default_value_t = 7070)]
    pub http_port: u16,
    /// Directory for the logs
    #[arg(long)]
    pub data_dir: PathBuf,

    /// Directory with one password file per user; if set, clients must authenticate
    #[arg(long)]
    pub users_dir: Option<PathBuf>,
    /// CA certificates of clients; if set, clients must authenticate
    #[arg(long)]
    pub client_ca_file: Option<PathBuf>,
    /// Users that ACLs do not restrict: User:name;User:name;...
    #[arg(long, default_value = "")]
    pub super_users: String,
    /// Whether every authenticated user may use a resource that has no ACL
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub allow_everyone_if_no_acl_found: bool,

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
    /// Whether partitions move by themselves after the number of brokers has changed
    #[arg(long, action = clap::ArgAction::Set, default_value_t = true)]
    pub rebalance: bool,
    /// Rate at which this broker copies moving partitions to their new replicas
    #[arg(long, default_value_t = 50 << 20)]
    pub rebalance_bytes_per_second: u64,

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
    /// Maximum number of series in each of the metrics of high watermarks and committed offsets
    #[arg(long, default_value_t = limits::MAX_OFFSET_SERIES.default as usize)]
    pub max_offset_series: usize,
}

impl MemberSettings {
    /// Splits the name into the prefix shared by all brokers and this broker's ordinal.
    pub fn split_name(&self) -> Option<(&str, u16)> {
        let name = &self.common.name;
        let (prefix, number) = name.split_at(name.rfind('-')? + 1);
        Some((prefix, number.parse().ok()?))
    }

    /// The broker id.
    pub fn broker_id(&self) -> i32 {
        self.split_name().map_or(0, |(_, number)| number.into())
    }

    /// The advertised host. Clients cannot resolve names from a hosts file, so they then get the IP address.
    fn host(&self) -> String {
        match (&self.advertised_host, &self.common.hosts_file) {
            (Some(name), None) => name.clone(),
            _ => self.common.bind_address.to_string(),
        }
    }

    /// The authorization settings, if clients must authenticate.
    pub fn policy(&self) -> Option<Policy> {
        let super_users = self
            .super_users
            .split(';')
            .filter_map(|one| one.strip_prefix("User:"));
        (self.users_dir.is_some() || self.client_ca_file.is_some()).then(|| Policy {
            super_users: super_users.map(Into::into).collect(),
            allows_without_acl: self.allow_everyone_if_no_acl_found,
            accepts_tokens: self.oauth.oauth_issuer.is_some(),
        })
    }

    /// The settings for the core broker.
    pub fn broker_settings(&self) -> BrokerSettings {
        let retention = Retention {
            age: Some(self.retention_ms),
            bytes: None,
        };
        BrokerSettings {
            cluster: self.common.cluster.clone(),
            broker: self.broker_id(),
            host: self.host(),
            port: self.client_port,
            zone: self.placement.zone.clone(),
            brokers: self.brokers.into(),
            heartbeat_interval: HEARTBEAT_INTERVAL,
            max_replica_lag: MAX_REPLICA_LAG,
            partitions: self.partitions.into(),
            auto_create_topics: self.auto_create_topics,
            max_request_bytes: self.max_request_bytes,
            max_partitions: self.partitions_per_broker,
            max_fetch_bytes: self.max_fetch_bytes,
            move_bytes_per_second: self.rebalance_bytes_per_second,
            initial_rebalance_delay: self.first_rebalance_delay_ms.into(),
            scrub_interval: SCRUB_INTERVAL,
            retention_check_interval: quorate_commit_log_core::RETENTION_CHECK_INTERVAL,
            offsets_retention: quorate_commit_log_core::OFFSETS_RETENTION,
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
    fn check(&self, errors: &mut ConfigErrors) {
        let mut ports = vec![
            ("client_port", self.client_port),
            ("http_port", self.http_port),
            ("peer_port", self.raft.peer_port),
            ("admin_port", self.raft.admin_port),
            ("bus_port", self.bus_port),
        ];
        ports.extend(self.external_port.map(|port| ("external_port", port)));
        self.common.check(&ports, errors);
        if self.rebalance_bytes_per_second == 0 {
            errors.add("rebalance_bytes_per_second", "must be at least 1");
        }
        if self.brokers == 0 {
            errors.add("brokers", "must be at least 1");
        }
        if self.brokers > 1 {
            self.common.check_peer_address(errors);
            if self.split_name().is_none() {
                errors.add("name", "must end with the broker id, as in name-0");
            }
        }
        if self.client_ca_file.is_some() && !self.common.has_client_tls() {
            errors.add("client_ca_file", "needs tls-dir and TLS for clients");
        }
        self.oauth.check(errors);
        if self.oauth.oauth_issuer.is_some()
            && (!self.common.has_client_tls() || self.policy().is_none())
        {
            errors.add(
                "oauth_issuer",
                "needs tls-dir, TLS for clients, and users-dir or client-ca-file",
            );
        }
        if self
            .super_users
            .split_terminator(';')
            .any(|one| !one.starts_with("User:") || self.policy().is_none())
        {
            errors.add(
                "super_users",
                "each must start with User:, and users-dir or client-ca-file must be set",
            );
        }
        check_limits(self, &limits::LIMITS, &[], errors);
        check_limits(self, &[limits::MAX_OFFSET_SERIES], &[], errors);
    }
}

#[cfg(test)]
mod tests {
    use quorate_server_base::test_settings::{assert_default_limits, load_member};

    use super::*;

    fn load(more: &[&str]) -> Result<MemberSettings, String> {
        load_member(&[&["--data-dir=/data"], more].concat())
    }

    #[test]
    fn defaults_match_the_limits_table() {
        assert_default_limits(&load(&[]).unwrap(), &limits::LIMITS);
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
        settings.common.name = "a-1-12".into();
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
            ("--max-offset-series=50001", "--max-offset-series"),
            ("--oauth-issuer=a", "needs tls-dir"),
            ("--oauth-principal-claim=a", "--oauth-audience"),
            (
                "--oauth-jwks-url=http://idp.test/keys",
                "must be an https URL",
            ),
            ("--brokers=0", "--brokers"),
            ("--brokers=3", "--peer-address"),
        ] {
            let error = load(&[more]).unwrap_err();
            assert!(error.contains(expected_error), "{more}: {error}");
        }
    }
}

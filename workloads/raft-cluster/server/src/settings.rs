//! The command-line settings of a RaftCluster member, and their validation.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorate_member_runtime::backup::BackupSettings;
use quorate_member_runtime::{CommonSettings, RaftSettings};
use quorate_server_base::config::{ConfigErrors, Settings, check_limits};
use quorate_server_base::resolve::{Resolver, split};
use quorate_wire::raft_cluster as limits;
use serde::Serialize;

/// The member's settings: identity, listeners, Raft tuning, resource limits and logging.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
#[command(mut_arg("peer_address", |arg| arg.default_value(None).required(true)))]
pub struct MemberSettings {
    /// The settings of every member.
    #[command(flatten)]
    #[serde(flatten)]
    pub common: CommonSettings,
    /// The Raft ports.
    #[command(flatten)]
    #[serde(flatten)]
    pub raft: RaftSettings,
    /// The backup settings.
    #[command(flatten)]
    #[serde(flatten)]
    pub backup: BackupSettings,
    /// ID of the member whose data starts this cluster after a quorum loss; only the operator should set it
    #[arg(long)]
    pub rebuild_from: Option<String>,
    /// Directory for the log, state, snapshots and identity
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Port of the HTTP API for clients
    #[arg(long, default_value_t = 7070)]
    pub client_port: u16,
    /// File with the password that clients must send; reloaded when it changes
    #[arg(long)]
    pub password_file: Option<PathBuf>,
    /// Port of the etcd v3 API; without it, that API is off
    #[arg(long)]
    pub etcd_port: Option<u16>,
    /// File with the CAs of etcd clients' certificates; requires credentials on both APIs
    #[arg(long)]
    pub etcd_client_ca_file: Option<PathBuf>,
    /// Time in milliseconds between progress notifications on an idle etcd watch
    #[arg(long, default_value_t = limits::PROGRESS_NOTIFY_INTERVAL_MS.default as u64)]
    pub etcd_progress_notify_interval_ms: u64,
    /// Time in milliseconds after which an unused etcd token expires
    #[arg(long, default_value_t = limits::AUTH_TOKEN_TTL_MS.default as u64)]
    pub etcd_auth_token_ttl_ms: u64,

    /// Time in milliseconds without a leader before a member starts an election; randomized up to twice this value
    #[arg(long, default_value_t = limits::ELECTION_TIMEOUT_MS.default as u64)]
    pub election_timeout_ms: u64,
    /// Time in milliseconds between the leader's heartbeats
    #[arg(long, default_value_t = limits::HEARTBEAT_INTERVAL_MS.default as u64)]
    pub heartbeat_interval_ms: u64,
    /// Number of entries that triggers log compaction
    #[arg(long, default_value_t = limits::COMPACT_AFTER_ENTRIES.default as u64)]
    pub compact_after_entries: u64,
    /// Log size in bytes that triggers log compaction; if not set, it follows the memory budget, up to 64 MiB
    #[arg(long)]
    pub compact_after_bytes: Option<u64>,
    /// Number of entries kept after compaction, so that slow followers can catch up without a snapshot
    #[arg(long, default_value_t = limits::KEEP_ENTRIES.default as u64)]
    pub keep_entries: u64,
    /// Number of entries by which a member may lag and still be ready
    #[arg(long, default_value_t = limits::LAG_BOUND_ENTRIES.default as u64)]
    pub lag_bound_entries: u64,
    /// Free disk space in bytes below which client writes are refused
    #[arg(long, default_value_t = limits::FREE_SPACE_RESERVE_BYTES.default as u64)]
    pub free_space_reserve_bytes: u64,
    /// Time in milliseconds for which past revisions are kept; 0 means no limit
    #[arg(long, default_value_t = limits::HISTORY_RETENTION_MS.default as u64)]
    pub history_retention_ms: u64,
    /// Maximum size of past revisions in bytes, at most a quarter of the free space; 0 means no limit
    #[arg(long, default_value_t = limits::HISTORY_MAX_BYTES.default as u64)]
    pub history_max_bytes: u64,
    /// Time in milliseconds between comparisons of the members' data
    #[arg(long, default_value_t = limits::HASH_CHECK_INTERVAL_MS.default as u64)]
    pub hash_check_interval_ms: u64,

    /// Maximum size of a key in bytes
    #[arg(long, default_value_t = limits::MAX_KEY_BYTES.default as usize)]
    pub max_key_bytes: usize,
    /// Maximum size of a value in bytes
    #[arg(long, default_value_t = limits::MAX_VALUE_BYTES.default as usize)]
    pub max_value_bytes: usize,
    /// Maximum number of conditions, and of operations, in a batch
    #[arg(long, default_value_t = limits::MAX_BATCH_OPERATIONS.default as usize)]
    pub max_batch_operations: usize,
    /// Maximum size of a batch request in bytes
    #[arg(long, default_value_t = limits::MAX_BATCH_BYTES.default as usize)]
    pub max_batch_bytes: usize,
    /// Maximum number of entries in a page
    #[arg(long, default_value_t = limits::MAX_PAGE_ENTRIES.default as usize)]
    pub max_page_entries: usize,
    /// Maximum total size of in-flight requests in bytes
    #[arg(long, default_value_t = limits::MAX_PENDING_BYTES.default as usize)]
    pub max_pending_bytes: usize,
    /// Maximum number of in-flight requests
    #[arg(long, default_value_t = limits::MAX_PENDING_REQUESTS.default as usize)]
    pub max_pending_requests: usize,
    /// Maximum number of client connections
    #[arg(long, default_value_t = limits::MAX_CONNECTIONS.default as usize)]
    pub max_connections: usize,
    /// Maximum number of open sessions
    #[arg(long, default_value_t = limits::MAX_SESSIONS.default as usize)]
    pub max_sessions: usize,
    /// Default time in milliseconds that a session lives after its last write
    #[arg(long, default_value_t = limits::SESSION_LIFETIME_MS.default as u64)]
    pub session_lifetime_ms: u64,
    /// Time in milliseconds after which a request fails; the outcome of a write is then unknown
    #[arg(long, default_value_t = limits::REQUEST_TIMEOUT_MS.default as u64)]
    pub request_timeout_ms: u64,
}

impl MemberSettings {
    /// The member to rebuild from.
    pub fn survivor(&self) -> Option<quorate_raft::MemberId> {
        quorate_multi_raft::parse_id(self.rebuild_from.as_deref()?)
    }

    /// The group's limit on pending command bytes. It leaves room for the largest admitted body plus its key and encoding.
    pub fn max_pending_command_bytes(&self) -> usize {
        self.max_pending_bytes
            .saturating_add(self.max_key_bytes + COMMAND_OVERHEAD_BYTES)
    }

    /// The URL of a member's port, from its peer address. All members are configured alike. Clients
    /// cannot resolve names from the hosts file, so those are replaced by their address.
    pub fn member_url(&self, resolver: &Resolver, peer_address: &str, port: u16) -> Option<String> {
        let (name, _) = split(peer_address).ok()?;
        let host = match resolver.in_hosts_file(name) {
            Some(address) => SocketAddr::new(address, port).to_string(),
            None => format!("{name}:{port}"),
        };
        Some(format!("{}://{host}", self.common.scheme()))
    }

    /// The request timeout.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_millis(self.request_timeout_ms)
    }
}

impl Settings for MemberSettings {
    fn check(&self, errors: &mut ConfigErrors) {
        let mut ports = vec![
            ("client_port", self.client_port),
            ("peer_port", self.raft.peer_port),
            ("admin_port", self.raft.admin_port),
        ];
        ports.extend(self.etcd_port.map(|port| ("etcd_port", port)));
        if self.etcd_client_ca_file.is_some()
            && (self.etcd_port.is_none() || !self.common.has_client_tls())
        {
            errors.add(
                "etcd_client_ca_file",
                "needs etcd-port and tls-dir, with TLS for clients",
            );
        }
        for (id, value, limit) in [
            (
                "etcd_progress_notify_interval_ms",
                self.etcd_progress_notify_interval_ms,
                limits::PROGRESS_NOTIFY_INTERVAL_MS,
            ),
            (
                "etcd_auth_token_ttl_ms",
                self.etcd_auth_token_ttl_ms,
                limits::AUTH_TOKEN_TTL_MS,
            ),
            (
                "history_retention_ms",
                self.history_retention_ms,
                limits::HISTORY_RETENTION_MS,
            ),
            (
                "history_max_bytes",
                self.history_max_bytes,
                limits::HISTORY_MAX_BYTES,
            ),
            (
                "hash_check_interval_ms",
                self.hash_check_interval_ms,
                limits::HASH_CHECK_INTERVAL_MS,
            ),
        ] {
            if !limit.range().contains(&value) {
                errors.add(id, limit.requirement());
            }
        }
        let limit = limits::COMPACT_AFTER_BYTES;
        if self
            .compact_after_bytes
            .is_some_and(|it| !limit.range().contains(&it))
        {
            errors.add("compact_after_bytes", limit.requirement());
        }
        self.common.check(&ports, errors);
        self.common.check_peer_address(errors);
        if self.rebuild_from.is_some() && self.survivor().is_none() {
            errors.add("rebuild_from", "must be a member ID: 16 hexadecimal digits");
        }
        check_limits(self, &limits::LIMITS, &limits::CONSTRAINTS, errors);
    }
}

/// The session lifetimes that a client may request, in milliseconds.
pub const SESSION_LIFETIMES_MS: std::ops::RangeInclusive<u64> = limits::SESSION_LIFETIME_MS.range();

/// An upper bound on what encoding adds to a request's body.
const COMMAND_OVERHEAD_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use quorate_server_base::config::{Loaded, Program, load_from};

    use super::*;

    const GOOD: [&str; 6] = [
        "member",
        "--cluster=c1",
        "--name=a-0",
        "--data-dir=/tmp/a",
        "--bind-address=127.1.0.1",
        "--peer-address=a-0.a:7071",
    ];

    fn load(more: &[&str]) -> Result<Loaded<MemberSettings>, String> {
        read(GOOD.iter().chain(more).map(Into::into).collect())
    }

    fn read(arguments: Vec<OsString>) -> Result<Loaded<MemberSettings>, String> {
        load_from(
            Program {
                name: "member",
                version: "1",
                about: "",
            },
            arguments,
            &|_| None,
        )
        .map_err(|error| error.to_string())
    }

    #[test]
    fn required_settings_are_enough() {
        let Loaded::Run(settings) = load(&[]).unwrap() else {
            panic!("nothing to print")
        };
        assert_eq!(settings.common.bind_address.to_string(), "127.1.0.1");
        assert_eq!(
            (settings.client_port, settings.common.bind_all),
            (7070, false)
        );
        let error = read(GOOD[..5].iter().map(Into::into).collect()).unwrap_err();
        assert!(
            error.contains("file key peerAddress): is required"),
            "{error}"
        );
    }

    #[test]
    fn invalid_settings_are_named() {
        let table: [(&[&str], &str); 14] = [
            (&["--etcd-port=7070"], "--etcd-port"),
            (
                &["--etcd-client-ca-file=ca.crt"],
                "needs etcd-port and tls-dir",
            ),
            (
                &["--etcd-progress-notify-interval-ms=0"],
                "--etcd-progress-notify-interval-ms",
            ),
            (&["--admin-port=7070"], "--admin-port"),
            (&["--client-port=0"], "must not be 0"),
            (
                &["--election-timeout-ms=499"],
                "must be at least 5 times heartbeatIntervalMs",
            ),
            (&["--keep-entries=20000"], "must be more than keepEntries"),
            (&["--max-pending-bytes=5"], "--max-pending-bytes"),
            (
                &["--max-value-bytes=99999999"],
                "must be 1 to 8388608 (8 MiB)",
            ),
            (&["--max-page-entries=0"], "--max-page-entries"),
            (&["--session-lifetime-ms=1"], "--session-lifetime-ms"),
            (&["--log-filter=info,a=loud"], "--log-filter"),
            (
                &["--allowed-hosts=a.example,b:80"],
                "b:80 is not a valid host",
            ),
            (&["--allowed-origins=a.example"], "--allowed-origins"),
        ];
        for (more, expected) in table {
            let error = load(more).unwrap_err();
            assert!(error.contains(expected), "{more:?}: {error}");
        }
    }

    #[test]
    fn an_address_that_lacks_its_zone_is_named() {
        let given = GOOD.map(|flag| flag.replace("127.1.0.1", "fe80::1").into());
        let error = read(given.into()).unwrap_err();
        assert!(error.contains("--bind-address"), "{error}");
        assert!(error.contains("fe80::1 is a link-local address"), "{error}");
    }

    #[test]
    fn settings_match_the_limits_table() {
        let Loaded::Run(settings) = load(&[]).unwrap() else {
            panic!("nothing to print")
        };
        let given = serde_json::to_value(&settings).unwrap();
        for limit in limits::LIMITS {
            assert_eq!(given[limit.key()], limit.default, "{}", limit.field);
            let flag = format!("--{}", limit.id().replace('_', "-"));
            let refused = |value: u64| {
                let error = load(&[&format!("{flag}={value}")]).err();
                let expected = format!("file key {}): {}", limit.key(), limit.requirement());
                error.is_some_and(|error| error.contains(&expected))
            };
            let (min, max) = (*limit.range().start(), *limit.range().end());
            assert!(!refused(min) && !refused(max), "{}", limit.field);
            let beyond = [min.checked_sub(1), max.checked_add(1)];
            assert!(beyond.into_iter().flatten().all(refused), "{}", limit.field);
        }
    }

    #[test]
    fn the_printed_configuration_is_a_configuration() {
        let Loaded::Print(text) = load(&["--print-config"]).unwrap() else {
            panic!("not printed")
        };
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), &text).unwrap();
        let arguments = vec![
            "member".into(),
            "--config".into(),
            file.path().into(),
            "--print-config".into(),
        ];
        let again = load_from::<MemberSettings>(
            Program {
                name: "member",
                version: "1",
                about: "",
            },
            arguments,
            &|_| None,
        )
        .unwrap();
        assert!(matches!(again, Loaded::Print(again) if again == text));
    }
}

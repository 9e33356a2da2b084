//! The KvStore server's command-line settings.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use quorate_kv_store_core::keys::Class;
use quorate_kv_store_core::node;
use quorate_member_runtime::backup::BackupSettings;
use quorate_member_runtime::{CommonSettings, RaftSettings, ZoneSettings};
use quorate_raft::MemberAddress;
use quorate_server_base::config::{ConfigErrors, Settings, check_limits};
use quorate_wire::group_limits::FREE_SPACE_RESERVE_BYTES;
use quorate_wire::kv_store as limits;
use serde::Serialize;

use crate::memory::MemoryShares;

/// The member's settings: identity, listeners, tables, ranges and limits.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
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
    pub zone_settings: ZoneSettings,
    /// The backup settings.
    #[command(flatten)]
    #[serde(flatten)]
    pub backup: BackupSettings,
    /// Directory for the member's replicas
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Port for HTTP clients
    #[arg(long, default_value_t = 7070)]
    pub client_port: u16,
    /// Port for DynamoDB clients
    #[arg(long, default_value_t = 8000)]
    pub dynamodb_port: u16,
    /// Whether DynamoDB requests that only AWS needs to refuse, such as with reserved words, are refused
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub dynamodb_strict_validation: bool,
    /// Whether the volumes are encrypted, so that DynamoDB tables may turn on encryption
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub dynamodb_encrypted_volumes: bool,
    /// Whether backups are scheduled, so that DynamoDB tables may turn on point-in-time recovery
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub dynamodb_scheduled_backups: bool,
    /// Port for routed requests and eventual writes; the same on all members
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// File with the password that HTTP clients must send; reloaded when it changes
    #[arg(long)]
    pub password_file: Option<PathBuf>,
    /// Directory with a file per DynamoDB access key ID that holds its secret key; reloaded when it changes
    #[arg(long)]
    pub access_keys_dir: Option<PathBuf>,
    /// Number of replicas of each range: 1, 3 or 5
    #[arg(long, default_value_t = 3)]
    pub replication_factor: u32,
    /// Tables of the HTTP API, such as locks=Strong,carts=Mixed; `default` is Mixed unless listed
    #[arg(long, default_value = "")]
    pub tables: String,
    /// Size in bytes at which a range splits
    #[arg(long, default_value_t = limits::SPLIT_BYTES.default as u64)]
    pub split_bytes: u64,
    /// Request rate at which a range splits; 0 for never
    #[arg(long, default_value_t = limits::SPLIT_REQUESTS_PER_SECOND.default as u64)]
    pub split_requests_per_second: u64,
    /// Size in bytes below which a range merges; 0 for never
    #[arg(long, default_value_t = limits::MERGE_BYTES.default as u64)]
    pub merge_bytes: u64,
    /// Time in milliseconds after which an unreachable member's replicas are replaced
    #[arg(long, default_value_t = limits::REPLACE_AFTER_MS.default as u64)]
    pub replace_after_ms: u64,
    /// Maximum number of client connections per port
    #[arg(long, default_value_t = limits::MAX_CONNECTIONS.default as usize)]
    pub max_connections: usize,
    /// Maximum size in bytes of a value of the HTTP API
    #[arg(long, default_value_t = limits::MAX_VALUE_BYTES.default as usize)]
    pub max_value_bytes: usize,
    /// Time in milliseconds for which a request is retried
    #[arg(long, default_value_t = limits::REQUEST_TIMEOUT_MS.default as u64)]
    pub request_timeout_ms: u64,
    /// Maximum number of pending client requests per port
    #[arg(long, default_value_t = limits::MAX_PENDING_REQUESTS.default as usize)]
    pub max_pending_requests: usize,
    /// Size in bytes of RocksDB's block cache; if not set, it gets a share of the memory budget
    #[arg(long)]
    pub cache_bytes: Option<usize>,
    /// Free disk space in bytes below which writes are refused
    #[arg(long, default_value_t = FREE_SPACE_RESERVE_BYTES.default as u64)]
    pub free_space_reserve_bytes: u64,
}

impl MemberSettings {
    pub(crate) fn request_timeout(&self) -> Duration {
        Duration::from_millis(self.request_timeout_ms)
    }

    pub(crate) fn memory(&self) -> MemoryShares {
        let mut shares = MemoryShares::new(self.common.memory_budget());
        if let Some(bytes) = self.cache_bytes {
            shares.block_cache = bytes;
        }
        shares
    }

    pub(crate) fn address(&self) -> MemberAddress {
        MemberAddress {
            name: self.common.name.clone(),
            address: self.common.peer_address.clone(),
        }
    }

    pub(crate) fn tables(&self) -> Result<BTreeMap<String, Class>, String> {
        let mut tables = BTreeMap::new();
        for table in self.tables.split_terminator(',') {
            let is_name =
                |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic());
            let (name, class) = match table.split_once('=').filter(|(name, _)| is_name(name)) {
                Some((name, "Strong")) => (name, Class::Strong),
                Some((name, "Mixed")) => (name, Class::Mixed),
                _ => return Err(format!("{table:?} must be NAME=Strong or NAME=Mixed")),
            };
            if tables.insert(name.to_owned(), class).is_some() {
                return Err(format!("lists {name:?} twice"));
            }
        }
        Ok(tables)
    }

    pub(crate) fn node_config(&self) -> node::Config {
        let mut config = node::Config::new(
            self.address(),
            fastrand::u64(..),
            self.replication_factor as usize,
            self.request_timeout(),
        );
        config.zone.clone_from(&self.zone_settings.zone);
        config.seeds = self.seeds().expect("the settings are checked");
        let memory = self.memory();
        config.eventual.max_index_bytes = memory.pending_index;
        config.eventual.max_hint_bytes = memory.hints;
        config.max_queued_bytes = memory.queued_requests;
        config.placement.split_bytes = self.split_bytes;
        config.placement.split_requests_per_second = self.split_requests_per_second;
        config.placement.merge_bytes = self.merge_bytes;
        config.placement.replace_after = Duration::from_millis(self.replace_after_ms);
        config
    }

    /// The lowest ordinals. Their addresses differ from this member's only in the name.
    fn seeds(&self) -> Option<Vec<MemberAddress>> {
        let (pool, ordinal) = self.common.name.rsplit_once('-')?;
        ordinal.parse::<u32>().ok()?;
        let domain = self.common.peer_address.strip_prefix(&self.common.name)?;
        let seed = |ordinal| MemberAddress {
            name: format!("{pool}-{ordinal}"),
            address: format!("{pool}-{ordinal}{domain}"),
        };
        Some((0..limits::SEEDS).map(seed).collect())
    }
}

impl Settings for MemberSettings {
    fn check(&self, errors: &mut ConfigErrors) {
        let ports = [
            ("client_port", self.client_port),
            ("dynamodb_port", self.dynamodb_port),
            ("peer_port", self.raft.peer_port),
            ("admin_port", self.raft.admin_port),
            ("bus_port", self.bus_port),
        ];
        self.common.check(&ports, errors);
        self.common.check_peer_address(errors);
        check_limits(self, &limits::LIMITS, &limits::CONSTRAINTS, errors);
        if self.seeds().is_none() {
            errors.add("name", "must end in the member's ordinal, as demo-kvs-0, and peer-address must start with it");
        }
        if let Err(error) = self.tables() {
            errors.add("tables", error);
        }
        if ![1, 3, 5].contains(&self.replication_factor) {
            errors.add("replication_factor", "must be 1, 3 or 5");
        }
        if self.cache_bytes.is_some_and(|bytes| bytes < 1 << 20) {
            errors.add("cache_bytes", "must be at least 1048576");
        }
        if self.password_file.is_some() != self.access_keys_dir.is_some() {
            errors.add(
                "access_keys_dir",
                "must be set together with password-file, or one client port would stay open",
            );
        }
    }

    /// Only the driver and Raft's own threads read the disk.
    fn reads_disk(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use quorate_server_base::test_settings::{assert_default_limits, load_member};

    use super::*;

    fn load(flag: &str) -> Result<MemberSettings, String> {
        load_member(&["--data-dir=data", "--peer-address=a-0.peers:7071", flag])
    }

    #[test]
    fn tables_and_seeds_come_from_the_flags() {
        let settings = load("--tables=locks=Strong,carts=Mixed").unwrap();
        assert_default_limits(&settings, &limits::LIMITS);
        assert_eq!(
            settings.tables().unwrap(),
            [
                ("locks".into(), Class::Strong),
                ("carts".into(), Class::Mixed)
            ]
            .into()
        );
        assert_eq!(settings.node_config().seeds[2].address, "a-2.peers:7071");
    }

    #[test]
    fn caches_follow_the_memory_budget_unless_a_flag_sets_them() {
        let memory = |flag| load(flag).unwrap().memory();
        let small = memory("--memory-budget-bytes=268435456");
        let large = memory("--memory-budget-bytes=2147483648");
        assert!(small.block_cache <= 64 << 20 && small.raft_logs <= 48 << 20);
        assert!(large.block_cache > 200 << 20 && large.raft_logs > 128 << 20);
        assert_eq!(memory("--cache-bytes=2097152").block_cache, 2 << 20);
        assert_eq!(memory("--cache-bytes=67108864").block_cache, 64 << 20);
    }

    #[test]
    fn invalid_settings_are_refused() {
        for (flag, expected) in [
            ("--tables=locks=strong", "NAME=Strong"),
            ("--tables==Mixed", "NAME=Strong"),
            ("--tables=a=Mixed,a=Strong", "twice"),
            ("--replication-factor=2", "1, 3 or 5"),
            ("--split-bytes=8192", "merge"),
            ("--dynamodb-port=7070", "another listener"),
            ("--password-file=password", "would stay open"),
        ] {
            let error = load(flag).unwrap_err();
            assert!(error.contains(expected), "{flag}: {error}");
        }
    }
}

//! The StreamProcessor server's command-line settings. The job itself arrives on the admin port.

use std::path::PathBuf;

use quorate_member_runtime::backup::BackupSettings;
use quorate_member_runtime::{CommonSettings, RaftSettings};
use quorate_server_base::client_memory::Limits;
use quorate_server_base::config::{ConfigErrors, Settings, check_limits};
use quorate_wire::BackupLocation;
use quorate_wire::stream_processor as limits;
use serde::Serialize;

/// The memory of RocksDB's memtables, unpublished output, merges and the bus.
const FIXED_BYTES: usize = 40 << 20;
/// The open epoch, and the previous one together with its encoded file, in state buffers.
const STATE_BUFFERS: usize = 4;

/// The member's settings: identity, listeners, checkpoint storage and limits.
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
    /// The backup settings.
    #[command(flatten)]
    #[serde(flatten)]
    pub backup: BackupSettings,
    /// Directory for the metadata group, keyed state and this member's checkpoint files
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Name of the job in transactional IDs and in the progress topic, such as NAMESPACE.NAME
    #[arg(long)]
    pub job_name: String,
    /// Port for HTTP clients
    #[arg(long, default_value_t = 7070)]
    pub client_port: u16,
    /// Port for rows, barriers and checkpoint files; the same on all members
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// File with the password that HTTP clients must send; reloaded when it changes
    #[arg(long)]
    pub password_file: Option<PathBuf>,
    /// JSON that binds the files with certificates and passwords to brokers and schema registries: {"kafka": [...], "registries": [...]}
    #[arg(long, default_value = "{}")]
    pub connections: String,
    /// Age in milliseconds of the oldest unpublished input beyond which a freshness check fails
    #[arg(long, default_value_t = 60_000)]
    pub freshness_objective_ms: u64,
    /// Whether late rows are only counted, instead of written to the topic JOB_NAME.late
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub drop_late_rows: bool,
    /// Shared checkpoint storage as JSON, {"prefix": ..., "s3": ...}; without it, the members replicate checkpoints on their own volumes
    #[arg(long)]
    pub checkpoint_location: Option<String>,
    /// Directory of the shared volume for checkpoints
    #[arg(long)]
    pub checkpoint_dir: Option<PathBuf>,
    /// Directory with the object store's credentials for checkpoints
    #[arg(long)]
    pub checkpoint_credentials_dir: Option<PathBuf>,
    /// Maximum number of client connections
    #[arg(long, default_value_t = limits::MAX_CONNECTIONS.default as usize)]
    pub max_connections: usize,
    /// Size in bytes of RocksDB's block cache; if not set, it follows the memory budget, and is at least 32 MiB
    #[arg(long)]
    pub state_cache_bytes: Option<usize>,
    /// Bytes of state changes and output that start a checkpoint early
    #[arg(long, default_value_t = limits::STATE_BUFFER_BYTES.default as usize)]
    pub state_buffer_bytes: usize,
}

impl MemberSettings {
    pub(crate) fn checkpoint_location(&self) -> serde_json::Result<Option<BackupLocation>> {
        self.checkpoint_location
            .as_deref()
            .map(serde_json::from_str)
            .transpose()
    }

    /// The sources' decompressed records take the share for requests, since no HTTP request has a body.
    pub(crate) fn client_limits(&self) -> Limits {
        let budget = self.common.memory_budget();
        Limits {
            connections: budget.share(8),
            requests: budget.share(12),
            replies: budget.share(8),
        }
    }

    /// Half of what the state buffers leave of the share for state, unless a field sets it. The other
    /// half leaves room for the allocator and for the page cache.
    pub(crate) fn block_cache_bytes(&self) -> usize {
        if let Some(bytes) = self.state_cache_bytes {
            return bytes;
        }
        let reserved = FIXED_BYTES + STATE_BUFFERS * self.state_buffer_bytes;
        let remainder = self
            .common
            .memory_budget()
            .share(72)
            .saturating_sub(reserved);
        (remainder / 2).max(limits::STATE_CACHE_BYTES.default as usize)
    }

    /// The pool's name and this member's ordinal.
    fn pool_and_ordinal(&self) -> Option<(&str, u32)> {
        let (pool, ordinal) = self.common.name.rsplit_once('-')?;
        Some((pool, ordinal.parse().ok()?))
    }
}

impl Settings for MemberSettings {
    fn check(&self, errors: &mut ConfigErrors) {
        let ports = [
            ("client_port", self.client_port),
            ("peer_port", self.raft.peer_port),
            ("admin_port", self.raft.admin_port),
            ("bus_port", self.bus_port),
        ];
        self.common.check(&ports, errors);
        self.common.check_peer_address(errors);
        check_limits(self, &limits::LIMITS, &[], errors);
        let limit = limits::STATE_CACHE_BYTES;
        if self
            .state_cache_bytes
            .is_some_and(|it| !limit.range().contains(&(it as u64)))
        {
            errors.add("state_cache_bytes", limit.requirement());
        }
        if self.pool_and_ordinal().is_none()
            || !self.common.peer_address.starts_with(&self.common.name)
        {
            errors.add(
                "name",
                "must end in the member's ordinal, as demo-0, and peer-address must start with it",
            );
        }
        if let Err(error) = serde_json::from_str::<limits::Connections>(&self.connections) {
            errors.add("connections", error);
        }
        let location = match self.checkpoint_location() {
            Ok(location) => location,
            Err(error) => return errors.add("checkpoint_location", error),
        };
        let is_volume = location.as_ref().is_some_and(BackupLocation::is_volume);
        if self.checkpoint_dir.is_some() != is_volume {
            errors.add(
                "checkpoint_dir",
                "must be set together with a checkpoint-location without a bucket",
            );
        }
        let bucket = location.filter(|it| !it.is_volume());
        // With workload identity the directory is optional: it only has a CA or proxies.
        if !bucket.as_ref().is_some_and(|it| it.workload_identity)
            && self.checkpoint_credentials_dir.is_some() != bucket.is_some()
        {
            errors.add(
                "checkpoint_credentials_dir",
                "must be set together with a checkpoint-location with a bucket",
            );
        }
    }

    /// Only the driver, the blocking pool and Raft's own threads read the disk.
    fn reads_disk(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use quorate_server_base::test_settings::{assert_default_limits, load_member};

    use super::*;

    fn load(flag: &str) -> Result<MemberSettings, String> {
        load_member(&[
            "--data-dir=data",
            "--job-name=a",
            "--peer-address=a-0.peers:7071",
            flag,
        ])
    }

    #[test]
    fn defaults_match_the_limits_table() {
        assert_default_limits(&load("--client-port=80").unwrap(), &limits::LIMITS);
    }

    #[test]
    fn the_block_cache_follows_the_budget_unless_it_is_set() {
        for (budget, set, expected) in [
            (128, None, 32),
            (256, None, 32),
            (1024, None, 293),
            (1024, Some(32), 32),
            (1024, Some(8), 8),
        ] {
            let mut settings = load(&format!("--memory-budget-bytes={}", budget << 20)).unwrap();
            settings.state_cache_bytes = set.map(|it: usize| it << 20);
            assert_eq!(settings.block_cache_bytes() >> 20, expected);
        }
    }

    #[test]
    fn invalid_settings_are_refused() {
        for (flag, expected) in [
            ("--bus-port=7070", "another listener"),
            ("--state-cache-bytes=1", "at least"),
            ("--checkpoint-location=s3://a", "--checkpoint-location"),
            (
                r#"--checkpoint-location={"prefix":"p"}"#,
                "without a bucket",
            ),
            ("--checkpoint-dir=shared", "without a bucket"),
            ("--checkpoint-credentials-dir=secret", "with a bucket"),
        ] {
            let error = load(flag).unwrap_err();
            assert!(error.contains(expected), "{flag}: {error}");
        }
    }
}

//! The GeoStore server's command-line settings.

use std::path::PathBuf;

use quorate_geo_store_core::node::MemberId;
use quorate_member_runtime::CommonSettings;
use quorate_member_runtime::backup::BackupSettings;
use quorate_server_base::address::name_error;
use quorate_server_base::config::{ConfigErrors, Settings};
use quorate_wire::group_limits::FREE_SPACE_RESERVE_BYTES;
use serde::Serialize;

/// The member's settings: identity, listeners, storage and replication.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSettings {
    /// The settings of every member.
    #[command(flatten)]
    #[serde(flatten)]
    pub common: CommonSettings,
    /// The backup settings.
    #[command(flatten)]
    #[serde(flatten)]
    pub backup: BackupSettings,
    /// Region of this member; its ordinal there is the number at the end of --name
    #[arg(long)]
    pub region: String,
    /// JSON file with all regions and their members' addresses; reloaded when it changes
    #[arg(long)]
    pub topology_file: PathBuf,
    /// Directory for the member's replica
    #[arg(long)]
    pub data_dir: PathBuf,
    /// ID that the members of all regions share, also across resources [default: --cluster]
    #[arg(long)]
    pub store_id: Option<String>,
    /// Port for HTTP and gRPC clients
    #[arg(long, default_value_t = 8082)]
    pub client_port: u16,
    /// Port for Redis clients
    #[arg(long, default_value_t = 6379)]
    pub redis_port: u16,
    /// Port for replication between members
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// Port for the operator's backup requests; open only with --backup-file
    #[arg(long, default_value_t = 7072)]
    pub admin_port: u16,
    /// File with the password that clients must send; reloaded when it changes
    #[arg(long)]
    pub password_file: Option<PathBuf>,
    /// Whether a Redis transaction, script or command with several keys is refused if it cannot run isolated on one member
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub strict_isolation: bool,
    /// Whether a request that promises one winner, such as SET NX or a pop, is refused unless this is the store's only member
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub single_winner: bool,

    /// Size of the read caches in bytes; if not set, they get at least 32 MiB and what is free of the memory budget
    #[arg(long)]
    pub cache_bytes: Option<u64>,
    /// Time in milliseconds that a request waits for other replicas
    #[arg(long, default_value_t = 3000)]
    pub request_timeout_ms: u64,
    /// Time in milliseconds that a request waits for the updates of its session
    #[arg(long, default_value_t = 2000)]
    pub session_timeout_ms: u64,
    /// Memory in bytes for updates that peers have not acknowledged; anti-entropy repairs what does not fit
    #[arg(long, default_value_t = 16 << 20)]
    pub max_hint_bytes: u64,
    /// Time in milliseconds that such an update is kept
    #[arg(long, default_value_t = 600_000)]
    pub max_hint_age_ms: u64,
    /// Divergence in milliseconds above which a check counts as an SLO violation
    #[arg(long, default_value_t = 5000)]
    pub divergence_objective_ms: u64,
    /// Maximum number of client connections per port
    #[arg(long, default_value_t = 4096)]
    pub max_connections: usize,
    /// Free disk space in bytes below which writes are refused
    #[arg(long, default_value_t = FREE_SPACE_RESERVE_BYTES.default as u64)]
    pub free_space_reserve_bytes: u64,
}

impl MemberSettings {
    /// The ID of the store.
    pub fn store_id(&self) -> &str {
        self.store_id.as_ref().unwrap_or(&self.common.cluster)
    }

    /// This member's place in the topology.
    pub fn member_id(&self) -> MemberId {
        MemberId {
            region: self.region.as_str().into(),
            ordinal: self.ordinal().unwrap_or_default(),
        }
    }

    fn ordinal(&self) -> Option<u32> {
        self.common.name.rsplit_once('-')?.1.parse().ok()
    }
}

impl Settings for MemberSettings {
    fn check(&self, errors: &mut ConfigErrors) {
        let ports = [
            ("client_port", self.client_port),
            ("redis_port", self.redis_port),
            ("bus_port", self.bus_port),
            ("admin_port", self.admin_port),
        ];
        self.common.check(&ports, errors);
        if !self.common.peer_address.is_empty() {
            self.common.check_peer_address(errors);
        }
        if self.ordinal().is_none() {
            errors.add("name", "must end in the member's ordinal, as demo-eu-0");
        }
        if let Some(error) = name_error(&self.region) {
            errors.add("region", error);
        }
        if let Some(error) = self.store_id.as_deref().and_then(name_error) {
            errors.add("store_id", error);
        }
        let cache = self
            .cache_bytes
            .map(|bytes| ("cache_bytes", bytes, 1 << 20, 1 << 40));
        for (id, value, min, max) in cache.into_iter().chain([
            ("request_timeout_ms", self.request_timeout_ms, 10, 60_000),
            ("session_timeout_ms", self.session_timeout_ms, 10, 60_000),
            ("max_hint_bytes", self.max_hint_bytes, 1 << 20, 4 << 30),
            ("max_hint_age_ms", self.max_hint_age_ms, 10, 86_400_000),
            (
                "divergence_objective_ms",
                self.divergence_objective_ms,
                10,
                3_600_000,
            ),
            ("max_connections", self.max_connections as u64, 1, 1 << 20),
        ]) {
            if !(min..=max).contains(&value) {
                errors.add(id, format_args!("must be {min} to {max}"));
            }
        }
    }

    /// Only the driver thread reads the disk.
    fn reads_disk(&self) -> bool {
        false
    }
}

/// Parses a member's flags, given as one line.
#[cfg(test)]
pub fn parse(flags: &str) -> Result<MemberSettings, String> {
    quorate_server_base::test_settings::load_flags(&flags.split(' ').collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUIRED: &str =
        "--cluster=c1 --bind-address=127.1.0.1 --region=eu --topology-file=t --data-dir=d";

    #[test]
    fn the_identity_comes_from_the_name_and_the_cluster() {
        let settings = parse(&format!("{REQUIRED} --name=a-1-eu-12")).unwrap();
        assert_eq!(settings.member_id().to_string(), "eu-12");
        assert_eq!(settings.store_id(), "c1");
    }

    #[test]
    fn invalid_settings_are_named() {
        for (more, expected) in [
            ("--name=a", "ordinal"),
            ("--name=a-0 --redis-port=8082", "--redis-port"),
            ("--name=a-0 --store-id=a/b", "--store-id"),
            ("--name=a-0 --request-timeout-ms=0", "must be 10 to 60000"),
        ] {
            let error = parse(&format!("{REQUIRED} {more}")).unwrap_err();
            assert!(error.contains(expected), "{more}: {error}");
        }
    }
}

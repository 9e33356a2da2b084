//! The RateLimiter server's command-line settings.

use std::path::PathBuf;

use quorate_member_runtime::{CommonSettings, RaftSettings};
use quorate_server_base::config::{ConfigErrors, Settings, check_limits};
use quorate_wire::rate_limiter as limits;
use serde::Serialize;

/// The member's settings: identity, listeners, rules, resource limits and logging.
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
    /// Port for Envoy (gRPC) and for plain HTTP
    #[arg(long, default_value_t = 8081)]
    pub client_port: u16,
    /// Port for the Redis protocol (CL.THROTTLE)
    #[arg(long, default_value_t = 6379)]
    pub redis_port: u16,
    /// Port for forwarded requests, leases and gossip between members
    #[arg(long, default_value_t = 7074)]
    pub bus_port: u16,
    /// Directory for Raft state and for checkpoints of counters with long windows
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// File with the password that clients must send; reloaded when it changes
    #[arg(long)]
    pub password_file: Option<PathBuf>,
    /// File with the administrator's password, which turns on the policy API; reloaded when it changes
    #[arg(long)]
    pub policy_password_file: Option<PathBuf>,
    /// File with the token that lists the limited keys; reloaded when it changes
    #[arg(long)]
    pub admin_token_file: Option<PathBuf>,

    /// Whether the member enforces limits alone or as part of a cluster
    #[arg(long, value_enum, default_value_t = Mode::Standalone)]
    pub mode: Mode,
    /// Rules file, {"version": 1, "rules": [...]}, with rules as in the resource; reloaded when it changes and applied if
    /// its version is higher
    #[arg(long)]
    pub rules_file: Option<PathBuf>,
    /// Whether Envoy adds RateLimit and RateLimit-Policy headers to its responses
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub response_headers: bool,

    /// Maximum number of counters; each rule uses one per active combination of values
    #[arg(long, default_value_t = limits::MAX_COUNTERS.default as usize)]
    pub max_counters: usize,
    /// Maximum number of client connections per protocol
    #[arg(long, default_value_t = limits::MAX_CONNECTIONS.default as usize)]
    pub max_connections: usize,
    /// Maximum size of a request in bytes
    #[arg(long, default_value_t = limits::MAX_REQUEST_BYTES.default as usize)]
    pub max_request_bytes: usize,
    /// Maximum number of in-flight HTTP requests
    #[arg(long, default_value_t = limits::MAX_PENDING_REQUESTS.default as usize)]
    pub max_pending_requests: usize,
    /// Maximum total size of in-flight HTTP requests in bytes
    #[arg(long, default_value_t = limits::MAX_PENDING_BYTES.default as usize)]
    pub max_pending_bytes: usize,
}

/// Whether a member enforces limits alone or as part of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[value(rename_all = "PascalCase")]
pub enum Mode {
    /// The member enforces limits alone.
    Standalone,
    /// Members share limits.
    Cluster,
}

impl Settings for MemberSettings {
    fn check(&self, errors: &mut ConfigErrors) {
        let ports = [
            ("client_port", self.client_port),
            ("redis_port", self.redis_port),
            ("peer_port", self.raft.peer_port),
            ("admin_port", self.raft.admin_port),
            ("bus_port", self.bus_port),
        ];
        self.common.check(&ports, errors);
        if self.mode == Mode::Cluster {
            self.common.check_peer_address(errors);
            if self.data_dir.is_none() {
                errors.add("data_dir", "is required in a cluster");
            }
        } else if self.policy_password_file.is_some() {
            errors.add(
                "policy_password_file",
                "needs --mode=Cluster, which stores the overrides",
            );
        }
        check_limits(self, &limits::LIMITS, &[], errors);
    }

    /// Requests never read the disk; only the Raft group's background tasks do.
    fn reads_disk(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use quorate_server_base::test_settings::{assert_default_limits, load_member};

    use super::*;

    fn load(more: &[&str]) -> Result<MemberSettings, String> {
        load_member(more)
    }

    #[test]
    fn defaults_match_the_limits_table() {
        assert_default_limits(&load(&[]).unwrap(), &limits::LIMITS);
    }

    #[test]
    fn invalid_settings_are_named() {
        for (more, expected_error) in [
            ("--health-port=6379", "--health-port"),
            ("--max-counters=1", "must be 1000 to"),
            ("--response-headers=perhaps", "--response-headers"),
            ("--mode=Cluster", "--data-dir"),
            ("--policy-password-file=a", "needs --mode=Cluster"),
        ] {
            let error = load(&[more]).unwrap_err();
            assert!(error.contains(expected_error), "{more}: {error}");
        }
    }
}

//! The command-line settings that Quorate's servers share. A server includes each struct with `#[command(flatten)]` and
//! `#[serde(flatten)]`.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorate_server_base::address::{bind_address_error, name_error, own_names, peer_address_error};
use quorate_server_base::config::ConfigErrors;
use quorate_server_base::http::origin_policy::OriginPolicy;
use quorate_server_base::memory_budget::MemoryBudget;
use quorate_server_base::patterns::Patterns;
use quorate_server_base::resolve::split;
use quorate_server_base::telemetry::{LogFilter, LogFormat};
use quorate_server_base::tls::{ClientTlsMode, TlsMode};
use serde::Serialize;

/// The settings of every member: identity, addresses, certificates, shutdown and logging.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CommonSettings {
    /// UID of the resource that the member belongs to; members of another cluster are refused
    #[arg(long)]
    pub cluster: String,
    /// Name of the member, which is its pod's name
    #[arg(long)]
    pub name: String,
    /// IP address for the listeners and for outbound connections to peers
    #[arg(long)]
    pub bind_address: IpAddr,
    /// Whether the client and health ports listen on all addresses, including loopback
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub bind_all: bool,
    /// DNS name and port at which peers reach this member, such as name-0.name-peers.default.svc:7071
    #[arg(long, default_value = "")]
    pub peer_address: String,
    /// Hosts file with `IP NAME` lines; checked before DNS and reloaded when it changes
    #[arg(long)]
    pub hosts_file: Option<PathBuf>,
    /// Port of /livez, /readyz, /metrics and /status
    #[arg(long, default_value_t = 7073)]
    pub health_port: u16,
    /// Directory with tls.crt, tls.key and ca.crt; enables TLS and is reloaded when the files change
    #[arg(long)]
    pub tls_dir: Option<PathBuf>,
    /// Whether a member with tls-dir also speaks plaintext, while TLS is turned on or off
    #[arg(long, value_enum, default_value_t = TlsMode::Require)]
    pub tls_mode: TlsMode,
    /// Whether the client ports use TLS; without it, they follow tls-dir and tls-mode
    #[arg(long, value_enum)]
    pub client_tls_mode: Option<ClientTlsMode>,
    /// JSON file with the certificate names that open the peer and admin ports; without it, every certificate of the CA does
    #[arg(long)]
    pub allowed_peers_file: Option<PathBuf>,
    /// JSON file with the passwords that bound clients still use; may be missing, and is reloaded when it changes
    #[arg(long)]
    pub overlap_file: Option<PathBuf>,
    /// Host names that HTTP clients may use without TLS, in addition to the member's own: name,*.name,...
    #[arg(long, default_value = "")]
    pub allowed_hosts: Patterns,
    /// Origins whose web pages may write: https://name,...
    #[arg(long, default_value = "")]
    pub allowed_origins: Patterns,
    /// Time in milliseconds that in-flight requests get to finish after SIGTERM
    #[arg(long, default_value_t = 10_000)]
    pub drain_timeout_ms: u64,
    /// Memory in bytes that the member may use; it sizes the caches and buffers that no other setting sizes
    #[arg(long, default_value_t = MemoryBudget::DEFAULT_BYTES)]
    pub memory_budget_bytes: u64,
    /// Log format
    #[arg(long, value_enum, default_value_t = LogFormat::Human)]
    pub log_format: LogFormat,
    /// Log filter in tracing's EnvFilter syntax, such as info,quorate_multi_raft=debug
    #[arg(long, default_value = "info")]
    pub log_filter: LogFilter,
}

/// The settings of a member that runs Raft.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RaftSettings {
    /// Port for Raft traffic between members
    #[arg(long, default_value_t = 7071)]
    pub peer_port: u16,
    /// Port for the operator's admin requests, such as membership changes
    #[arg(long, default_value_t = 7072)]
    pub admin_port: u16,
}

impl CommonSettings {
    pub fn memory_budget(&self) -> MemoryBudget {
        MemoryBudget::new(self.memory_budget_bytes).within_container_limit()
    }

    /// Reports invalid names, an unusable bind address, and ports that are 0 or used twice. `ports` are the member's other
    /// ports, by field name.
    pub fn check(&self, ports: &[(&str, u16)], errors: &mut ConfigErrors) {
        for (id, text) in [("cluster", &self.cluster), ("name", &self.name)] {
            if let Some(error) = name_error(text) {
                errors.add(id, error);
            }
        }
        if let Some(error) = bind_address_error(self.bind_address) {
            errors.add(
                "bind_address",
                format_args!("{} {error}", self.bind_address),
            );
        }
        if self.tls_mode != TlsMode::Require && self.tls_dir.is_none() {
            errors.add("tls_mode", "needs tls-dir");
        }
        if self.has_client_tls() && self.tls_dir.is_none() {
            errors.add("client_tls_mode", "needs tls-dir");
        }
        if self.allowed_peers_file.is_some() && self.tls_dir.is_none() {
            errors.add("allowed_peers_file", "needs tls-dir");
        }
        if let Some(error) = self.allowed_hosts.host_error() {
            errors.add("allowed_hosts", error);
        }
        if let Some(error) = self.allowed_origins.origin_error() {
            errors.add("allowed_origins", error);
        }
        let ports = [ports, &[("health_port", self.health_port)]].concat();
        for (at, (id, port)) in ports.iter().enumerate() {
            if *port == 0 {
                errors.add(id, "must not be 0: peers and clients need a fixed port");
            } else if ports[..at].iter().any(|(_, other)| other == port) {
                errors.add(
                    id,
                    format_args!("{port} is the port of another listener too; each needs its own"),
                );
            }
        }
    }

    /// Reports a missing or invalid peer address. A standalone member needs none.
    pub fn check_peer_address(&self, errors: &mut ConfigErrors) {
        if let Some(error) = peer_address_error(&self.peer_address) {
            errors.add("peer_address", error);
        }
    }

    /// The host name that peers dial; empty without a peer address.
    pub fn peer_host(&self) -> &str {
        split(&self.peer_address).map_or("", |(host, _)| host)
    }

    /// How long in-flight requests get to finish at shutdown.
    pub fn drain_timeout(&self) -> Duration {
        Duration::from_millis(self.drain_timeout_ms)
    }

    /// The mode of the client ports, whether it is set or follows the other ports.
    pub fn effective_client_tls_mode(&self) -> ClientTlsMode {
        self.client_tls_mode
            .unwrap_or(match (&self.tls_dir, self.tls_mode) {
                (None, _) => ClientTlsMode::Disable,
                (Some(_), TlsMode::Allow | TlsMode::Prefer) => ClientTlsMode::Allow,
                (Some(_), TlsMode::Require) => ClientTlsMode::Require,
            })
    }

    /// Whether the client ports accept TLS.
    pub fn has_client_tls(&self) -> bool {
        self.effective_client_tls_mode() != ClientTlsMode::Disable
    }

    /// The URL scheme at which all members serve their HTTP API.
    pub fn scheme(&self) -> &'static str {
        match (self.effective_client_tls_mode(), self.tls_mode) {
            // In tls-mode `allow`, other members may have no certificates yet.
            (ClientTlsMode::Disable, _) | (ClientTlsMode::Allow, TlsMode::Allow) => "http",
            (ClientTlsMode::Allow | ClientTlsMode::Require, _) => "https",
        }
    }

    /// The policy of a client port. With plaintext it accepts only the member's own names and
    /// `allowed_hosts`, which prevents DNS rebinding.
    pub fn origin_policy(&self) -> OriginPolicy {
        self.origin_policy_for(self.effective_client_tls_mode() == ClientTlsMode::Require)
    }

    /// Like [`Self::origin_policy`], for a port that follows `tls_mode`.
    pub fn admin_origin_policy(&self) -> OriginPolicy {
        self.origin_policy_for(self.tls_dir.is_some() && self.tls_mode == TlsMode::Require)
    }

    fn origin_policy_for(&self, requires_tls: bool) -> OriginPolicy {
        let origins = self.allowed_origins.clone();
        if requires_tls {
            return OriginPolicy::any_host(origins);
        }
        let names = own_names(&self.name, &self.peer_address);
        OriginPolicy::new(names, self.allowed_hosts.clone(), origins)
    }
}

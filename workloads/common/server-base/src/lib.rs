//! Building blocks of a Quorate server process (a cluster member): configuration, telemetry, health, TLS, listeners and signals.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod accept;
pub mod address;
pub mod auth;
pub mod client_memory;
pub mod client_tls;
pub mod config;
pub mod conn;
pub mod connection_errors;
pub mod dial;
pub mod fault_hooks;
pub mod fd_limit;
pub mod h2_stall;
pub mod health;
pub mod http;
pub mod http_listeners;
pub mod listen;
pub mod member_info;
pub mod memory_budget;
pub mod metrics;
pub mod patterns;
pub mod program;
pub mod refusals;
pub mod reload;
pub mod required_task;
pub mod resolve;
pub mod serve;
pub mod shutdown;
pub mod surface;
pub mod telemetry;
pub mod test_settings;
pub mod tls;
pub mod tls_required;
pub mod watched_file;
pub mod write_timeout;

pub use quorate_telemetry as trace;

//! The process runtime that Quorate's servers (cluster members) share: settings, startup, graceful shutdown and peer connections.
//! Each part is optional; `tests/echo/kind.rs` is a minimal server.
//!
//! | Part | Provides |
//! |---|---|
//! | [`CommonSettings`], [`RaftSettings`], [`ZoneSettings`] | flags, variables and file keys |
//! | [`Member`] | startup, the health and admin listeners, and the drain after a signal |
//! | [`ClientListener`] | the HTTP and gRPC port for clients, with host checks and authentication |
//! | [`Acceptor`] | the accept loop, which the HTTP and Raft listeners use too |
//! | [`peer`], [`bus`], [`link`] | connections between the members' data paths |
//! | [`volume`] | the free-space reserve, and the way out of a full disk |
//! | [`resp`] | a Redis protocol listener |
//! | [`metadata`] | a Raft group for cluster metadata, and its controller |
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod backup;
pub mod bus;
mod client_listener;
mod lifecycle;
pub mod link;
mod long_start;
pub mod metadata;
pub mod peer;
mod recovery_watch;
pub mod resp;
mod settings;
pub mod volume;
mod zone;

pub use client_listener::{ClientListener, password_check};
pub use lifecycle::{Kind, Member};
pub use quorate_server_base::accept::{Acceptor, Incoming};
pub use quorate_server_base::tls_required::Protocol;
pub use settings::{CommonSettings, RaftSettings};
pub use zone::ZoneSettings;

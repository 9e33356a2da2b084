//! The multi-Raft runtime: runs the sans-io groups of `quorate-multi-raft-core` on threads, disks and sockets.
//!
//! - The [`driver`] task owns the groups. It drains its inputs, steps the groups once and dispatches the effects. It never
//!   blocks, and shares one thread with the transport ([`EventLoop`]).
//! - The WAL [`writer`] thread writes for all groups with group commit. Messages that depend on a write are sent when it
//!   is durable. All others are sent at once, so a leader's disk write overlaps with replication.
//! - One thread applies committed commands in order, and a few more read and write snapshot files ([`workers`]).
//! - All groups share one connection to each peer and one from each peer ([`transport`]).
//!
//! A workload opens its [`data`] folder, calls [`start`] and keeps the [`Handle`]. Beside its own protocol it serves the
//! [`admin`] listener and [`GroupStatusSource`], and shuts down through [`lifecycle`].
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access;
pub mod admin;
mod batch_channel;
mod budget;
mod catch_up_metrics;
pub mod data;
mod degradation;
mod driver;
mod event_loop;
mod events;
mod fatal;
mod handle;
mod import;
mod inbox;
mod latency;
pub mod lifecycle;
mod metrics;
mod options;
pub mod problems;
mod replay_monitor;
pub mod space;
mod spans;
mod start;
mod status;
mod status_source;
pub mod surface;
mod transport;
mod workers;
mod writer;

pub use access::{GroupAccess, GroupHandle};
pub use event_loop::EventLoop;
pub use fatal::{EXIT_CODE, Fatal};
pub use handle::Handle;
pub use import::retire_survivor;
pub use metrics::Metrics as GroupMetrics;
pub use options::{Options, TransportLimits};
pub use start::{Disks, Running, StartError, start};
pub use status::{GroupsStatus, parse_id};
pub use status_source::GroupStatusSource;

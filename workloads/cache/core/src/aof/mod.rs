//! The append-only log (Redis's AOF). It holds every frame that changed a member's keyspace, from
//! its clients or from its primary.
//!
//! The engine fills a [`LogBuffer`]. The caller moves its batches to a [`LogFile`] on another
//! thread, and reports how far they are committed: written, and synced if [`AppendFsync`] or the
//! batch demands it.
//!
//! # Invariants
//! - A batch has whole frames and is recovered whole or not at all, so a transaction is too.
//! - A snapshot ends between two batches. It and the batches after its [`Checkpoint`] give the
//!   keyspace that the last batch's [`Provenance`] describes.
//! - No write is acknowledged, to a client or to a primary, before its batch is committed.

mod batch;
mod buffer;
mod file;
mod recovery;

pub use batch::{Batch, Checkpoint, Provenance};
pub use buffer::{DiskState, LogBuffer};
pub use file::{AppendFsync, LogFile, LogFileOptions};
pub use recovery::{DamagedLog, Recovered};

//! The contents of a CommitLog's backup: the metadata, and each partition's batches up to a cut.
//!
//! # Invariants
//! 1. **A transaction has its markers in all its partitions or in none**, because the coordinators
//!    pause while the cut is taken. A restore aborts the open ones, so it needs no coordinator state.
//! 2. **Nothing refers to a record after the cut**: see `cut::cut_stage`.
//! 3. **No compaction that knows a record after the cut** runs before the partition is copied. It
//!    would remove the value that a key had at the cut.
//! 4. **Chunks are reused where a follower would keep its log**: see [`LogBackup::reconcile`].

mod client;
mod copy;
mod cut;
mod export;
mod index;
mod restore;

pub use client::ClusterClient;
pub use export::export;
pub use index::{BackupIndex, Chunk, LogBackup};
pub use restore::{is_unused, restore};

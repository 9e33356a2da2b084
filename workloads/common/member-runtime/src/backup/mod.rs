//! A member's part in backup and restore. The operator decides when and where; the member moves the data.

mod group;
mod metrics;
mod service;
mod settings;
pub mod surface;

pub use group::{GroupSnapshot, group_routes, group_snapshot, restore_route};
pub use quorate_backup::{Backup, BackupStore, ChunkSink, Contents, Index, Sink, encode_part};
pub use service::{Backups, PartWriter, ProgressGuard, RESTORING, Snapshot};
pub use settings::BackupSettings;

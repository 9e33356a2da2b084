//! Backups on a volume or in an object store. Members write and restore them, and the CLI lists and verifies them.
//!
//! A backup is a folder with one part for each member that contributed:
//!
//! ```text
//! NAME/part-0.data   key-value records in compressed, checksummed blocks
//! NAME/part-0.1.data, ...   their continuation, beyond the largest upload that S3 accepts
//! NAME/part-0.json   the manifest, written only after the data was read back and verified
//! NAME/damaged.txt   why the last verification failed, if it did
//! _chunks-ID/NAME.SHA256.SIZE   data that the incremental backups of one resource share
//! ```
//!
//! The kinds define what the records mean. All calls of [`BackupStore`] block, and need the context
//! of a tokio runtime. [`Bucket`] offers the same client for other data.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod blocks;
mod bucket;
mod catalog;
mod cloud;
mod download;
mod incremental;
mod manifest;
mod part;
mod put;
mod reader;
mod reloading_bucket;
mod retention;
mod settings;
mod store;
#[cfg(test)]
mod tests;
mod upload;

pub use bucket::Bucket;
pub use catalog::Backup;
pub use cloud::StoreCredentials;
pub use incremental::{ChunkSink, Index};
pub use manifest::Contents;
pub use part::{Sink, encode_part};
pub use reader::{Block, PartReader};
pub use reloading_bucket::ReloadingBucket;
pub use settings::compare_settings;
pub use store::BackupStore;

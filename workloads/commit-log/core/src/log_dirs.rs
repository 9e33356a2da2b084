//! The layout of a broker's disk: each topic has a directory named by its id, with one subdirectory per local partition.

use std::path::{Path, PathBuf};

use crate::cluster::PartitionId;

/// The directory of all topics.
pub const TOPICS_DIR: &str = "topics";

/// The directory of a topic.
pub fn topic_dir(topic: u128) -> PathBuf {
    Path::new(TOPICS_DIR).join(format!("{topic:032x}"))
}

/// The directory of a partition's log.
pub fn log_dir(id: PartitionId) -> PathBuf {
    topic_dir(id.topic).join(id.index.to_string())
}

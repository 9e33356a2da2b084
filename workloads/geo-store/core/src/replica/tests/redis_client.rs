//! Redis commands on a replica without a node.

use super::harness::*;
use crate::partition_set::PartitionSet;
use crate::redis::{self, LocalKeyspace, Pipeline, Replies, Shared};
use crate::replica::Delta;

/// Commands are separated by commas with a space.
pub fn pipeline(commands: &str) -> Pipeline {
    commands.split(", ").fold(Pipeline::default(), |all, it| {
        all.with(&it.split(' ').map(str::as_bytes).collect::<Vec<_>>())
    })
}

/// The replies without their lengths.
pub fn words(replies: &Replies) -> String {
    let lines = str::from_utf8(&replies.output).unwrap().lines();
    let words: Vec<_> = lines.filter(|it| !it.starts_with(['$', '*'])).collect();
    words.join(" ")
}

impl Member {
    /// Runs as many commands as one step does.
    pub fn run_pipeline(&mut self, pipeline: &Pipeline) -> (Replies, Vec<Delta>) {
        let mut keyspace = LocalKeyspace {
            replica: &mut self.replica,
            is_stable: &|_, _| false,
            now_ms: self.now_ms,
            allowed: PartitionSet::ALL,
            awaited: Default::default(),
            refuses_conditional_writes: false,
            must_wait: false,
            used: PartitionSet::default(),
            deltas: Vec::new(),
            delta_bytes: 0,
            published: Vec::new(),
        };
        let shared = Shared::default();
        let replies = redis::execute(&mut keyspace, pipeline, &shared, self.now_ms, usize::MAX);
        (replies.unwrap().unwrap(), keyspace.deltas)
    }

    /// Runs commands that do not have to wait.
    pub fn redis(&mut self, commands: &str) -> String {
        let pipeline = pipeline(commands);
        let (replies, _) = self.run_pipeline(&pipeline);
        assert_eq!(replies.count, pipeline.count());
        words(&replies)
    }
}

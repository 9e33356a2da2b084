//! Commits the offsets of completed checkpoints to a consumer group, for lag monitoring. Recovery
//! never reads them.

use std::collections::BTreeMap;

use quorate_kafka_client::{Client, Offsets, RetryTask};

#[derive(Default)]
pub(super) struct GroupCommits {
    /// The offsets of checkpoints that are not complete yet, by epoch.
    pub pending: BTreeMap<u64, Offsets>,
    completed: Offsets,
    committed: Offsets,
    pub task: RetryTask<Offsets>,
}

impl GroupCommits {
    pub fn checkpoint_completed(&mut self, epoch: u64) {
        let later = self.pending.split_off(&(epoch + 1));
        if let Some((_, offsets)) = std::mem::replace(&mut self.pending, later).pop_last() {
            self.completed = offsets;
        }
    }

    pub fn poll(&mut self, client: &Client, group: &str, now: i64) {
        loop {
            match self.task.poll(now) {
                Some(Ok(offsets)) => {
                    self.task.succeed();
                    self.committed = offsets;
                }
                Some(Err(_)) => client.invalidate(),
                None => {}
            }
            if self.task.is_running() || self.completed == self.committed {
                return;
            }
            let (own, group, offsets) = (client.clone(), group.to_owned(), self.completed.clone());
            self.task.start(client.reactor(), async move {
                own.commit_offsets(&group, &offsets).await.map(|()| offsets)
            });
        }
    }
}

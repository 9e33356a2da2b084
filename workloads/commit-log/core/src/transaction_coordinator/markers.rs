//! Drives transactions to their end: sends the markers of committed decisions until every leader has them, and applies timeouts.

use std::collections::BTreeMap;

use quorate_kafka::Marker;

use super::metadata::{State, TransactionMetadata};
use super::shard::{Context, Deferred, Output, Shard};
use crate::cluster::{MarkersWritten, Message, PartitionEpoch, PartitionState, WriteMarkers};
use crate::{Millis, Offset};

/// How long until markers are sent again, or a failed append is retried.
const RETRY_INTERVAL: Millis = 200;

impl Shard {
    /// Runs the steps whose records are committed.
    pub fn release(&mut self, context: &mut Context<'_>) {
        let committed = self.committed(context);
        while let Some(entry) = self
            .deferred
            .first_entry()
            .filter(|entry| *entry.key() <= committed)
        {
            let (written, steps) = entry.remove_entry();
            for (name, step) in steps {
                let Deferred::Respond(responder, outcome) = step else {
                    self.send_markers(context, &name);
                    continue;
                };
                let output = (responder.encode)(outcome);
                match self.transactions.get_mut(&name) {
                    Some(known) if known.written == written && !known.unmarked.is_empty() => {
                        known.held.push(output)
                    }
                    _ => context.outputs.push_back(output),
                }
            }
        }
    }

    pub fn tick(&mut self, context: &mut Context<'_>) {
        while let Some(name) = self.next_due(context.now) {
            self.set_timer(&name, context.now + RETRY_INTERVAL);
            let committed = self.committed(context);
            let known = self.transactions.get_mut(&name);
            let known = known.expect("a timer is removed with its transactional id");
            context.outputs.extend(known.held.drain(..));
            match known.metadata.state {
                _ if known.written > committed => {}
                State::Ongoing => drop(self.update(context, &name, TransactionMetadata::abort)),
                State::PrepareCommit | State::PrepareAbort => self.send_markers(context, &name),
                _ => self.expire(context, &name),
            }
        }
    }

    pub fn on_markers_written(&mut self, context: &mut Context<'_>, written: &MarkersWritten) {
        let key = (written.partition.topic.clone(), written.partition.index);
        // A marker that was sent for a later leader epoch may still arrive, and must not find the next transaction.
        if let Some(known) = self.transactions.get_mut(&written.transaction)
            && known.written == written.decision
            && known.unmarked.get(&key) == Some(&written.partition.leader_epoch)
        {
            known.unmarked.remove(&key);
            self.try_complete(context, &written.transaction);
        }
    }

    fn committed(&self, context: &Context<'_>) -> Offset {
        let partition = context.replicas.partitions().get(&self.id);
        partition
            .and_then(|one| one.high_watermark().ok())
            .unwrap_or(0)
    }

    fn send_markers(&mut self, context: &mut Context<'_>, name: &str) {
        self.set_timer(name, context.now + RETRY_INTERVAL);
        let Some(known) = self.transactions.get_mut(name) else {
            return;
        };
        if self
            .pause
            .is_some_and(|pause| context.now < pause.until && known.written > pause.from)
        {
            return;
        }
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        known.unmarked.retain(|(topic, index), sent_for| {
            // A deleted topic needs no marker.
            let Some(state) = context.replicas.metadata().partition(topic, *index) else {
                return false;
            };
            *sent_for = state.epoch;
            by_leader
                .entry(state.leader)
                .or_default()
                .push(PartitionEpoch {
                    topic: topic.clone(),
                    index: *index,
                    leader_epoch: state.epoch,
                });
            true
        });
        by_leader.remove(&PartitionState::NO_LEADER);
        let metadata = &known.metadata;
        let marker = Marker {
            producer: metadata.marker.id,
            epoch: metadata.marker.epoch,
            commits: metadata.state == State::PrepareCommit,
            coordinator_epoch: self.epoch,
        };
        for (leader, partitions) in by_leader {
            let write = WriteMarkers {
                transaction: name.to_owned(),
                decision: known.written,
                marker,
                partitions,
            };
            context
                .outputs
                .push_back(Output::Send(leader, Message::WriteMarkers(write)));
        }
        self.try_complete(context, name);
    }

    fn try_complete(&mut self, context: &mut Context<'_>, name: &str) {
        if let Some(known) = self.transactions.get_mut(name)
            && known.unmarked.is_empty()
        {
            context.outputs.extend(known.held.drain(..));
            // The timer retries after a failure.
            let _ = self.update(context, name, |metadata, _| {
                metadata.complete();
                Ok(())
            });
        }
    }
}

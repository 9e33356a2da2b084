//! Delta replication in a GeoStore. The member that makes an update sends it to every other replica. No member relays deltas,
//! so none returns to its origin; anti-entropy covers for an origin that fails.

use std::ops::Range;

use quorate_replication::{HintAck, HintBatch};
use quorate_store::Read;

use super::message::Message;
use super::state::Node;
use crate::causal::Partition;
use crate::replica::{Delta, ReplicaError, added_bytes};

/// How many full batches of new data a member still takes from its peers on a full disk.
const OVERDRAFT_BATCHES: usize = 32;

impl<S: Read> Node<S> {
    /// Queues an update's deltas. Returns the ordinal of each replica in this region, with the hints that it must acknowledge.
    /// For a write without deltas those are all queued ones, because one of them may be the reason why it changed nothing.
    pub(super) fn replicate(
        &mut self,
        partition: Partition,
        deltas: &[Delta],
    ) -> Vec<(u32, Range<u64>)> {
        let mut numbers = Vec::new();
        let replicas = self.placement.replicas(partition);
        for peer in &mut self.peers {
            let (ordinal, now) = (peer.id.ordinal, self.now.monotonic);
            if peer.id.region != self.config.me.region
                || !replicas.contains(&ordinal)
                || !peer.replicates(partition)
            {
                // Redis commands can write several partitions, which have the same replicas in this region.
                for delta in deltas {
                    if peer.replicates(
                        self.replica
                            .partition_of(delta)
                            .expect("a local delta is valid"),
                    ) {
                        peer.hints.push(delta.clone(), now);
                    }
                }
            } else if deltas.is_empty() {
                numbers.push((ordinal, peer.hints.pending()));
            } else {
                numbers.push((ordinal, peer.hints.push_awaited(deltas, now)));
            }
        }
        numbers
    }

    /// Queues the tombstones that the replica has written for hidden counters.
    pub(super) fn replicate_resets(&mut self) {
        for delta in self.replica.take_resets() {
            let partition = self.replica.partition_of(&delta);
            self.replicate(partition.expect("a local delta is valid"), &[delta]);
        }
    }

    /// Sends the queued deltas to the peers that are reachable. The others' stay queued as hints.
    pub(super) fn send_deltas(&mut self) {
        let now = self.now.monotonic;
        for index in 0..self.peers.len() {
            if self.peers[index].is_disconnected || !self.peers[index].is_reachable(now) {
                continue;
            }
            while let Some((first, hints)) = self.peers[index].hints.next_batch(now) {
                self.send(
                    self.peers[index].id.clone(),
                    Message::Deltas(HintBatch { first, hints }),
                );
            }
        }
    }

    /// Whether a full disk takes this much from a peer. The writes that were in flight when it
    /// filled would otherwise block the deletes that are queued behind them.
    pub(super) fn overdraw(&mut self, bytes: usize) -> bool {
        let fits = bytes == 0 || self.overdraft_bytes < OVERDRAFT_BATCHES * self.config.batch_bytes;
        if fits {
            self.overdraft_bytes += bytes;
        }
        fits
    }

    pub(super) fn on_deltas(&mut self, from: usize, batch: &HintBatch) -> Result<(), ReplicaError> {
        if self.is_disk_full && !self.overdraw(batch.hints.iter().map(added_bytes).sum()) {
            return Ok(());
        }
        // A sender in this region counts the acknowledgement towards a quorum, even if its ring differs from this member's.
        let is_local = self.is_local(&self.peers[from]);
        self.replica.prefetch_deltas(&batch.hints)?;
        for delta in &batch.hints {
            let partition = self.replica.partition_of(delta)?;
            if is_local || self.owned.contains(partition) {
                self.replica.apply(delta, self.now.unix_ms)?;
            }
        }
        self.counters.deltas_received += batch.hints.len() as u64;
        let ack = batch.ack();
        self.send(self.peers[from].id.clone(), Message::DeltasAck(ack));
        Ok(())
    }

    pub(super) fn on_deltas_ack(&mut self, from: usize, ack: &HintAck) {
        let numbers = ack.numbers();
        self.peers[from]
            .hints
            .acknowledge(numbers.clone(), self.now.monotonic);
        let peer = &self.peers[from];
        if !self.is_local(peer) {
            return;
        }
        let is_acknowledged = |hints: &Range<u64>| peer.hints.is_delivered(hints, &numbers);
        let complete = self.pending.writes.extract_if(.., |write| {
            write.quorum.confirm(&peer.id.ordinal, is_acknowledged);
            write.quorum.missing() == 0
        });
        for write in complete.collect::<Vec<_>>() {
            self.respond(write.origin, Ok(write.response));
        }
    }
}

//! Read barriers: a member asks a peer for its version vectors, and waits until it has those updates.
//!
//! A barrier takes the place of a quorum read where the rows are not known in advance, as for a
//! script. All waiting requests share one message per peer. Deltas and anti-entropy bring the updates.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_store::Read;

use super::message::{BarrierMessage, Dots, Message};
use super::peer::Peer;
use super::progress::Phase;
use super::state::Node;
use crate::causal::{Actor, Dot, Partition, VersionVector, is_running};
use crate::planted::planted;
use crate::replica::ReplicaError;

/// An unanswered request is repeated after this long.
const RETRY_AFTER: Duration = Duration::from_millis(400);
/// A barrier also waits for the updates of a remote process that is forgotten.
const MAX_REMOTE_ACTORS: usize = 256;

/// Whose updates a barrier waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Region,
    Global,
}

impl Peer {
    /// Whether this member has the updates that the peer had when `last_id` was the last message ID.
    pub fn has_passed(&self, scope: Scope, last_id: u64) -> bool {
        self.barriers[scope as usize].passed > last_id
    }

    /// Whether a report or a barrier has shown the update on its disk.
    pub fn has_confirmed(&self, partition: Partition, dot: Dot) -> bool {
        let latest = self.barriers[Scope::Global as usize]
            .versions
            .get(&partition);
        self.version(partition).covers(dot) || latest.is_some_and(|it| it.covers(dot))
    }
}

impl<S: Read> Node<S> {
    /// Asks for barriers that follow `last_id`.
    pub(super) fn want_barriers(&mut self, scope: Scope, last_id: u64) {
        for peer in &mut self.peers {
            if scope == Scope::Global || peer.id.region == self.config.me.region {
                let barrier = &mut peer.barriers[scope as usize];
                barrier.wanted_after = barrier.wanted_after.max(Some(last_id));
            }
        }
    }

    pub(super) fn send_barriers(&mut self) {
        let now = self.now.monotonic;
        for index in 0..self.peers.len() {
            for scope in [Scope::Region, Scope::Global] {
                let barrier = &mut self.peers[index].barriers[scope as usize];
                if barrier.wanted_after.is_none_or(|it| it < barrier.passed) {
                    continue;
                }
                let id = match barrier.phase {
                    Phase::Requested { id, at } if now >= at + RETRY_AFTER => id,
                    Phase::Idle => self.next_id(),
                    // The peer may have dropped the partition with the missing updates.
                    Phase::CatchingUp { at, .. } if now >= at + self.config.request_timeout => {
                        self.next_id()
                    }
                    _ => continue,
                };
                let barrier = &mut self.peers[index].barriers[scope as usize];
                (barrier.phase, barrier.wanted_after) = (Phase::Requested { id, at: now }, None);
                let request = BarrierMessage {
                    id,
                    is_global: scope == Scope::Global,
                    versions: BTreeMap::new(),
                };
                self.send(self.peers[index].id.clone(), Message::Barrier(request));
            }
        }
    }

    pub(super) fn on_barrier(&mut self, from: usize, actor: Actor, mut message: BarrierMessage) {
        for partition in self.all_partitions() {
            let counts = |dot: &Dot| {
                (message.is_global || dot.actor != actor)
                    && !self.state(partition).stable.covers(*dot)
                    && (message.is_global || !is_running(dot.actor, &self.remote_actors))
            };
            let dots: Dots = self
                .replica
                .version(partition)
                .dots()
                .filter(counts)
                .collect();
            if !dots.is_empty() {
                message.versions.insert(partition.into(), dots);
            }
        }
        self.send(
            self.peers[from].id.clone(),
            Message::BarrierResponse(message),
        );
    }

    pub(super) fn on_barrier_response(
        &mut self,
        from: usize,
        response: &BarrierMessage,
    ) -> Result<(), ReplicaError> {
        let mut versions = BTreeMap::new();
        for (partition, dots) in &response.versions {
            versions.insert(self.checked_partition(*partition)?, dots.version());
        }
        let barrier = &mut self.peers[from].barriers[usize::from(response.is_global)];
        if planted!(IgnoresBarrierId)
            && let Phase::Requested { id, at } = barrier.phase
        {
            (barrier.phase, barrier.versions) = (Phase::CatchingUp { id, at }, versions);
            return Ok(());
        }
        if let Phase::Requested { id, at } = barrier.phase
            && id == response.id
        {
            (barrier.phase, barrier.versions) = (Phase::CatchingUp { id, at }, versions);
            if response.is_global {
                self.finish_region_writes();
            }
        }
        Ok(())
    }

    /// Completes the barriers whose updates have arrived.
    pub(super) fn pass_barriers(&mut self) {
        for index in 0..self.peers.len() {
            for scope in [Scope::Region, Scope::Global] {
                let barrier = &self.peers[index].barriers[scope as usize];
                let has_arrived = |(partition, version): (&Partition, &VersionVector)| {
                    !self.owned.contains(*partition)
                        || !self.serves(*partition)
                        || self.replica.version(*partition).dominates(version)
                };
                if let Phase::CatchingUp { id, .. } = barrier.phase
                    && barrier.versions.iter().all(has_arrived)
                {
                    let barrier = &mut self.peers[index].barriers[scope as usize];
                    (barrier.phase, barrier.passed) = (Phase::Idle, id);
                }
            }
        }
    }

    /// Remembers a process of another region, whose updates must not delay this region's writes.
    pub(super) fn note_actor(&mut self, from: usize, actor: Actor) {
        if !self.is_local(&self.peers[from]) && !self.remote_actors.contains(&actor) {
            self.remote_actors.insert(0, actor);
            self.remote_actors.truncate(MAX_REMOTE_ACTORS);
        }
    }
}

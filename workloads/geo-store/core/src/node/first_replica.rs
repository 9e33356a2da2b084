//! Runs Redis commands on their partition's first reachable replica in the region.
//!
//! There is no election: each member picks that replica by its own failure detector. Commands are
//! isolated while the members agree. Otherwise two replicas run them, and their effects merge.

use std::sync::Arc;

use quorate_store::{Read, StateError};

use super::barrier::Scope;
use super::busy::TIMEOUT_FACTOR;
use super::message::Message;
use super::partition::is_stable;
use super::peer::Peer;
use super::pending::{Accepted, Origin};
use super::state::Node;
use crate::api::{Command, ReadLevel};
use crate::causal::Partition;
use crate::partition_set::PartitionSet;
use crate::pipeline::Publication;
use crate::redis::{self, LocalKeyspace, SLOW_STEP};

/// A member that disagrees about the first replica relays a request once, and then returns it.
const MAX_HOPS: u32 = 2;
/// The most report rounds for which a returning replica waits for the others to notice it.
const TAKEOVER_ROUNDS: u64 = 5;

impl<S: Read> Node<S> {
    /// Shares the cursors and the script clock with the Redis listener.
    pub fn set_redis_state(&mut self, shared: Arc<redis::Shared>) {
        self.replica
            .set_max_removed_bytes(shared.script_limits.write_bytes);
        self.redis = shared;
    }

    pub(super) fn is_yielding(&self) -> bool {
        self.is_draining || self.is_disk_full
    }

    fn is_usable(&self, peer: &Peer) -> bool {
        self.is_up(peer) && peer.is_reachable(self.now.monotonic)
    }

    /// The partitions that a request may use.
    pub(super) fn scope_of(&self, accepted: &Accepted) -> PartitionSet {
        match (
            &accepted.request.command,
            self.placement.group(accepted.partition),
        ) {
            (Command::Redis(_), Some(group)) => group.partitions,
            _ => PartitionSet::only(accepted.partition),
        }
    }

    /// The first replica's ordinal, and the partitions for which it was chosen. A replica that serves
    /// the whole group is preferred, so that transactions stay isolated while another one catches up.
    fn first_replica(&self, partition: Partition) -> Option<(u32, PartitionSet)> {
        let group = self.placement.group(partition)?;
        let choices = [
            (group.partitions, false),
            (group.partitions, true),
            (PartitionSet::only(partition), true),
        ];
        choices.into_iter().find_map(|(partitions, may_yield)| {
            let fits = |ordinal: &u32| match self.local_peer(*ordinal) {
                Some(peer) => {
                    self.is_usable(peer)
                        && (may_yield || !peer.report.is_yielding)
                        && partitions.0 & !peer.report.serving == 0
                }
                None => {
                    (may_yield || !self.is_yielding())
                        && partitions.iter().all(|it| self.serves(it))
                }
            };
            Some((group.order.iter().copied().find(fits)?, partitions))
        })
    }

    /// Forwards a request that belongs on another member as the first replica, or else returns it.
    pub(super) fn route_to_first(&mut self, accepted: Accepted) -> Option<Accepted> {
        let hops = match &accepted.request.command {
            Command::Redis(pipeline) => pipeline.hops,
            _ if accepted.request.read == ReadLevel::First => 0,
            _ => return Some(accepted),
        };
        let first = self.first_replica(accepted.partition);
        match (
            first.and_then(|(it, _)| Some((it, self.local_peer(it)?.actor()?))),
            accepted.origin,
        ) {
            (None, _) => return Some(accepted),
            (_, Origin::Member { ordinal, id }) if hops >= MAX_HOPS => {
                self.refuse_forward(ordinal, id)
            }
            (Some((ordinal, actor)), _) => self.forward(ordinal, actor, accepted),
        }
        None
    }

    /// Retries the Redis reads that were forwarded to a member that has stopped responding.
    pub(super) fn reroute_reads(&mut self) {
        let is_down = |peer: &&Peer| self.is_local(peer) && !self.is_usable(peer);
        let down: Vec<_> = self
            .peers
            .iter()
            .filter(is_down)
            .map(|it| it.id.ordinal)
            .collect();
        let stuck = self.pending.forwarded.extract_if(.., |_, (ordinal, it)| {
            down.contains(ordinal)
                && matches!(it.request.command, Command::Redis(_))
                && !it.request.is_write()
        });
        self.pending.parked.extend(stuck.map(|(_, (_, it))| it));
    }

    /// Whether the replica that stood in for this one may not know yet that it is back.
    fn is_taking_over(&self, partition: Partition, partitions: PartitionSet) -> bool {
        let since = || {
            partitions
                .iter()
                .map(|it| self.state(it).serving_since)
                .fold(0, u64::max)
        };
        let acked = self
            .other_replicas(partition)
            .filter(|it| self.is_usable(it))
            .map(|it| it.acked_round)
            .min();
        acked.is_some_and(|acked| acked <= since() && self.round <= since() + TAKEOVER_ROUNDS)
    }

    /// Runs Redis commands once this replica has the updates of `copies` replicas.
    pub(super) fn coordinate_redis(
        &mut self,
        accepted: Accepted,
        copies: usize,
    ) -> Result<(), StateError> {
        let (request, partition) = (&accepted.request, accepted.partition);
        let Command::Redis(pipeline) = &request.command else {
            unreachable!("the caller has checked it")
        };
        let allowed = self
            .first_replica(partition)
            .map_or(PartitionSet::only(partition), |it| it.1);
        let is_current = |peer: &&Peer| {
            peer.has_passed(Scope::Region, accepted.last_id)
                && (peer.serves(partition) || !request.read.needs_quorum())
        };
        let current = usize::from(self.owned.contains(partition))
            + self.other_replicas(partition).filter(is_current).count();
        let is_behind = current.max(1) < copies;
        if is_behind || self.is_taking_over(partition, allowed) {
            self.want_barriers(Scope::Region, accepted.last_id);
            self.block(accepted, "this key's replica has not caught up with the others; retry, or use a lower consistency level");
            return Ok(());
        }
        if self.may_overtake(pipeline) {
            self.await_index(accepted);
            return Ok(());
        }
        let (awaited, scope) = (self.awaited_sources(&accepted), self.scope_of(&accepted));
        let refuses_conditional_writes = self.refuses_conditional_writes();
        let room = self.reply_room(accepted.origin, request);
        let mut keyspace = LocalKeyspace {
            replica: &mut self.replica,
            is_stable: &|of, dot| is_stable(&self.partitions, of, dot),
            now_ms: self.now.unix_ms,
            allowed,
            awaited,
            refuses_conditional_writes,
            must_wait: false,
            used: PartitionSet::only(partition),
            deltas: Vec::with_capacity(pipeline.writes.min(512) as usize),
            delta_bytes: 0,
            published: Vec::new(),
        };
        let started = (self.redis.stopwatch)();
        let executed =
            redis::execute(&mut keyspace, pipeline, &self.redis, self.now.unix_ms, room)?;
        let mut replies = match executed {
            Ok(replies) => replies,
            Err(error) => {
                assert!(
                    keyspace.deltas.is_empty(),
                    "a command without room is undone"
                );
                self.respond(accepted.origin, Err(error));
                return Ok(());
            }
        };
        let elapsed = (self.redis.stopwatch)() - started;
        if keyspace.must_wait && replies.count == 0 {
            assert!(keyspace.deltas.is_empty(), "a command that waits is undone");
            self.await_import(accepted);
            return Ok(());
        }
        let LocalKeyspace {
            used,
            deltas,
            published,
            ..
        } = keyspace;
        if replies.count == 0 && pipeline.count() > 0 && !replies.is_remote {
            assert!(deltas.is_empty(), "a command that waits has been undone");
            self.pending.awaiting_index.insert(pipeline.key_hash);
            self.await_index(accepted);
            return Ok(());
        }
        replies.is_temporary = replies.is_remote
            && (allowed != scope
                || self
                    .all_partitions()
                    .any(|it| !self.replica.moved().contains(it)));
        replies.requires_single_winner = replies.is_remote && self.config.requires_single_winner;
        self.commit(accepted.origin, request, used, &deltas, replies.into());
        if elapsed >= SLOW_STEP {
            self.pending.delay_writes(elapsed * TIMEOUT_FACTOR);
        }
        published.into_iter().for_each(|it| self.publish(it));
        Ok(())
    }

    fn publish(&mut self, publication: Publication) {
        for index in 0..self.peers.len() {
            let peer = &self.peers[index];
            if self.is_local(peer) {
                self.send(peer.id.clone(), Message::Publish(publication.clone()));
            }
        }
        self.published.push(publication);
    }
}

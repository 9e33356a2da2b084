//! The periodic sweep over pending writes. A leader folds them, a follower compares the overdue
//! ones with the other replicas, and a member without the range hands them off.

use bytes::Bytes;
use prost::Message as _;
use quorate_multi_raft_core::{GroupId, Reply, Request, Write};
use quorate_store::StateError;

use super::Eventual;
use super::local_range::{LocalRange, LocalRanges, Position};
use crate::context::{Context, Token};
use crate::keys;
use crate::planted::planted;
use crate::range::{Command, Fold, Op, Purge};

/// The number of pending writes that one sweep visits.
const SWEEP_WRITES: usize = 8192;
/// A sweep proposes no fold while this many proposals are in flight.
const MAX_PROPOSALS: usize = 64;
/// The number of handoffs in flight.
const MAX_HANDOFFS: usize = 32;

/// The origin of a Raft proposal in flight.
pub(super) enum Proposal {
    Sweep,
    Collection(u64),
    Purge(Purge),
}

impl Eventual {
    pub(super) fn propose(
        &mut self,
        group: GroupId,
        op: Op,
        proposal: Proposal,
        ctx: &mut Context,
    ) {
        let token = self.next_id();
        self.proposals.insert(token, proposal);
        let command = Command::single(op, ctx.wall_ms());
        ctx.raft(
            token,
            group,
            Request::Write(Write {
                session: None,
                command,
            }),
        );
    }

    /// Handles the end of a proposal. The state, not the reply, shows which writes were folded.
    pub fn on_raft_reply(
        &mut self,
        token: Token,
        reply: Reply,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let view = ctx.state.view()?;
        let ranges = &mut LocalRanges::new(&*view);
        match (self.proposals.remove(&token), reply) {
            (Some(Proposal::Collection(id)), _) => self.on_collection_folded(id, ranges, ctx),
            (Some(Proposal::Purge(purge)), Reply::Outcome { .. }) => {
                self.continue_purge(purge, ranges, ctx)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn sweep(
        &mut self,
        ranges: &mut LocalRanges<'_>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let writes = self.pending.unfolded(&self.sweep_cursor, &keys::MAX);
        let visited: Vec<_> = writes
            .take(SWEEP_WRITES)
            .map(|(key, _)| key.clone())
            .collect();
        self.sweep_cursor = visited
            .get(SWEEP_WRITES - 1)
            .map_or(keys::MIN, |last| keys::successor(last));
        let mut rest = &visited[..];
        while let Some(first) = rest.first() {
            let had_room = self.proposals.len() < MAX_PROPOSALS;
            let range = ranges.find(Position::At(first), ctx)?;
            let route = ctx.routes.find(first);
            let bounds = range
                .iter()
                .map(|range| range.descriptor())
                .chain(route.map(|route| &route.descriptor));
            let count = bounds
                .map(|bounds| rest.partition_point(|key| *key < bounds.end))
                .min()
                .unwrap_or(1);
            let keys;
            (keys, rest) = rest.split_at(count);
            match range {
                // The drain of the merge folds these writes, or they go to the merged range later.
                Some(range) if range.replicas.is_frozen => {}
                Some(range) => self.sweep_range(keys, &range, ctx)?,
                None if route.is_some_and(|route| !route.voters.contains(&ctx.me)) => {
                    self.hand_off(keys, ctx)?
                }
                None => {}
            }
            // The next sweep continues here, so that the first ranges cannot starve the others.
            if had_room
                && self.proposals.len() >= MAX_PROPOSALS
                && let Some(next) = rest.first()
            {
                self.sweep_cursor = next.clone();
                break;
            }
        }
        Ok(())
    }

    fn sweep_range(
        &mut self,
        keys: &[Bytes],
        range: &LocalRange<'_>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let group = range.replicas.group;
        let (is_leader, position) = (ctx.is_leader(group), (group, range.applied));
        let mut due = Vec::new();
        for key in keys {
            let write = self.pending.unfolded_mut(key);
            if write.checked_at != position && range.is_folded(key, write.stamp)? {
                self.pending.mark_folded(key, ctx.now);
                continue;
            }
            if planted!(ProposedWriteDeleted) && write.is_proposed {
                self.pending.mark_folded(key, ctx.now);
                continue;
            }
            write.checked_at = position;
            if ctx.now >= write.retry_at || (is_leader && !write.is_proposed) {
                due.push(key);
            }
        }
        if is_leader {
            return self.fold(group, &due, ctx);
        }
        if !due.is_empty() && !planted!(AntiEntropySkipped) {
            self.start_comparison(keys, range, ctx);
        }
        Ok(())
    }

    fn fold(
        &mut self,
        group: GroupId,
        keys: &[&Bytes],
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let mut keys = keys.iter().peekable();
        while keys.peek().is_some() && self.proposals.len() < MAX_PROPOSALS {
            let (mut entries, mut bytes) = (Vec::new(), 0);
            while bytes < self.config.batch_bytes
                && let Some(key) = keys.next()
            {
                let write = self.pending.unfolded_mut(key);
                write.is_proposed = true;
                write.retry_at = ctx.now + self.config.anti_entropy_interval;
                let entry = self.pending.load(key)?.entry;
                bytes += entry.encoded_len();
                entries.push(entry);
            }
            self.propose(group, Op::Fold(Fold { entries }), Proposal::Sweep, ctx);
        }
        Ok(())
    }

    fn hand_off(&mut self, keys: &[Bytes], ctx: &mut Context) -> Result<(), StateError> {
        let mut room = MAX_HANDOFFS.saturating_sub(self.handoffs());
        for key in keys {
            let write = self.pending.unfolded_mut(key);
            if room > 0 && ctx.now >= write.retry_at {
                room -= 1;
                write.retry_at = ctx.now + self.config.request_timeout;
                self.replicate(
                    None,
                    self.pending.load(key)?,
                    self.config.replication_factor,
                    ctx,
                );
            }
        }
        Ok(())
    }
}

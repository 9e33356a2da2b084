//! The delivery of writes to replicas. Every write goes through the replica's hint queue, and stays
//! there while the replica is unreachable (hinted handoff).

use std::collections::BTreeMap;

use prost::Message as _;
use quorate_raft::MemberId;
use quorate_replication::{HintBatch, HintLimits, HintQueue};
use quorate_store::StateError;

use super::Eventual;
use super::local_range::{LocalRange, LocalRanges, Position};
use super::message::{Body, Confirmation, Hint, PendingWrite, ReplicateResponse};
use crate::api::Error;
use crate::context::Context;
use crate::keys;
use crate::planted::planted;

/// The clock follows a peer's stamp that is at most this far ahead, so one bad clock cannot spread.
const MAX_CLOCK_LEAD_MS: u64 = 60_000;
/// The number of full batches in flight to one replica.
const WINDOW_BATCHES: usize = 8;

impl Eventual {
    pub(super) fn hint_queue(&mut self, member: MemberId, ctx: &mut Context) -> &mut HintQueue {
        let (config, queues) = (&self.config, self.hints.len());
        self.hints.entry(member).or_insert_with(|| {
            let limits = HintLimits {
                max_bytes: config.max_hint_bytes / (queues + 1),
                max_age: config.hint_lifetime,
                batch_bytes: config.batch_bytes,
                window_bytes: WINDOW_BATCHES * config.batch_bytes,
                retransmit_after: 2 * config.retry_interval,
            };
            // A late acknowledgement for an earlier queue must not match this one.
            HintQueue::new(limits, ctx.rng.u64(..1 << 63))
        })
    }

    /// Queues a write for a replica that lacks it. Returns false if the replica has a backlog.
    pub(super) fn send_repair(
        &mut self,
        to: MemberId,
        write: PendingWrite,
        ctx: &mut Context,
    ) -> bool {
        let queue = self.hint_queue(to, ctx);
        if queue.is_congested() {
            return false;
        }
        queue.push(
            Hint {
                write,
                request: None,
            }
            .encode_to_vec()
            .into(),
            ctx.now,
        );
        true
    }

    pub(super) fn send_hints(&mut self, ctx: &Context) {
        for (member, queue) in self
            .hints
            .iter_mut()
            .filter(|(member, _)| ctx.is_alive(**member))
        {
            while let Some((first, hints)) = queue.next_batch(ctx.now) {
                self.outbox
                    .entry(*member)
                    .or_default()
                    .push(Body::Replicate(HintBatch { first, hints }));
            }
        }
    }

    pub(super) fn tick_hints(&mut self, ctx: &Context) {
        let queues = self.hints.len();
        self.hints.retain(|_, queue| {
            queue.set_max_bytes(self.config.max_hint_bytes / queues);
            queue.tick(ctx.now);
            self.stats.dropped_hints += queue.take_dropped();
            !queue.pending().is_empty()
        });
    }

    /// Whether this member has room for a write to the key.
    pub(super) fn check_capacity(
        &self,
        key: &[u8],
        is_put: bool,
        ctx: &Context,
    ) -> Result<(), Error> {
        if is_put && ctx.is_read_only {
            return Err(Error::ReadOnly);
        }
        if self.pending.index_bytes() >= self.config.max_index_bytes
            && self.pending.get(key).is_none()
        {
            return Err(Error::Busy(
                "this member is at its limit of eventual writes that wait for a leader".into(),
            ));
        }
        Ok(())
    }

    pub(super) fn on_replicate(
        &mut self,
        from: MemberId,
        batch: HintBatch,
        ranges: &mut LocalRanges<'_>,
        ctx: &Context,
    ) -> Result<(), StateError> {
        if self.syncs.is_congested() {
            return Ok(());
        }
        let ack = batch.ack();
        let mut confirmations = BTreeMap::new();
        // A hint that is not stored is acknowledged without a confirmation. It would otherwise
        // block the hints behind it.
        for Hint { write, request } in batch.hints.into_iter().flat_map(Hint::decode) {
            let key = &write.entry.key;
            let is_put = write.entry.record.value.is_some();
            if !keys::is_mixed(key) || self.check_capacity(key, is_put, ctx).is_err() {
                continue;
            }
            let range = ranges.find(Position::At(key), ctx)?;
            self.store(&write, range.as_deref(), ctx)?;
            if let (Some(range), Some(request)) = (range, request) {
                let empty = || Confirmation {
                    replicas: range.replicas.clone(),
                    requests: Vec::new(),
                };
                confirmations
                    .entry(range.replicas.group)
                    .or_insert_with(empty)
                    .requests
                    .push(request);
            }
        }
        self.pending.commit()?;
        let response = ReplicateResponse {
            ack,
            confirmations: confirmations.into_values().collect(),
        };
        if planted!(PendingAcknowledgedBeforeSync) {
            self.send(from, Body::ReplicateResponse(response));
            return Ok(());
        }
        self.syncs.respond_after_sync(from, response);
        Ok(())
    }

    /// Keeps the later of the write and the key's pending one, and counts the loser.
    fn store(
        &mut self,
        write: &PendingWrite,
        range: Option<&LocalRange<'_>>,
        ctx: &Context,
    ) -> Result<(), StateError> {
        let (key, stamp) = (&write.entry.key, write.entry.record.stamp);
        self.clock
            .observe(stamp.time, ctx.wall_ms() + MAX_CLOCK_LEAD_MS);
        let previous = match (self.pending.get(key), range) {
            (Some(stored), _) if stored.stamp >= stamp => {
                self.stats.conflicts += u64::from(stored.observed < stamp && stamp < stored.stamp);
                return Ok(());
            }
            (Some(stored), _) => Some(stored.stamp),
            (None, Some(range)) => range.view.record(key)?.map(|record| record.stamp),
            (None, None) => None,
        };
        if let Some(previous) = previous {
            self.stats.conflicts += u64::from(write.observed < previous && previous < stamp);
            self.stats.late_writes += u64::from(stamp < previous);
        }
        // Even a late write is stored, because a crash can undo the unflushed committed one.
        self.pending
            .insert(write, ctx.now + self.config.anti_entropy_interval);
        Ok(())
    }

    pub(super) fn on_replicate_response(
        &mut self,
        from: MemberId,
        response: ReplicateResponse,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        if let Some(queue) = self.hints.get_mut(&from) {
            queue.acknowledge(response.ack.numbers(), ctx.now);
        }
        for Confirmation { replicas, requests } in response.confirmations {
            for id in requests {
                self.confirm_write(id, from, &replicas, ctx)?;
            }
        }
        Ok(())
    }
}

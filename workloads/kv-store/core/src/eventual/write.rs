//! The coordinator of eventual writes: stamps them, and waits for `w` replicas.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_raft::{MemberId, Now};
use quorate_store::StateError;

use super::Eventual;
use super::local_range::{LocalRanges, Position};
use super::message::{Hint, PendingWrite, ReplicaSet};
use super::quorum::RangeQuorum;
use crate::api::{Error, EventualWrite, Response, Stamp};
use crate::context::{Context, Token};
use crate::planted::planted;
use crate::range::{Entry, Record};

/// A write that waits for its quorum.
pub(super) struct QuorumWrite {
    /// `None` for the handoff of a pending write whose range has left this member.
    client: Option<Token>,
    key: Bytes,
    stamp: Stamp,
    hint: Bytes,
    quorum: RangeQuorum,
    /// The write's latest number in each replica's hint queue.
    sent: BTreeMap<MemberId, u64>,
    retry_at: Now,
    deadline: Now,
}

impl Eventual {
    /// Stamps each new write above its context and above this member's value of the key.
    pub(super) fn stamp_writes(
        &mut self,
        ranges: &mut LocalRanges<'_>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        for (token, write) in std::mem::take(&mut self.unstamped) {
            let EventualWrite {
                key,
                value,
                expires_at_ms,
                w,
                mut context,
            } = write;
            if planted!(ContextIgnored) {
                context = None;
            }
            let mut observed = context
                .max(self.pending.get(&key).map(|entry| entry.stamp))
                .unwrap_or_default();
            if let Some(range) = ranges.find(Position::At(&key), ctx)? {
                if let Err(error) = self.check_capacity(&key, value.is_some(), ctx) {
                    ctx.reply(token, Err(error));
                    continue;
                }
                observed = observed.max(range.record(&key)?.stamp);
            }
            let time = self
                .clock
                .tick(ctx.wall_ms())
                .max(observed.time.saturating_add(1));
            // Two writes with one context can get the same time, so each has its own tie-breaker.
            let stamp = Stamp {
                time,
                origin: self.next_id(),
            };
            let entry = Entry {
                key,
                record: Record {
                    value,
                    version: 0,
                    expires_at_ms,
                    stamp,
                },
            };
            self.replicate(
                Some(token),
                PendingWrite { entry, observed },
                w as usize,
                ctx,
            );
        }
        Ok(())
    }

    /// Sends a stamped write to all replicas of its key, and waits for `w` of them.
    pub(super) fn replicate(
        &mut self,
        client: Option<Token>,
        write: PendingWrite,
        w: usize,
        ctx: &mut Context,
    ) {
        let id = self.next_id();
        let write = QuorumWrite {
            client,
            key: write.entry.key.clone(),
            stamp: write.entry.record.stamp,
            hint: Hint {
                write,
                request: Some(id),
            }
            .encode_to_vec()
            .into(),
            quorum: RangeQuorum::new(w),
            sent: BTreeMap::new(),
            retry_at: ctx.now,
            deadline: ctx.now + self.config.request_timeout,
        };
        self.send_write(id, write, ctx);
    }

    fn send_write(&mut self, id: u64, mut write: QuorumWrite, ctx: &mut Context) {
        let targets = write.quorum.targets(Position::At(&write.key), ctx);
        if planted!(HintCountsTowardsQuorum) {
            write.quorum.size = 1;
        }
        // A write that cannot reach its quorum is held back, so that its failure has no effect.
        if targets
            .iter()
            .filter(|target| ctx.is_alive(**target))
            .count()
            >= write.quorum.size
        {
            write.retry_at = ctx.now + self.config.retry_interval;
            // Replicas that have confirmed are asked too, because their voters may have changed.
            for target in targets {
                let queue = self.hint_queue(target, ctx);
                let number = write.sent.get(&target);
                let is_queued = number.is_some_and(|number| queue.pending().contains(number));
                // Handoffs that overflow a queue would drop each other at every retry. If each
                // replica then gets a different subset, none of them ever completes.
                let must_wait = write.client.is_none() && !queue.has_room(write.hint.len());
                if !is_queued && !must_wait {
                    write
                        .sent
                        .insert(target, queue.push(write.hint.clone(), ctx.now));
                }
            }
        }
        self.writes.insert(id, write);
    }

    pub(super) fn confirm_write(
        &mut self,
        id: u64,
        from: MemberId,
        replicas: &ReplicaSet,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let Some(write) = self.writes.get_mut(&id) else {
            return Ok(());
        };
        if planted!(ConfirmationCountsTwice) && write.quorum.has_responded(from) {
            write.quorum.size -= 1;
        }
        write.quorum.record(from, replicas);
        if !write.quorum.is_reached(self.config.replication_factor) {
            return Ok(());
        }
        let write = self.writes.remove(&id).expect("the write is waiting");
        match write.client {
            Some(token) => ctx.reply(token, Ok(Response::Accepted(write.stamp))),
            // The range has returned to this member.
            None if write.quorum.includes(ctx.me) => {}
            None => self.pending.remove(write.key, write.stamp)?,
        }
        Ok(())
    }

    pub(super) fn handoffs(&self) -> usize {
        self.writes
            .values()
            .filter(|write| write.client.is_none())
            .count()
    }

    pub(super) fn tick_writes(&mut self, ctx: &mut Context) {
        let due: Vec<_> = self
            .writes
            .extract_if(.., |_, write| ctx.now >= write.retry_at.min(write.deadline))
            .collect();
        for (id, write) in due {
            if ctx.now < write.deadline {
                self.send_write(id, write, ctx);
            } else if let Some(token) = write.client {
                let w = write.quorum.size;
                let error = if write.sent.is_empty() {
                    Error::Unavailable(format!(
                        "too few replicas are reachable for w={w}; retry, or lower w"
                    ))
                } else {
                    Error::Unknown(format!(
                        "too few replicas confirmed the write in time for w={w}"
                    ))
                };
                ctx.reply(token, Err(error));
            }
        }
    }
}

//! Drains, which fold all pending writes of a range, and the purge of tombstones after one.

use quorate_multi_raft_core::GroupId;
use quorate_raft::{MemberId, Now};
use quorate_store::StateError;

use super::Eventual;
use super::collect::{Purpose, Scope};
use super::fold::Proposal;
use super::local_range::{LocalRange, LocalRanges};
use super::message::{Barrier, ReplicaSet, Span};
use crate::context::Context;
use crate::keys::{self, Class};
use crate::planted::planted;
use crate::range::{Descriptor, Op, Purge};

/// A drain that the placement agent polls. It is valid for one replica set.
pub(super) struct Drain {
    replicas: ReplicaSet,
    sources: Vec<MemberId>,
    /// `None` once it is complete.
    collection: Option<u64>,
    polled_at: Now,
}

impl Eventual {
    /// Whether every voter but the `lost` ones has durably applied the range's current
    /// configuration and freeze, and its earlier pending writes are folded. The leader polls this
    /// before it removes a voter, and before it reads a frozen range for a merge.
    pub fn drain(
        &mut self,
        group: GroupId,
        lost: &[MemberId],
        ctx: &mut Context,
    ) -> Result<bool, StateError> {
        if planted!(MoveSkipsDrain) {
            return Ok(true);
        }
        let view = ctx.state.view()?;
        let Some(range) = LocalRanges::new(&*view).get(group)? else {
            return Ok(false);
        };
        let Some(scope) = drain_scope(&range, Purpose::Drain) else {
            return Ok(true);
        };
        // A sealed range was drained before, and accepts no fold.
        if range.view.state.is_sealed {
            return Ok(true);
        }
        if !ctx.is_leader(group) {
            return Ok(false);
        }
        let sources: Vec<_> = range
            .voters()
            .filter(|voter| !lost.contains(voter))
            .collect();
        if let Some(drain) = self.drains.get_mut(&group) {
            if drain.replicas == range.replicas && drain.sources == sources {
                drain.polled_at = ctx.now;
                return Ok(drain.collection.is_none());
            }
            if let Some(outdated) = drain.collection {
                self.collections.remove(&outdated);
            }
        }
        let collection = Some(self.start_collection(scope, &sources, sources.len(), ctx));
        self.drains.insert(
            group,
            Drain {
                replicas: range.replicas.clone(),
                sources,
                collection,
                polled_at: ctx.now,
            },
        );
        Ok(false)
    }

    pub(super) fn finish_drain(&mut self, group: GroupId, collection: u64, is_complete: bool) {
        let drain = self
            .drains
            .get_mut(&group)
            .filter(|drain| drain.collection == Some(collection));
        let drain = drain.expect("a drain is kept while its collection runs");
        if is_complete {
            drain.collection = None;
        } else {
            self.drains.remove(&group);
        }
    }

    pub(super) fn expire_drains(&mut self, ctx: &Context) {
        self.drains.retain(|_, drain| {
            drain.collection.is_some() || ctx.now < drain.polled_at + self.config.request_timeout
        });
    }

    /// Checks one range for old tombstones. A purge raises the range's stamp floor, which would
    /// discard older pending writes of other keys, so it follows a drain of all voters.
    pub(super) fn purge_next_range(
        &mut self,
        ranges: &mut LocalRanges<'_>,
        ctx: &Context,
    ) -> Result<(), StateError> {
        let Some((&group, replica)) = ctx.replicas.range(self.purge_cursor..).next() else {
            self.purge_cursor = 0;
            return Ok(());
        };
        self.purge_cursor = group + 1;
        if replica.descriptor.is_none() || !ctx.is_leader(group) || self.is_purging() {
            return Ok(());
        }
        let Some(range) = ranges.get(group)? else {
            return Ok(());
        };
        let lifetime_ms = self.config.tombstone_lifetime.as_millis() as u64;
        let before_ms = ctx.wall_ms().saturating_sub(lifetime_ms);
        // The margin lets one drain serve many tombstones.
        if has_tombstones(&range, before_ms.saturating_sub(lifetime_ms / 8))
            && range.voters().all(|voter| ctx.is_alive(voter))
            && let Some(scope) = drain_scope(
                &range,
                Purpose::Purge(Purge {
                    descriptor: range.descriptor().clone(),
                    before_ms,
                }),
            )
        {
            let voters: Vec<_> = range.voters().collect();
            self.start_collection(scope, &voters, voters.len(), ctx);
        }
        Ok(())
    }

    fn is_purging(&self) -> bool {
        self.collections
            .values()
            .any(|collection| matches!(collection.scope.purpose, Purpose::Purge(_)))
            || self
                .proposals
                .values()
                .any(|proposal| matches!(proposal, Proposal::Purge(_)))
    }

    pub(super) fn propose_purge(&mut self, purge: Purge, ctx: &mut Context) {
        self.propose(
            purge.descriptor.id,
            Op::Purge(purge.clone()),
            Proposal::Purge(purge),
            ctx,
        );
    }

    /// Repeats an applied purge, since one command deletes a limited number of tombstones.
    pub(super) fn continue_purge(
        &mut self,
        purge: Purge,
        ranges: &mut LocalRanges<'_>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let range = ranges.get(purge.descriptor.id)?;
        if range.is_some_and(|range| {
            *range.descriptor() == purge.descriptor && has_tombstones(&range, purge.before_ms)
        }) {
            self.propose_purge(purge, ctx);
        }
        Ok(())
    }
}

fn has_tombstones(range: &LocalRange<'_>, before_ms: u64) -> bool {
    let state = &range.view.state;
    !state.is_frozen
        && state
            .oldest_tombstone_ms
            .is_some_and(|oldest| oldest < before_ms)
}

/// `None` if the range cannot hold a key of a Mixed table.
fn drain_scope(range: &LocalRange<'_>, purpose: Purpose) -> Option<Scope> {
    let Descriptor {
        id: group,
        start,
        end,
        ..
    } = range.descriptor().clone();
    let class = Class::Mixed.key(b"");
    let (end, start) = (end.min(keys::prefix_end(&class)), start.max(class));
    let barrier = Some(Barrier {
        group,
        index: range.applied,
    });
    (start < end).then(|| Scope {
        purpose,
        group,
        spans: vec![Span { start, end }],
        barrier,
    })
}

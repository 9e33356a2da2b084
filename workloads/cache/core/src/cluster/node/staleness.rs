//! Bounds the staleness of a replica's data, without comparing clocks.
//!
//! The replica asks its primary for a read index, as a Raft follower does. A primary answers only while it has its lease. Once the
//! replica has reached that position, it has every write that was acknowledged before it asked.

use std::time::Duration;

use super::{Effect, Node};
use crate::cluster::bus::{Message, Position, ReadIndex};
use crate::cluster::map::{ProcessId, Role};
use crate::planted::planted;

/// A replica that is being read asks this often within the bound, so that one slow response does not interrupt its reads.
const REQUESTS_PER_BOUND: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct ReadIndexes {
    requested_at: Option<Duration>,
    reached: Option<ReadIndex>,
    /// It stays until it is reached. Otherwise a replica that always lags a little would reach none.
    next: Option<ReadIndex>,
}

impl Node {
    /// Whether this is a replica with every write that was acknowledged more than `bound` ago. It asks for the next read index if
    /// that is due.
    pub fn check_staleness(
        &mut self,
        bound: Duration,
        now: Duration,
        out: &mut Vec<Effect>,
    ) -> bool {
        let (Role::Replica { .. }, Some(primary)) =
            (self.role, self.shard().and_then(|it| it.primary.as_ref()))
        else {
            return false;
        };
        let interval = (bound / REQUESTS_PER_BOUND).min(self.settings.renew_interval);
        if self
            .read_indexes
            .requested_at
            .is_none_or(|at| now >= at + interval)
        {
            out.push(Effect::Send {
                to: primary.name.clone(),
                message: Message::ReadIndexRequest(now.as_micros() as u64),
            });
            self.read_indexes.requested_at = Some(now);
        }
        [self.read_indexes.next, self.read_indexes.reached]
            .iter()
            .flatten()
            .any(|index| {
                let age = now.saturating_sub(Duration::from_micros(index.sent));
                self.has_reached(index) && age + age * self.settings.drift_percent / 100 <= bound
            })
    }

    fn has_reached(&self, index: &ReadIndex) -> bool {
        let includes = |own: Position| {
            own.epoch == index.position.epoch && own.offset >= index.position.offset
        };
        index.version == self.map.version
            && (self.replication.position().is_some_and(includes) || planted!(ReadIndexNotAwaited))
    }

    pub(super) fn answer_read_index(
        &self,
        from: ProcessId,
        sent: u64,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        // During a migration, another shard may own some slots before this primary learns of it.
        if self.has_lease(now)
            && self.shard().is_some_and(|shard| shard.migration.is_none())
            && let Some(position) = self.replication.position()
        {
            let index = ReadIndex {
                to: from.incarnation,
                sent,
                version: self.map.version,
                position,
            };
            out.push(Effect::Send {
                to: from.name,
                message: Message::ReadIndex(index),
            });
        }
    }

    pub(super) fn on_read_index(&mut self, index: ReadIndex) {
        let is_settled = |next: ReadIndex| self.has_reached(&next) || next.version < index.version;
        if index.to == self.id.incarnation && self.read_indexes.next.is_none_or(is_settled) {
            self.read_indexes.reached = self.read_indexes.next.replace(index);
        }
    }
}

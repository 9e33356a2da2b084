//! Replication: the replica fetch protocol between followers and leaders. A follower reports its positions and asks for more, and
//! the leader responds when it has data. One fetch per follower is in flight, for all partitions. A follower reports each flush
//! at once.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use super::{Broker, PartitionId};
use crate::Millis;
use crate::cluster::{Command, Feed, Follow, Message, Piece, Step, Sync};

/// The size after which a replica fetch response is closed.
const FEED_BYTES: usize = 4 << 20;
/// The size limit per partition, unless a batch is larger.
const PIECE_BYTES: usize = 1 << 20;
/// Followers resend all positions at this interval, because messages may be lost.
const REPEAT_EVERY: Millis = 1000;

/// The leader's state for one follower broker.
#[derive(Debug, Default)]
pub struct Follower {
    /// The number of its pending fetch, or 0.
    request: i64,
    /// The partitions in which it is behind.
    behind: BTreeSet<PartitionId>,
    /// The partition served last, for round-robin.
    last: Option<PartitionId>,
}

/// The follower's state for one leader broker.
#[derive(Debug, Default)]
pub struct Leader {
    /// The number of the in-flight fetch, or 0.
    request: i64,
    /// The partitions whose position has not been reported yet.
    changed: BTreeSet<PartitionId>,
}

/// Partitions and epochs to announce, by follower. Its earlier fetch may have arrived before this broker led or knew it.
pub type Greetings = BTreeMap<i32, Vec<(PartitionId, i32)>>;

impl Broker {
    /// Asks followers to report their positions. One that does not know this leader yet reports once it does.
    pub(super) fn greet(&mut self, greetings: Greetings) {
        for (to, partitions) in greetings {
            let pieces = partitions.into_iter().map(|(id, epoch)| Piece {
                topic: id.topic,
                index: id.index,
                epoch,
                ..Piece::default()
            });
            let pieces = pieces.collect();
            self.seat
                .send(to, Message::Feed(Feed { request: 0, pieces }));
        }
    }

    /// Schedules replication messages after a partition's log or leader changed.
    pub(super) fn changed(&mut self, id: PartitionId) {
        let Some(partition) = self.partitions.get(&id) else {
            return;
        };
        if let Some(leader) = partition.leader() {
            self.leaders.entry(leader).or_default().changed.insert(id);
        }
        for follower in partition.behind() {
            self.followers
                .entry(follower)
                .or_default()
                .behind
                .insert(id);
        }
    }

    /// Handles a follower's fetch.
    pub(super) fn take_positions(&mut self, from: i32, session: i64, follow: Follow, now: Millis) {
        for position in follow.positions {
            let id = PartitionId {
                topic: position.topic,
                index: position.index,
            };
            let Some(partition) = self.partitions.get_mut(&id) else {
                continue;
            };
            let is_behind = partition.hear(from, session, position, now);
            let follower = self.followers.entry(from).or_default();
            match is_behind {
                true => follower.behind.insert(id),
                false => follower.behind.remove(&id),
            };
            self.look_after(id, now);
        }
        if !self.cuts.is_empty() {
            self.look_after_cuts();
        }
        if follow.request != 0 {
            self.followers.entry(from).or_default().request = follow.request;
        }
    }

    /// Handles a leader's fetch response.
    pub(super) fn take_feed(&mut self, from: i32, feed: Feed, now: Millis) {
        let leader = self.leaders.entry(from).or_default();
        // An announcement means that the leader has no pending fetch from this broker.
        if feed.request == 0 || leader.request == feed.request {
            leader.request = 0;
        }
        for piece in feed.pieces {
            let id = PartitionId {
                topic: piece.topic,
                index: piece.index,
            };
            let partition = self.partitions.get_mut(&id);
            if partition.is_some_and(|partition| partition.take(from, piece, now)) {
                self.dirty.insert(id);
                self.changed(id);
            }
        }
    }

    /// Responds to the pending fetches for which there is data.
    pub(super) fn feed_followers(&mut self) {
        let waiting = self.followers.iter_mut();
        let waiting = waiting.filter(|(_, one)| one.request != 0 && !one.behind.is_empty());
        for (to, follower) in waiting {
            let (mut pieces, mut bytes) = (Vec::new(), 0);
            while bytes < FEED_BYTES
                && let Some(id) = follower.next()
            {
                let partition = self.partitions.get_mut(&id);
                let fed = partition.and_then(|partition| partition.feed(*to, PIECE_BYTES));
                let Some(piece) = fed else {
                    // Leadership moved or the log is offline. The next flush round fails its delayed operations.
                    self.dirty.insert(id);
                    continue;
                };
                if let Step::Append(batches) = &piece.step {
                    bytes += batches.len();
                }
                pieces.push(Piece {
                    topic: id.topic,
                    index: id.index,
                    ..piece
                });
            }
            if !pieces.is_empty() {
                let request = std::mem::take(&mut follower.request);
                self.seat.send(*to, Message::Feed(Feed { request, pieces }));
            }
        }
    }

    /// Reports changed positions to the leaders and fetches more.
    pub(super) fn follow_leaders(&mut self) {
        for (to, leader) in &mut self.leaders {
            if leader.changed.is_empty() {
                continue;
            }
            let changed = std::mem::take(&mut leader.changed).into_iter();
            let positions = changed.filter_map(|id| {
                let partition = self.partitions.get(&id)?;
                let is_followed = partition.leader() == Some(*to);
                partition
                    .position(id.topic, id.index)
                    .filter(|_| is_followed)
            });
            let positions: Vec<_> = positions.collect();
            if positions.is_empty() {
                continue;
            }
            let mut request = 0;
            if leader.request == 0 {
                self.last_request += 1;
                (request, leader.request) = (self.last_request, self.last_request);
            }
            let follow = Follow { request, positions };
            self.seat.send(*to, Message::Follow(follow));
        }
    }

    /// Resends all positions periodically.
    pub(super) fn repeat(&mut self, now: Millis) {
        if now < self.repeat_at {
            return;
        }
        self.repeat_at = now + REPEAT_EVERY;
        self.leaders = BTreeMap::new();
        let followed = self.partitions.iter();
        let followed = followed.filter_map(|(id, partition)| Some((*id, partition.leader()?)));
        for (id, leader) in followed {
            self.leaders.entry(leader).or_default().changed.insert(id);
        }
    }

    /// The ISR changes that this broker proposes as a leader.
    pub(super) fn wishes(&mut self, now: Millis) -> Vec<Command> {
        let (state, lag) = (&self.seat.state, self.settings.lag);
        let wishes = self.partitions.iter_mut().filter_map(|(id, partition)| {
            let is_live = |broker: i32| state.is_live(broker);
            let wish = partition.wish(lag, now, is_live);
            if partition.wants_flush() {
                self.dirty.insert(*id);
            }
            let (epoch, revision, in_sync) = wish?;
            Some(Command::Sync(Sync {
                topic: id.topic,
                index: id.index,
                epoch,
                revision,
                in_sync,
            }))
        });
        wishes.collect()
    }
}

impl Follower {
    /// The next partition to serve, in round-robin order.
    fn next(&mut self) -> Option<PartitionId> {
        let after = self.last.map_or(Unbounded, Excluded);
        let mut later = self.behind.range((after, Unbounded));
        let next = *later.next().or_else(|| self.behind.first())?;
        self.behind.remove(&next);
        self.last = Some(next);
        Some(next)
    }
}

//! How partitions get from leaders to followers. A follower says how far it is and asks for more; its leader answers when there is
//! something. One answer is under way to each follower at a time, whatever the number of partitions. How far a follower has flushed
//! it says as soon as it has, unasked.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use super::{Broker, PartitionId};
use crate::Millis;
use crate::cluster::{Command, Feed, Follow, Message, Piece, Step, Sync};

/// So much is in an answer, unless a batch is larger.
const FEED_BYTES: usize = 4 << 20;
/// So much of one partition.
const PIECE_BYTES: usize = 1 << 20;
/// Messages may be lost: so often all is said again.
const REPEAT_EVERY: Millis = 1000;

/// A broker that follows partitions of this one.
#[derive(Debug, Default)]
pub struct Follower {
    /// Its request that waits for something; 0: none.
    request: i64,
    /// The partitions of which it lacks something.
    behind: BTreeSet<PartitionId>,
    /// The one that it got something of last: others are first.
    last: Option<PartitionId>,
}

/// A broker that this one follows.
#[derive(Debug, Default)]
pub struct Leader {
    /// The request that it has not answered; 0: none.
    request: i64,
    /// Partitions of which it does not know yet how far they are here.
    changed: BTreeSet<PartitionId>,
}

/// Followers that may have spoken to this leader before it was one, or before it knew them: partitions and epochs.
pub type Greetings = BTreeMap<i32, Vec<(PartitionId, i32)>>;

impl Broker {
    /// Has followers say how far they are. Who does not know this leader yet will say so when he does.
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

    /// A partition has more than before, or its leader is new.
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

    /// A follower says how far it is.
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

    /// A leader has sent something.
    pub(super) fn take_feed(&mut self, from: i32, feed: Feed, now: Millis) {
        let leader = self.leaders.entry(from).or_default();
        // A greeting is of a leader who has heard of no request.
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

    /// Answers the followers that wait, as far as there is something.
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
                    // It is led elsewhere now, or damaged: who waits for it is told.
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

    /// Tells leaders what has changed here, and asks for more.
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

    /// Says all again, in case it was lost.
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

    /// What the group shall say of those who are in sync here.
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
    /// The next partition of which it gets something.
    fn next(&mut self) -> Option<PartitionId> {
        let after = self.last.map_or(Unbounded, Excluded);
        let mut later = self.behind.range((after, Unbounded));
        let next = *later.next().or_else(|| self.behind.first())?;
        self.behind.remove(&next);
        self.last = Some(next);
        Some(next)
    }
}

//! Piggybacks the commit index on the next append.
//!
//! Raft follows each commit with an empty append, which the follower answers. That doubles the
//! messages of a write. While writes follow each other closely, this notice waits briefly for the
//! group's next append, which replaces it. To Raft that is a delayed or lost message.
//!
//! Any other message to the peer releases its notices first. So messages keep their order, and
//! neither a forwarded write nor a follower's ReadIndex waits for the delay.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_raft::{Body, Index, MemberAddress, MemberId, Message, Now, Term};

use crate::message::{PeerBody, PeerMessage};
use crate::types::GroupId;

/// How long a notice may wait. It delays watches and stale reads on the follower.
const MAX_DELAY: Duration = Duration::from_millis(2);
/// Notices wait after this many appends with entries, each within [`MAX_GAP`] of the one before.
const MIN_STREAK: u64 = 16;
const MAX_GAP: Duration = Duration::from_millis(10);

/// A message with its receiver.
pub type Addressed = (MemberId, MemberAddress, PeerMessage);

/// The delayed commit notices of all groups.
#[derive(Default)]
pub struct CommitNotices {
    followers: BTreeMap<MemberId, Follower>,
}

#[derive(Default)]
struct Follower {
    streak: u64,
    streak_ends: Now,
    last_appends: BTreeMap<GroupId, AppendHeader>,
    /// At most one for each group.
    delayed: Vec<Addressed>,
    /// Set while there are delayed notices.
    deadline: Option<Now>,
}

#[derive(Clone, Copy)]
struct AppendHeader {
    term: Term,
    read_round: u64,
    commit: Index,
}

impl CommitNotices {
    /// Takes every outgoing message, and adds those that must be sent now to `ready`.
    pub fn push(&mut self, addressed: Addressed, now: Now, ready: &mut Vec<Addressed>) {
        let (to, _, message) = &addressed;
        let follower = self.followers.entry(*to).or_default();
        if follower.observe(message, now) {
            follower.deadline.get_or_insert(now + MAX_DELAY);
            follower.delayed.push(addressed);
        } else {
            follower.release(ready);
            ready.push(addressed);
        }
    }

    /// When [`Self::expire`] is due.
    pub fn deadline(&self) -> Option<Now> {
        self.followers.values().filter_map(|it| it.deadline).min()
    }

    /// Adds the notices that have waited long enough to `ready`, and forgets idle followers.
    pub fn expire(&mut self, now: Now, ready: &mut Vec<Addressed>) {
        self.followers.retain(|_, follower| {
            let is_active = now < follower.streak_ends;
            if !is_active || follower.deadline.is_some_and(|deadline| deadline <= now) {
                follower.release(ready);
            }
            is_active
        });
    }
}

impl Follower {
    /// Drops the notice that `message` replaces. Returns whether `message` may wait itself.
    fn observe(&mut self, message: &PeerMessage, now: Now) -> bool {
        let PeerBody::Raft(Message { term, body }) = &message.body else {
            return false;
        };
        let Body::Append {
            entries,
            commit,
            read_round,
            ..
        } = body
        else {
            return false;
        };
        if now >= self.streak_ends {
            self.streak = 0;
        }
        if !entries.is_empty() {
            self.streak += 1;
            self.streak_ends = now + MAX_GAP;
        }
        self.delayed.retain(|(_, _, it)| it.group != message.group);
        let header = AppendHeader {
            term: *term,
            read_round: *read_round,
            commit: *commit,
        };
        let last = self.last_appends.insert(message.group, header);
        // A heartbeat repeats the commit index, and readers wait for a new read round.
        let only_commits = last.is_some_and(|last| {
            last.term == *term && last.read_round == *read_round && last.commit < *commit
        });
        only_commits && entries.is_empty() && message.health.is_none() && self.streak >= MIN_STREAK
    }

    fn release(&mut self, ready: &mut Vec<Addressed>) {
        ready.append(&mut self.delayed);
        self.deadline = None;
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft::{Entry, Payload};

    use super::*;

    fn addressed(group: GroupId, body: PeerBody) -> Addressed {
        let message = PeerMessage {
            group,
            body,
            health: None,
        };
        (MemberId(2), MemberAddress::default(), message)
    }

    fn append(group: GroupId, count: usize, commit: Index, read_round: u64) -> Addressed {
        let entry = Entry {
            index: commit + 1,
            term: 1,
            payload: Payload::Empty,
        };
        let body = Body::Append {
            prev_index: commit,
            prev_term: 1,
            entries: vec![entry; count],
            commit,
            read_round,
            acknowledged: 0,
        };
        addressed(group, PeerBody::Raft(Message { term: 1, body }))
    }

    fn notice(commit: Index) -> Addressed {
        append(1, 0, commit, 0)
    }

    fn push(notices: &mut CommitNotices, message: Addressed, now: Now) -> Vec<Addressed> {
        let mut ready = Vec::new();
        notices.push(message, now, &mut ready);
        ready
    }

    fn with_delayed_notice() -> CommitNotices {
        let mut notices = CommitNotices::default();
        for _ in 0..MIN_STREAK {
            push(&mut notices, append(1, 1, 0, 0), Now::ZERO);
        }
        assert!(push(&mut notices, notice(1), Now::ZERO).is_empty());
        notices
    }

    #[test]
    fn occasional_writes_are_announced_at_once() {
        let mut notices = CommitNotices::default();
        for index in 1..100 {
            let now = MAX_GAP * index as u32;
            push(&mut notices, append(1, 1, index - 1, 0), now);
            assert_eq!(push(&mut notices, notice(index), now), [notice(index)]);
        }
    }

    #[test]
    fn entries_heartbeats_and_read_rounds_replace_a_notice_and_do_not_wait() {
        for next in [append(1, 1, 2, 0), append(1, 0, 1, 0), append(1, 0, 2, 1)] {
            let mut notices = with_delayed_notice();
            assert_eq!(push(&mut notices, next.clone(), Now::ZERO), [next]);
            assert_eq!(notices.deadline(), None);
        }
    }

    #[test]
    fn other_messages_release_a_notice_first() {
        for next in [addressed(1, PeerBody::Probe), append(2, 1, 5, 0)] {
            let sent = push(&mut with_delayed_notice(), next.clone(), Now::ZERO);
            assert_eq!(sent, [notice(1), next]);
        }
    }

    #[test]
    fn a_later_notice_keeps_the_deadline() {
        let mut notices = with_delayed_notice();
        let mut ready = push(&mut notices, notice(2), MAX_DELAY / 2);
        notices.expire(MAX_DELAY / 2, &mut ready);
        assert!(ready.is_empty());
        assert_eq!(notices.deadline(), Some(MAX_DELAY));
        notices.expire(MAX_DELAY, &mut ready);
        assert_eq!(ready, [notice(2)]);
        assert_eq!(notices.deadline(), None);
    }
}

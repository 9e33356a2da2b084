//! The Raft leader's replication progress and flow control for one follower. The states are those of etcd's tracker.

use std::collections::VecDeque;

use crate::types::*;

/// How entries are sent to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The leader is searching for the match index, one append at a time.
    Probe {
        /// An append is in flight. Heartbeats repeat it without entries.
        waiting: bool,
    },
    /// The logs match, and appends are pipelined.
    Replicate,
    /// The follower needs compacted entries. It gets only heartbeats until it has installed a snapshot.
    Snapshot {
        /// Replication can resume once the follower holds this index.
        at_least: Index,
    },
}

/// The read of a follower's next offloaded entries.
#[derive(Debug)]
pub(crate) enum Fetch {
    Idle,
    Pending,
    /// The next flush sends them.
    Done(Vec<Entry>),
}

/// Limits on in-flight appends to one follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) appends: usize,
    pub(crate) bytes: u64,
}

#[derive(Debug)]
pub(crate) struct Progress {
    /// The match index: the highest index that the follower holds durably and that matches the leader's log.
    pub(crate) matched: Index,
    /// The next index to send; beyond `matched` it is a guess.
    pub(crate) next: Index,
    pub(crate) state: State,
    /// The last index and size of each in-flight append in state `Replicate`.
    inflight: VecDeque<(Index, u64)>,
    inflight_bytes: u64,
    /// When the follower last responded in this term.
    pub(crate) last_heard: Option<Now>,
    /// The latest read round that it acknowledged.
    pub(crate) acked_read_round: u64,
    /// The latest read round sent to it.
    pub(crate) sent_read_round: u64,
    /// The commit index that it knows if nothing was lost.
    pub(crate) sent_commit: Index,
    /// A snapshot was requested and its result is pending.
    pub(crate) snapshot_requested: bool,
    /// When the last snapshot failed. The next is requested only after the follower responds again, so at most once per
    /// heartbeat.
    pub(crate) snapshot_failed: Option<Now>,
    pub(crate) fetch: Fetch,
}

impl Progress {
    /// A follower with unknown progress. The first probe is at `next - 1`.
    pub(crate) fn new(next: Index, heard: Option<Now>) -> Self {
        Self {
            matched: 0,
            next,
            state: State::Probe { waiting: false },
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            last_heard: heard,
            acked_read_round: 0,
            sent_read_round: 0,
            sent_commit: 0,
            snapshot_requested: false,
            snapshot_failed: None,
            fetch: Fetch::Idle,
        }
    }

    /// Records that the follower durably holds everything up to `index`.
    pub(crate) fn acknowledged(&mut self, index: Index) {
        self.matched = self.matched.max(index);
        while let Some((_, bytes)) = self.inflight.pop_front_if(|(last, _)| *last <= index) {
            self.inflight_bytes -= bytes;
        }
        match self.state {
            State::Probe { .. } if index + 1 >= self.next => self.state = State::Replicate,
            State::Snapshot { at_least } if index >= at_least => {
                self.next = index + 1;
                self.state = State::Replicate;
            }
            State::Probe { .. } | State::Replicate | State::Snapshot { .. } => {}
        }
        self.next = self.next.max(self.matched + 1);
    }

    /// Handles a rejected append. `agree` is the highest index at which the logs may match. Returns false for a stale
    /// rejection.
    pub(crate) fn rejected(&mut self, rejected: Index, agree: Index) -> bool {
        let current = match self.state {
            State::Probe { .. } => rejected + 1 == self.next,
            State::Replicate => rejected > self.matched && rejected < self.next,
            State::Snapshot { .. } => false,
        };
        if current {
            self.probe(agree.saturating_add(1).min(rejected).max(self.matched + 1));
        }
        current
    }

    /// Switches to state `Probe` at `next`.
    pub(crate) fn probe(&mut self, next: Index) {
        self.state = State::Probe { waiting: false };
        self.next = next.max(self.matched + 1);
        self.inflight.clear();
        self.inflight_bytes = 0;
    }

    /// Switches to state `Snapshot`.
    pub(crate) fn await_snapshot(&mut self, at_least: Index) {
        self.probe(self.matched + 1);
        self.state = State::Snapshot { at_least };
    }

    /// Whether one more append may be sent while replicating.
    pub(crate) fn has_room(&self, window: Window) -> bool {
        self.inflight.len() < window.appends && self.inflight_bytes < window.bytes
    }

    /// Records that entries up to `last` were sent.
    pub(crate) fn sent(&mut self, last: Index, bytes: u64) {
        match &mut self.state {
            State::Replicate => {
                self.inflight.push_back((last, bytes));
                self.inflight_bytes += bytes;
                self.next = last + 1;
            }
            State::Probe { waiting } => *waiting = true,
            State::Snapshot { .. } => {}
        }
    }

    pub(crate) fn needs_snapshot(&self) -> bool {
        self.snapshot_requested || matches!(self.state, State::Snapshot { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window = Window {
        appends: 2,
        bytes: 1000,
    };

    #[test]
    fn appends_are_pipelined_up_to_the_window_and_go_on_when_acknowledged() {
        let mut progress = Progress::new(5, None);
        progress.acknowledged(4);
        assert_eq!(progress.state, State::Replicate);
        progress.sent(6, 10);
        progress.sent(8, 10);
        assert!(!progress.has_room(WINDOW));
        assert_eq!(progress.next, 9);
        progress.acknowledged(6);
        assert!(progress.has_room(WINDOW));
        progress.sent(9, 2000);
        progress.acknowledged(8);
        assert!(
            !progress.has_room(WINDOW),
            "one append may be larger than the window, but then nothing follows"
        );
    }

    #[test]
    fn a_late_rejection_changes_nothing() {
        let mut progress = Progress::new(10, None);
        assert!(!progress.rejected(8, 3), "not what was asked");
        assert!(progress.rejected(9, 3));
        assert_eq!(progress.next, 4);
        progress.acknowledged(3);
        progress.sent(7, 1);
        assert!(!progress.rejected(3, 1), "already known to match");
        assert!(progress.rejected(7, 5));
        assert_eq!(
            (progress.next, progress.state),
            (6, State::Probe { waiting: false })
        );
    }

    #[test]
    fn probing_clears_the_inflight_window() {
        let mut progress = Progress::new(5, None);
        progress.acknowledged(4);
        progress.sent(6, 2000);
        assert!(!progress.has_room(WINDOW) && progress.rejected(6, 4));
        progress.acknowledged(4);
        assert_eq!(progress.state, State::Replicate);
        assert!(progress.has_room(WINDOW));
    }

    #[test]
    fn a_snapshot_ends_with_an_acknowledgement_beyond_it() {
        let mut progress = Progress::new(3, None);
        progress.await_snapshot(20);
        progress.acknowledged(19);
        assert!(progress.needs_snapshot());
        progress.acknowledged(20);
        assert_eq!((progress.state, progress.next), (State::Replicate, 21));
    }
}

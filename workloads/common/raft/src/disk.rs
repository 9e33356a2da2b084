//! Tracks which Raft log entries and vote were submitted to the disk and which are durable. Several writes may be in flight, and
//! they complete in order.

use std::collections::VecDeque;

use crate::io::{LogStart, Write};
use crate::log::Log;
use crate::planted::planted;
use crate::types::*;

pub(crate) struct Disk {
    /// The last write issued.
    issued: WriteId,
    /// The last write known to be durable.
    done: WriteId,
    /// Writes in flight, each with the index up to which it makes the log durable. Truncation lowers that index.
    /// Otherwise a late completion for an old entry would mark its replacement as durable (the ABA race of asynchronous
    /// appends, etcd `async_storage_writes_append_aba_race.txt`).
    in_flight: VecDeque<(WriteId, Index)>,
    /// The log is durable up to here.
    durable: Index,
    /// Entries up to here were submitted in a write.
    submitted: Index,
    /// The vote is newer than the last write.
    vote_changed: bool,
    /// The write that holds the current vote.
    vote_write: WriteId,
    /// A new log start that has not been submitted yet.
    reset: Option<LogStart>,
}

impl Disk {
    /// A disk that holds the log up to `durable`, and the vote.
    pub(crate) fn new(durable: Index) -> Self {
        Self {
            issued: 0,
            done: 0,
            in_flight: VecDeque::new(),
            durable,
            submitted: durable,
            vote_changed: false,
            vote_write: 0,
            reset: None,
        }
    }

    pub(crate) fn durable(&self) -> Index {
        self.durable
    }

    /// The last index submitted to the disk.
    pub(crate) fn submitted(&self) -> Index {
        self.submitted
    }

    pub(crate) fn vote_changed(&mut self) {
        self.vote_changed = true;
    }

    pub(crate) fn vote_is_durable(&self) -> bool {
        !self.vote_changed && self.vote_write <= self.done
    }

    /// Records that the log was truncated after `last`. Earlier writes no longer count beyond it.
    pub(crate) fn truncated(&mut self, last: Index) {
        self.submitted = self.submitted.min(last);
        self.durable = self.durable.min(last);
        if planted!(WrittenCountsOverwritten) {
            return;
        }
        for (_, up_to) in &mut self.in_flight {
            *up_to = (*up_to).min(last);
        }
    }

    /// Records a new log start. The state is durable up to it, which is as good as durable entries.
    pub(crate) fn reset(&mut self, start: LogStart) {
        if start.drop_suffix {
            self.truncated(start.index);
        }
        self.durable = self.durable.max(start.index);
        self.submitted = self.submitted.max(start.index);
        let drop_suffix =
            start.drop_suffix || self.reset.is_some_and(|earlier| earlier.drop_suffix);
        self.reset = Some(LogStart {
            drop_suffix,
            ..start
        });
    }

    /// Collects all changes since the last write into one write.
    pub(crate) fn take(&mut self, vote: Vote, log: &Log) -> Option<Write> {
        let entries = log.slice(self.submitted + 1, log.last_index(), usize::MAX);
        if entries.is_empty() && !self.vote_changed && self.reset.is_none() {
            return None;
        }
        self.issued += 1;
        let mut voted_for = vote.voted_for;
        if planted!(VoteNotWritten) {
            voted_for = None;
        }
        let vote = std::mem::take(&mut self.vote_changed).then(|| {
            self.vote_write = self.issued;
            Vote { voted_for, ..vote }
        });
        self.submitted = log.last_index();
        self.in_flight.push_back((self.issued, self.submitted));
        Some(Write {
            id: self.issued,
            vote,
            reset: self.reset.take(),
            entries,
        })
    }

    /// Every write up to `id` is durable.
    pub(crate) fn written(&mut self, id: WriteId) {
        assert!(
            id <= self.issued,
            "write {id} was reported durable, but only {} were asked for",
            self.issued
        );
        while let Some((_, up_to)) = self.in_flight.pop_front_if(|(write, _)| *write <= id) {
            self.durable = self.durable.max(up_to);
        }
        self.done = self.done.max(id);
    }

    /// The latest write, if it is not yet durable. A message that depends on all writes so far waits for it.
    pub(crate) fn last_pending_write(&self) -> Option<WriteId> {
        (self.done < self.issued).then_some(self.issued)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(log: &mut Log, term: Term) {
        let index = log.last_index() + 1;
        log.push(Entry {
            index,
            term,
            payload: Payload::Empty,
        });
    }

    #[test]
    fn late_completion_does_not_cover_an_overwritten_entry() {
        let (mut log, mut disk) = (Log::new(Position::default()), Disk::new(0));
        push(&mut log, 1);
        push(&mut log, 1);
        let first = disk.take(Vote::default(), &log).unwrap();
        log.truncate(2);
        disk.truncated(1);
        push(&mut log, 2);
        let second = disk.take(Vote::default(), &log).unwrap();
        assert_eq!(second.entries[0].index, 2);
        disk.written(first.id);
        assert_eq!(
            disk.durable(),
            1,
            "index 2 of term 1 is durable, not that of term 2"
        );
        disk.written(second.id);
        assert_eq!(disk.durable(), 2);
        assert_eq!(disk.last_pending_write(), None);
    }

    #[test]
    fn vote_is_durable_when_its_write_completes() {
        let (log, mut disk) = (Log::new(Position::default()), Disk::new(0));
        assert!(disk.vote_is_durable());
        disk.vote_changed();
        assert!(!disk.vote_is_durable());
        let write = disk
            .take(
                Vote {
                    term: 3,
                    voted_for: None,
                },
                &log,
            )
            .unwrap();
        assert_eq!(
            write.vote,
            Some(Vote {
                term: 3,
                voted_for: None
            })
        );
        assert!(!disk.vote_is_durable());
        assert_eq!(disk.last_pending_write(), Some(1));
        disk.written(1);
        assert!(disk.vote_is_durable());
        assert!(disk.take(Vote::default(), &log).is_none());
    }

    /// An installed snapshot is acknowledged before the log's new start is on the disk.
    #[test]
    fn log_is_durable_up_to_its_start() {
        let mut disk = Disk::new(3);
        for drop_suffix in [false, true] {
            let index = disk.durable() + 5;
            disk.reset(LogStart {
                index,
                term: 1,
                drop_suffix,
            });
            assert_eq!(disk.durable(), index);
        }
    }

    #[test]
    fn two_resets_in_one_batch_are_merged() {
        let (mut log, mut disk) = (Log::new(Position::default()), Disk::new(0));
        disk.reset(LogStart {
            index: 10,
            term: 1,
            drop_suffix: true,
        });
        log.reset(Position { index: 10, term: 1 });
        push(&mut log, 1);
        push(&mut log, 1);
        disk.reset(LogStart {
            index: 11,
            term: 1,
            drop_suffix: false,
        });
        log.compact(11);
        let write = disk.take(Vote::default(), &log).unwrap();
        assert_eq!(
            write.reset,
            Some(LogStart {
                index: 11,
                term: 1,
                drop_suffix: true
            })
        );
        assert_eq!(write.entries.len(), 1);
    }
}

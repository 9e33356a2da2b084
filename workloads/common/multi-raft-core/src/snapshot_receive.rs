//! Receives a Raft snapshot: writes its chunks in order to a temporary file (the part file) and installs the complete file. The
//! part file survives a restart, so the transfer can resume.

use std::collections::VecDeque;

use bytes::Bytes;
use quorate_raft::MemberId;

use crate::catch_up_status::{Work, WorkProgress};
use crate::types::SnapshotFile;

/// Maximum number of chunks that wait for the disk.
const MAX_QUEUED: usize = 64;

/// An action for the group to execute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Open the part file.
    Open {
        from: MemberId,
        snapshot: SnapshotFile,
    },
    /// Request the data from `offset` on.
    Want {
        to: MemberId,
        snapshot: SnapshotFile,
        offset: u64,
    },
    /// Write a chunk.
    Write {
        snapshot: SnapshotFile,
        offset: u64,
        data: Bytes,
    },
}

#[derive(Debug, PartialEq, Eq)]
enum Phase {
    Opening,
    Receiving,
    /// All chunks are written.
    Complete,
    Installing,
}

#[derive(Debug)]
struct Incoming {
    from: MemberId,
    snapshot: SnapshotFile,
    phase: Phase,
    /// Bytes in the part file.
    have: u64,
    queue: VecDeque<Bytes>,
    /// Bytes in the queue and in the chunk being written.
    queued: u64,
    writing: bool,
    /// The progress of the installation in bytes, and how much of it the sender has heard of.
    installed: u64,
    reported: u64,
}

/// A group's snapshot receiver. It handles one snapshot at a time.
#[derive(Debug, Default)]
pub(crate) struct Receiver {
    current: Option<Incoming>,
}

impl Receiver {
    /// Handles the offer of a snapshot that this member needs.
    pub(crate) fn offered(&mut self, from: MemberId, snapshot: SnapshotFile) -> Option<Action> {
        if let Some(current) = &mut self.current {
            if current.snapshot == snapshot {
                current.from = from;
                if current.installed > std::mem::replace(&mut current.reported, current.installed) {
                    return Some(current.keep_alive());
                }
                let idle = current.phase == Phase::Receiving && !current.writing;
                return idle.then(|| current.want());
            }
            if current.phase == Phase::Installing {
                return None;
            }
        }
        self.current = Some(Incoming {
            from,
            snapshot: snapshot.clone(),
            phase: Phase::Opening,
            have: 0,
            queue: VecDeque::new(),
            queued: 0,
            writing: false,
            installed: 0,
            reported: 0,
        });
        Some(Action::Open { from, snapshot })
    }

    /// The part file is open and holds `have` bytes.
    pub(crate) fn opened(&mut self, snapshot: &SnapshotFile, have: u64) -> Option<Action> {
        let current = self
            .current
            .as_mut()
            .filter(|current| current.snapshot == *snapshot)?;
        if current.phase != Phase::Opening {
            return None;
        }
        current.phase = Phase::Receiving;
        current.progress(have)
    }

    /// Handles a chunk. An out-of-order, corrupt or excess chunk is dropped and requested again later.
    pub(crate) fn chunk(
        &mut self,
        from: MemberId,
        snapshot: &SnapshotFile,
        offset: u64,
        data: Bytes,
        crc: u32,
    ) -> Option<Action> {
        let current = self
            .current
            .as_mut()
            .filter(|current| current.snapshot == *snapshot)?;
        let next = current.have + current.queued;
        let fits = offset == next && data.len() as u64 <= snapshot.size - next;
        let is_valid = !data.is_empty()
            && data.len() <= crate::config::MAX_CHUNK_BYTES
            && crc32fast::hash(&data) == crc;
        let room = current.phase == Phase::Receiving && current.queue.len() < MAX_QUEUED;
        if current.from != from || !fits || !room || !is_valid {
            return None;
        }
        current.queued += data.len() as u64;
        current.queue.push_back(data);
        current.write()
    }

    /// Handles a completed chunk write.
    pub(crate) fn written(&mut self, snapshot: &SnapshotFile, have: u64) -> Vec<Action> {
        let Some(current) = self
            .current
            .as_mut()
            .filter(|current| current.snapshot == *snapshot)
        else {
            return Vec::new();
        };
        if current.phase != Phase::Receiving || !std::mem::replace(&mut current.writing, false) {
            return Vec::new();
        }
        current.queued -= have.saturating_sub(current.have).min(current.queued);
        let want = current.progress(have);
        want.into_iter().chain(current.write()).collect()
    }

    /// The snapshot, if it is complete and ready to install.
    pub(crate) fn complete(&self) -> Option<&SnapshotFile> {
        self.current
            .as_ref()
            .filter(|current| current.phase == Phase::Complete)
            .map(|current| &current.snapshot)
    }

    /// Starts installing the complete snapshot.
    pub(crate) fn install(&mut self) -> Option<SnapshotFile> {
        let current = self
            .current
            .as_mut()
            .filter(|current| current.phase == Phase::Complete)?;
        current.phase = Phase::Installing;
        Some(current.snapshot.clone())
    }

    /// Records the progress of the installation.
    pub(crate) fn installing(&mut self, bytes: u64) {
        if let Some(current) = &mut self.current
            && current.phase == Phase::Installing
        {
            current.installed = bytes;
        }
    }

    /// The snapshot that is still incomplete.
    pub(crate) fn incomplete(&self) -> Option<&SnapshotFile> {
        let current = self.current.as_ref()?;
        (current.phase == Phase::Receiving).then_some(&current.snapshot)
    }

    pub(crate) fn progress(&self) -> Option<WorkProgress> {
        let current = self.current.as_ref()?;
        let total = Some(current.snapshot.size);
        Some(match current.phase {
            Phase::Installing => (Work::Installing, current.installed, total),
            _ => (Work::Receiving, current.have, total),
        })
    }

    /// Ends the transfer because the snapshot is installed, corrupt or no longer needed. Returns its sender and file.
    pub(crate) fn end(&mut self) -> Option<(MemberId, SnapshotFile)> {
        self.current
            .take()
            .map(|current| (current.from, current.snapshot))
    }

    /// Abandons the transfer after a file task failed; the next offer restarts it. A complete snapshot is unaffected.
    pub(crate) fn failed(&mut self) {
        self.current
            .take_if(|current| matches!(current.phase, Phase::Opening | Phase::Receiving));
    }

    /// Whether anything is being received.
    pub(crate) fn is_busy(&self) -> bool {
        self.current.is_some()
    }
}

impl Incoming {
    fn want(&self) -> Action {
        Action::Want {
            to: self.from,
            snapshot: self.snapshot.clone(),
            offset: self.have,
        }
    }

    /// Tells the sender that the installation advances, by requesting the last byte again. Senders of
    /// all releases take that for progress.
    fn keep_alive(&self) -> Action {
        Action::Want {
            to: self.from,
            snapshot: self.snapshot.clone(),
            offset: self.snapshot.size - 1,
        }
    }

    fn progress(&mut self, have: u64) -> Option<Action> {
        self.have = have;
        if have < self.snapshot.size {
            return Some(self.want());
        }
        self.phase = Phase::Complete;
        None
    }

    fn write(&mut self) -> Option<Action> {
        if self.writing {
            return None;
        }
        let data = self.queue.pop_front()?;
        self.writing = true;
        Some(Action::Write {
            snapshot: self.snapshot.clone(),
            offset: self.have,
            data,
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft::SnapshotMeta;

    use super::*;

    const FROM: MemberId = MemberId(1);

    fn file(crc: u32) -> SnapshotFile {
        SnapshotFile {
            meta: SnapshotMeta {
                index: 9,
                ..SnapshotMeta::default()
            },
            size: 30,
            crc,
        }
    }

    fn want(to: MemberId, offset: u64) -> Action {
        Action::Want {
            to,
            snapshot: file(1),
            offset,
        }
    }

    fn chunk(receiver: &mut Receiver, offset: u64, len: usize) -> Option<Action> {
        let data = Bytes::from(vec![7; len]);
        let crc = crc32fast::hash(&data);
        receiver.chunk(FROM, &file(1), offset, data, crc)
    }

    fn receiving() -> Receiver {
        let mut receiver = Receiver::default();
        assert_eq!(
            receiver.offered(FROM, file(1)),
            Some(Action::Open {
                from: FROM,
                snapshot: file(1)
            })
        );
        assert_eq!(receiver.opened(&file(1), 0), Some(want(FROM, 0)));
        receiver
    }

    #[test]
    fn chunks_are_written_in_order_one_at_a_time() {
        let mut receiver = receiving();
        assert!(matches!(
            chunk(&mut receiver, 0, 10),
            Some(Action::Write { offset: 0, .. })
        ));
        assert_eq!(chunk(&mut receiver, 10, 10), None, "one is being written");
        let actions = receiver.written(&file(1), 10);
        assert!(
            matches!(&actions[..], [first, Action::Write { offset: 10, .. }] if *first == want(FROM, 10))
        );
        assert_eq!(receiver.written(&file(1), 20), [want(FROM, 20)]);
        assert!(chunk(&mut receiver, 20, 10).is_some());
        assert_eq!(receiver.written(&file(1), 30), []);
        assert_eq!(receiver.complete(), Some(&file(1)));
        assert_eq!(receiver.install(), Some(file(1)));
        assert_eq!((receiver.install(), receiver.complete()), (None, None));
        assert_eq!(receiver.end(), Some((FROM, file(1))));
    }

    #[test]
    fn an_offer_is_answered_during_an_install_only_after_progress() {
        let mut receiver = receiving();
        chunk(&mut receiver, 0, 30);
        receiver.written(&file(1), 30);
        receiver.install();
        assert_eq!(receiver.offered(FROM, file(1)), None);
        receiver.installing(10);
        assert_eq!(receiver.offered(FROM, file(1)), Some(want(FROM, 29)));
        assert_eq!(receiver.offered(FROM, file(1)), None);
        assert_eq!(chunk(&mut receiver, 29, 1), None);
        assert_eq!(receiver.progress(), Some((Work::Installing, 10, Some(30))));
    }

    #[test]
    fn invalid_chunks_are_dropped() {
        let mut receiver = receiving();
        assert_eq!(chunk(&mut receiver, 10, 10), None, "a gap");
        assert_eq!(chunk(&mut receiver, 0, 31), None, "more than there is");
        assert_eq!(chunk(&mut receiver, 0, 0), None);
        let data = Bytes::from_static(b"0123456789");
        assert_eq!(
            receiver.chunk(FROM, &file(1), 0, data.clone(), 5),
            None,
            "damaged on the way"
        );
        let crc = crc32fast::hash(&data);
        assert_eq!(
            receiver.chunk(MemberId(9), &file(1), 0, data.clone(), crc),
            None,
            "from another"
        );
        assert_eq!(
            receiver.chunk(FROM, &file(2), 0, data, crc),
            None,
            "of another"
        );
    }

    #[test]
    fn new_leader_resumes_the_same_snapshot() {
        let mut receiver = receiving();
        chunk(&mut receiver, 0, 10);
        assert_eq!(
            receiver.offered(MemberId(2), file(1)),
            None,
            "the pending chunk write sends the response"
        );
        assert_eq!(receiver.written(&file(1), 10), [want(MemberId(2), 10)]);
        assert_eq!(receiver.offered(FROM, file(1)), Some(want(FROM, 10)));
    }

    #[test]
    fn new_offer_replaces_current_snapshot_unless_installing() {
        let mut receiver = receiving();
        assert!(matches!(
            receiver.offered(FROM, file(2)),
            Some(Action::Open { .. })
        ));
        assert_eq!(receiver.written(&file(1), 10), []);
        assert_eq!(
            receiver.opened(&file(2), 30),
            None,
            "whole already: received before a restart"
        );
        receiver.failed();
        assert_eq!(
            receiver.install(),
            Some(file(2)),
            "a late failure of the first does not matter"
        );
        assert_eq!(receiver.offered(FROM, file(1)), None);
        receiver.failed();
        assert!(receiver.is_busy());
    }
}

//! Sends Raft snapshots to followers that need compacted entries, in chunks with flow control and resumption.
//!
//! The receiver's [`PeerBody::SnapshotWant`](crate::PeerBody::SnapshotWant) is both the response to an offer and the
//! acknowledgement of chunks. Only a timeout repairs losses: without progress the offer is repeated, and the response
//! gives the offset to resume from. A transfer lasts as long as its hold on the log (see [`crate::log_hold`]).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_raft::{Index, MemberId, Now};

use crate::catch_up_status::{Work, WorkProgress};
use crate::types::SnapshotFile;

/// After a failed snapshot write, the next attempt waits this multiple of [`SendConfig::retry`]. On a nearly full disk,
/// each attempt briefly fills the remaining space.
const WRITE_BACKOFF_FACTOR: u32 = 5;

/// An action for the group to execute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Write a snapshot file.
    Take,
    /// Offer a snapshot, which begins a transfer.
    Start(MemberId, Arc<SnapshotFile>),
    /// Offer it again.
    Offer(MemberId, Arc<SnapshotFile>),
    /// Read a chunk.
    Read {
        to: MemberId,
        snapshot: Arc<SnapshotFile>,
        offset: u64,
        len: usize,
    },
    /// Send a chunk.
    Chunk {
        to: MemberId,
        snapshot: Arc<SnapshotFile>,
        offset: u64,
        data: Bytes,
        /// It is the last chunk, and is sent for the first time.
        completes: bool,
    },
    /// Report the end of the transfer to the Raft core.
    Done { to: MemberId, index: Option<Index> },
    /// Remove a file.
    Remove(Arc<SnapshotFile>),
}

/// Flow control and retry settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SendConfig {
    /// Chunk size in bytes.
    pub chunk: usize,
    /// Maximum number of chunks in flight.
    pub window: usize,
    /// How long to wait for progress.
    pub retry: Duration,
}

#[derive(Debug)]
struct Transfer {
    snapshot: Arc<SnapshotFile>,
    /// The receiver has all bytes before this offset.
    acked: u64,
    /// All bytes before this offset were sent.
    sent: u64,
    /// A chunk read is in progress.
    reading: bool,
    /// An offer is unanswered, so the next response sets the offset to resume from.
    is_offered: bool,
    /// The highest offset that the receiver has requested.
    furthest: u64,
    /// The last chunk was sent.
    is_sent: bool,
    /// The receiver has asked for the start again since then.
    is_resent: bool,
    retry_at: Now,
}

/// A group's outgoing snapshot transfers.
#[derive(Debug, Default)]
pub(crate) struct Sender {
    /// The latest snapshot on disk.
    current: Option<Arc<SnapshotFile>>,
    /// Earlier ones that may still be in use.
    old: Vec<Arc<SnapshotFile>>,
    /// The bytes so far, while a file is being written.
    taking: Option<u64>,
    /// No snapshot is written for a follower before this time.
    backoff_until: Now,
    /// Followers that wait for a snapshot to be written, with the minimum index that each needs.
    waiting: BTreeMap<MemberId, Index>,
    transfers: BTreeMap<MemberId, Transfer>,
}

impl Sender {
    /// The core needs a snapshot at or beyond `at_least` for a member.
    pub(crate) fn need(
        &mut self,
        to: MemberId,
        at_least: Index,
        now: Now,
        config: SendConfig,
    ) -> Vec<Action> {
        match self
            .current
            .clone()
            .filter(|file| file.meta.index >= at_least)
        {
            Some(file) => vec![self.offer(to, file, now, config)],
            // The Raft core asks again when the follower next responds.
            None if now < self.backoff_until => vec![Action::Done { to, index: None }],
            None => {
                self.waiting.insert(to, at_least);
                self.take()
            }
        }
    }

    /// Writes a snapshot file unless one is being written.
    pub(crate) fn take(&mut self) -> Vec<Action> {
        if self.taking.is_some() {
            return Vec::new();
        }
        self.taking = Some(0);
        vec![Action::Take]
    }

    /// Records the size of the file being written. Returns the followers that wait for it.
    pub(crate) fn writing(&mut self, bytes: u64) -> impl Iterator<Item = MemberId> + '_ {
        self.taking = self.taking.map(|_| bytes);
        self.waiting.keys().copied()
    }

    /// Whether a `SnapshotWant` shows progress: more data, or an installation that advances.
    pub(crate) fn is_progress(&self, from: MemberId, snapshot: &SnapshotFile, offset: u64) -> bool {
        self.transfers.get(&from).is_some_and(|transfer| {
            *transfer.snapshot == *snapshot
                && (offset > transfer.furthest || offset == snapshot.size - 1)
        })
    }

    /// The snapshot file was written.
    pub(crate) fn taken(
        &mut self,
        file: SnapshotFile,
        now: Now,
        config: SendConfig,
    ) -> Vec<Action> {
        self.taking = None;
        let file = Arc::new(file);
        match &self.current {
            // The same state gives the same file.
            Some(current) if **current == *file => {}
            _ => self.old.extend(self.current.replace(file)),
        }
        let waiting = std::mem::take(&mut self.waiting);
        waiting
            .into_iter()
            .flat_map(|(to, at_least)| self.need(to, at_least, now, config))
            .collect()
    }

    /// Handles a failed snapshot write by failing the transfers that wait for it. The Raft core requests them again.
    pub(crate) fn not_taken(&mut self, now: Now, config: SendConfig) -> Vec<Action> {
        self.taking = None;
        self.backoff_until = now + config.retry * WRITE_BACKOFF_FACTOR;
        std::mem::take(&mut self.waiting)
            .into_keys()
            .map(|to| Action::Done { to, index: None })
            .collect()
    }

    /// Handles a receiver's `SnapshotWant`.
    pub(crate) fn wanted(
        &mut self,
        from: MemberId,
        snapshot: &SnapshotFile,
        offset: Option<u64>,
        now: Now,
        config: SendConfig,
    ) -> Vec<Action> {
        let Some(transfer) = self
            .transfers
            .get_mut(&from)
            .filter(|transfer| *transfer.snapshot == *snapshot)
        else {
            return Vec::new();
        };
        let Some(offset) = offset.filter(|offset| *offset < snapshot.size) else {
            self.transfers.remove(&from);
            return vec![Action::Done {
                to: from,
                index: Some(snapshot.meta.index),
            }];
        };
        if transfer.is_offered && transfer.is_sent && offset == 0 {
            // The receiver has discarded the complete file, so this member's copy may be damaged.
            // With a file of one chunk, a lost chunk looks the same, so that is sent once more.
            if transfer.furthest > 0 || transfer.is_resent {
                return self.unreadable(from);
            }
            transfer.is_resent = true;
        }
        transfer.furthest = transfer.furthest.max(offset);
        if transfer.is_offered {
            (transfer.acked, transfer.sent) = (offset, offset);
        } else if offset > transfer.acked {
            transfer.acked = offset;
            transfer.sent = transfer.sent.max(offset);
        } else {
            return Vec::new();
        }
        transfer.is_offered = false;
        transfer.retry_at = now + config.retry;
        self.read_next_chunk(from, config)
    }

    /// Handles a completed chunk read.
    pub(crate) fn read(
        &mut self,
        to: MemberId,
        snapshot: &Arc<SnapshotFile>,
        offset: u64,
        data: Bytes,
        config: SendConfig,
    ) -> Vec<Action> {
        let Some(transfer) = self
            .transfers
            .get_mut(&to)
            .filter(|transfer| transfer.snapshot == *snapshot)
        else {
            return Vec::new();
        };
        transfer.reading = false;
        let mut actions = Vec::new();
        // Drop the chunk if the transfer was rewound during the read.
        if transfer.sent == offset && !data.is_empty() {
            transfer.sent += data.len() as u64;
            let completes = transfer.sent == snapshot.size && !transfer.is_sent;
            transfer.is_sent |= completes;
            actions.push(Action::Chunk {
                to,
                snapshot: snapshot.clone(),
                offset,
                data,
                completes,
            });
        }
        actions.extend(self.read_next_chunk(to, config));
        actions
    }

    /// The file could not be read: another one is needed.
    pub(crate) fn unreadable(&mut self, to: MemberId) -> Vec<Action> {
        let Some(transfer) = self.transfers.remove(&to) else {
            return Vec::new();
        };
        if let Some(current) = self
            .current
            .take_if(|current| **current == *transfer.snapshot)
        {
            self.old.push(current);
        }
        vec![Action::Done { to, index: None }]
    }

    /// Repeats offers for stalled transfers, and removes unused files. A snapshot older than `log_start` is outdated.
    pub(crate) fn tick(&mut self, now: Now, log_start: Index, config: SendConfig) -> Vec<Action> {
        let mut actions = Vec::new();
        for (to, transfer) in &mut self.transfers {
            if transfer.retry_at <= now {
                transfer.is_offered = true;
                transfer.retry_at = now + config.retry;
                actions.push(Action::Offer(*to, transfer.snapshot.clone()));
            }
        }
        if let Some(outdated) = self
            .current
            .take_if(|current| current.meta.index < log_start)
        {
            self.old.push(outdated);
        }
        actions.extend(self.remove_unused());
        actions
    }

    /// Aborts a member's transfer. The Raft core requests another when the member responds again.
    pub(crate) fn abort(&mut self, to: MemberId) -> Option<Action> {
        let was_waiting = self.waiting.remove(&to).is_some();
        (self.transfers.remove(&to).is_some() || was_waiting)
            .then_some(Action::Done { to, index: None })
    }

    /// Removes all files that no transfer uses.
    pub(crate) fn release_files(&mut self) -> Vec<Action> {
        self.old.extend(self.current.take());
        self.remove_unused()
    }

    /// Drops all transfers, because this member is no longer the leader.
    pub(crate) fn stop(&mut self) {
        self.transfers.clear();
        self.waiting.clear();
    }

    /// When [`Sender::tick`] is due.
    pub(crate) fn deadline(&self) -> Option<Now> {
        self.transfers
            .values()
            .map(|transfer| transfer.retry_at)
            .min()
    }

    /// The file being written and the transfers with data left to send. An installation is the receiver's to report.
    pub(crate) fn progress(&self) -> impl Iterator<Item = WorkProgress> + '_ {
        let sending = self.transfers.values().filter(|it| !it.is_sent);
        let sending = sending.map(|it| (Work::Sending, it.acked, Some(it.snapshot.size)));
        sending.chain(self.taking.map(|bytes| (Work::Writing, bytes, None)))
    }

    /// Whether anything is being sent.
    pub(crate) fn is_busy(&self) -> bool {
        !self.transfers.is_empty() || !self.waiting.is_empty()
    }

    fn offer(
        &mut self,
        to: MemberId,
        snapshot: Arc<SnapshotFile>,
        now: Now,
        config: SendConfig,
    ) -> Action {
        let retry_at = now + config.retry;
        let transfer = Transfer {
            snapshot: snapshot.clone(),
            acked: 0,
            sent: 0,
            reading: false,
            is_offered: true,
            furthest: 0,
            is_sent: false,
            is_resent: false,
            retry_at,
        };
        self.transfers.insert(to, transfer);
        Action::Start(to, snapshot)
    }

    fn read_next_chunk(&mut self, to: MemberId, config: SendConfig) -> Vec<Action> {
        let Some(transfer) = self.transfers.get_mut(&to) else {
            return Vec::new();
        };
        let window = (config.chunk * config.window) as u64;
        let may_send =
            transfer.sent < transfer.snapshot.size && transfer.sent - transfer.acked < window;
        if transfer.reading || !may_send {
            return Vec::new();
        }
        transfer.reading = true;
        vec![Action::Read {
            to,
            snapshot: transfer.snapshot.clone(),
            offset: transfer.sent,
            len: config.chunk,
        }]
    }

    fn remove_unused(&mut self) -> Vec<Action> {
        // A transfer or a task that still reads it holds it too.
        let (unused, used) = std::mem::take(&mut self.old)
            .into_iter()
            .partition(|file| Arc::strong_count(file) == 1);
        self.old = used;
        Vec::into_iter(unused).map(Action::Remove).collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft::SnapshotMeta;

    use super::*;

    const SEND_CONFIG: SendConfig = SendConfig {
        chunk: 10,
        window: 2,
        retry: Duration::from_secs(1),
    };
    const TO: MemberId = MemberId(2);

    fn secs(secs: u64) -> Now {
        Duration::from_secs(secs)
    }

    fn file(index: Index) -> SnapshotFile {
        SnapshotFile {
            meta: SnapshotMeta {
                index,
                ..SnapshotMeta::default()
            },
            size: 35,
            crc: 7,
        }
    }

    fn read(offset: u64) -> Action {
        Action::Read {
            to: TO,
            snapshot: Arc::new(file(9)),
            offset,
            len: 10,
        }
    }

    fn done(index: Option<Index>) -> Action {
        Action::Done { to: TO, index }
    }

    fn offered() -> (Sender, Arc<SnapshotFile>) {
        let mut sender = Sender::default();
        assert_eq!(sender.need(TO, 5, secs(0), SEND_CONFIG), [Action::Take]);
        assert_eq!(sender.need(TO, 6, secs(0), SEND_CONFIG), []);
        let actions = sender.taken(file(9), secs(0), SEND_CONFIG);
        let [Action::Start(TO, snapshot)] = &actions[..] else {
            panic!("{actions:?}")
        };
        (sender, snapshot.clone())
    }

    fn data(len: usize) -> Bytes {
        vec![0; len].into()
    }

    #[test]
    fn response_resets_the_retry_deadline() {
        let (mut sender, snapshot) = offered();
        let wanted = sender.wanted(TO, &snapshot, Some(0), secs(3), SEND_CONFIG);
        assert_eq!((wanted, sender.deadline()), (vec![read(0)], Some(secs(4))));
    }

    #[test]
    fn chunks_respect_the_window_and_completion_is_reported() {
        let (mut sender, snapshot) = offered();
        assert_eq!(
            sender.wanted(TO, &snapshot, Some(0), secs(0), SEND_CONFIG),
            [read(0)]
        );
        let actions = sender.read(TO, &snapshot, 0, data(10), SEND_CONFIG);
        assert!(
            matches!(&actions[..], [Action::Chunk { offset: 0, .. }, next] if *next == read(10))
        );
        let actions = sender.read(TO, &snapshot, 10, data(10), SEND_CONFIG);
        assert!(
            matches!(&actions[..], [Action::Chunk { offset: 10, .. }]),
            "the window is full: {actions:?}"
        );
        assert_eq!(
            sender.wanted(TO, &snapshot, Some(10), secs(0), SEND_CONFIG),
            [read(20)]
        );
        assert_eq!(
            sender.wanted(TO, &snapshot, Some(10), secs(0), SEND_CONFIG),
            [],
            "a duplicate"
        );
        assert_eq!(
            sender.wanted(TO, &snapshot, Some(35), secs(0), SEND_CONFIG),
            [done(Some(9))]
        );
        assert!(!sender.is_busy());
    }

    #[test]
    fn offer_is_repeated_after_loss_and_resumes_at_receiver_offset() {
        let (mut sender, snapshot) = offered();
        sender.wanted(TO, &snapshot, Some(0), secs(0), SEND_CONFIG);
        sender.read(TO, &snapshot, 0, data(10), SEND_CONFIG);
        assert_eq!(
            sender.tick(secs(1), 0, SEND_CONFIG),
            [Action::Offer(TO, snapshot.clone())]
        );
        // The receiver lost data, so the chunk being read is useless.
        assert_eq!(
            sender.wanted(TO, &snapshot, Some(3), secs(1), SEND_CONFIG),
            []
        );
        assert_eq!(
            sender.read(TO, &snapshot, 10, data(10), SEND_CONFIG),
            [read(3)]
        );
    }

    #[test]
    fn a_silent_receiver_gets_offers_until_the_transfer_is_aborted() {
        let (mut sender, snapshot) = offered();
        for second in 1..100 {
            let offer = Action::Offer(TO, snapshot.clone());
            assert_eq!(sender.tick(secs(second), 0, SEND_CONFIG), [offer]);
        }
        assert_eq!(
            (sender.abort(TO), sender.abort(TO)),
            (Some(done(None)), None)
        );
        assert_eq!(sender.deadline(), None);
    }

    #[test]
    fn a_file_that_the_receiver_discards_is_written_again() {
        let (mut sender, snapshot) = offered();
        sender.wanted(TO, &snapshot, Some(30), secs(0), SEND_CONFIG);
        sender.read(TO, &snapshot, 30, data(5), SEND_CONFIG);
        sender.tick(secs(1), 0, SEND_CONFIG);
        let progress = [0, 30, 34].map(|offset| sender.is_progress(TO, &snapshot, offset));
        assert_eq!(progress, [false, false, true]);
        let wanted = sender.wanted(TO, &snapshot, Some(0), secs(1), SEND_CONFIG);
        assert_eq!(wanted, [done(None)]);
        assert_eq!(sender.need(TO, 5, secs(1), SEND_CONFIG), [Action::Take]);
    }

    #[test]
    fn a_file_of_one_chunk_is_written_again_after_two_attempts() {
        let (mut sender, snapshot) = offered();
        for second in 0..2 {
            let wanted = sender.wanted(TO, &snapshot, Some(0), secs(second), SEND_CONFIG);
            assert_eq!(wanted, [read(0)]);
            sender.read(TO, &snapshot, 0, data(35), SEND_CONFIG);
            sender.tick(secs(second + 1), 0, SEND_CONFIG);
        }
        let wanted = sender.wanted(TO, &snapshot, Some(0), secs(2), SEND_CONFIG);
        assert_eq!(wanted, [done(None)]);
        assert_eq!(sender.need(TO, 5, secs(2), SEND_CONFIG), [Action::Take]);
    }

    #[test]
    fn snapshot_file_is_reused_until_outdated_then_removed() {
        let (mut sender, snapshot) = offered();
        drop(snapshot);
        let other = MemberId(3);
        assert!(matches!(
            &sender.need(other, 9, secs(0), SEND_CONFIG)[..],
            [Action::Start(..)]
        ));
        assert_eq!(sender.need(other, 10, secs(0), SEND_CONFIG), [Action::Take]);
        assert!(
            matches!(&sender.taken(file(12), secs(0), SEND_CONFIG)[..], [Action::Start(to, _)] if *to == other)
        );
        assert_eq!(
            sender.tick(secs(0), 5, SEND_CONFIG),
            [],
            "still being sent to the first"
        );
        sender.wanted(TO, &file(9), None, secs(0), SEND_CONFIG);
        assert_eq!(
            sender.tick(secs(0), 5, SEND_CONFIG),
            [Action::Remove(Arc::new(file(9)))]
        );
        sender.stop();
        assert_eq!(sender.tick(secs(0), 12, SEND_CONFIG), []);
        assert_eq!(
            sender.tick(secs(0), 13, SEND_CONFIG),
            [Action::Remove(Arc::new(file(12)))]
        );
    }

    #[test]
    fn snapshot_is_retaken_after_write_or_read_failure() {
        let mut sender = Sender::default();
        sender.need(TO, 5, secs(0), SEND_CONFIG);
        assert_eq!(sender.not_taken(secs(0), SEND_CONFIG), [done(None)]);
        assert_eq!(
            sender.need(TO, 5, secs(4), SEND_CONFIG),
            [done(None)],
            "backing off"
        );
        assert_eq!(sender.need(TO, 5, secs(5), SEND_CONFIG), [Action::Take]);
        assert!(!sender.not_taken(secs(5), SEND_CONFIG).is_empty());
        let (mut sender, snapshot) = offered();
        drop(snapshot);
        assert_eq!(sender.unreadable(TO), [done(None)]);
        assert_eq!(
            sender.tick(secs(0), 0, SEND_CONFIG),
            [Action::Remove(Arc::new(file(9)))]
        );
        assert_eq!(sender.need(TO, 5, secs(0), SEND_CONFIG), [Action::Take]);
    }
}

//! Makes Raft snapshots slow, and counts their transfers against the bounds on recovery.

use quorate_multi_raft_core::{Config, GroupId, PeerBody, PeerMessage, TaskKind};
use quorate_raft::MemberId;

use super::event::MemberEvent;
use crate::harness::world::{Kind, World};
use crate::queue::{Time, micros, ms};

/// How often a long task reports its progress, as in the production runtime.
const PROGRESS_INTERVAL: Time = ms(100);
/// A recovery may begin three transfers. One more covers the chunks that are sent again after an
/// acknowledgement that the faults have lost.
const MAX_SNAPSHOT_COPIES: u64 = 4;

impl<K: Kind> World<K> {
    /// The bytes of snapshots that a node may be sent while it recovers: a few times the largest
    /// file of each group. It is a term of [`Kind::max_recovery_bytes`].
    pub fn max_snapshot_bytes(&self) -> u64 {
        let files = self
            .group
            .iter()
            .flat_map(|it| it.snapshots.largest.values());
        MAX_SNAPSHOT_COPIES * files.sum::<u64>()
    }

    /// Describes a follower that the leader's log does not reach. A member that receives snapshots for
    /// ever does apply new entries, so [`Kind::lagging`] should ask for this too.
    pub fn follower_behind_log(&self) -> Option<String> {
        let leader = self.raft(self.group_leader()?)?;
        let start = leader.offloaded_start();
        let mut followers = leader
            .progress()
            .into_iter()
            .filter(|it| it.id != leader.id());
        let follower = followers.find(|it| it.needs_snapshot || it.matched < start)?;
        Some(format!("{} needs a snapshot", follower.id))
    }

    /// Heartbeats wait behind the chunks in flight, because all messages to a peer share a connection.
    /// Production's window of 1 MiB needs a link that carries it well within an election timeout.
    /// This gives a simulated link the same property.
    pub(super) fn fit_chunks_to_transfer_rate(&self, config: &mut Config) {
        let counts_snapshots = self
            .group
            .as_ref()
            .is_some_and(|it| it.config.counts_snapshots);
        if let Some(rate) = self.network.transfer_rate.filter(|_| counts_snapshots) {
            let window_bytes =
                (rate * micros(config.election_timeout / 4) / ms(1000)).max(1) as usize;
            config.chunk_bytes = config.chunk_bytes.min(window_bytes);
            config.chunk_window = config.chunk_window.min(window_bytes / config.chunk_bytes);
        }
    }

    /// Counts the start of a snapshot transfer. Returns the message's bytes of bulk transfer.
    pub(super) fn count_snapshot(
        &mut self,
        target: usize,
        to: MemberId,
        message: &PeerMessage,
    ) -> u64 {
        // The transport refuses a connection for an identity that the node has lost.
        if !self.group().config.counts_snapshots
            || self.nodes[target].disk.raft.identity != Some(to)
        {
            return 0;
        }
        match &message.body {
            PeerBody::SnapshotOffer { snapshot, .. } => {
                let file = (to, message.group, snapshot.meta.index, snapshot.crc);
                if self.group().snapshots.offered.insert(file) {
                    self.count_transfer(target, "the Raft snapshot of group", message.group);
                }
                0
            }
            PeerBody::SnapshotChunk { data, .. } => data.len() as u64,
            _ => 0,
        }
    }

    /// Records the size of a snapshot whose state was just read. Returns how long writing it takes,
    /// if that is slow.
    pub(super) fn begin_snapshot_write(
        &mut self,
        at: usize,
        group: GroupId,
        size: u64,
    ) -> Option<Time> {
        let largest = self.group().snapshots.largest.entry(group).or_default();
        *largest = size.max(*largest);
        let max = self.group().config.max_snapshot_write;
        if max == 0 {
            return None;
        }
        self.counters.add("slowly written snapshots");
        let duration = self.rng.u64(max / 2..=max);
        self.schedule_progress(at, group, TaskKind::TakeSnapshot, size, duration);
        Some(duration)
    }

    /// Schedules the progress reports of a task that handles `size` bytes in `duration`.
    pub(super) fn schedule_progress(
        &mut self,
        at: usize,
        group: GroupId,
        task: TaskKind,
        size: u64,
        duration: Time,
    ) {
        for delay in (PROGRESS_INTERVAL..duration).step_by(PROGRESS_INTERVAL as usize) {
            let event = MemberEvent::Progress(group, task, size * delay / duration);
            self.member_event_after(delay, at, event);
        }
    }
}

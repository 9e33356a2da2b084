//! The faults that flip a bit of a Raft snapshot. An installed snapshot is compared with a replay
//! of the log, and the bounds on recovery notice a damaged file that is sent again and again.

use std::path::PathBuf;

use quorate_multi_raft_core::{GroupId, PeerBody, PeerMessage, Task, TaskResult};

use super::config::SnapshotDamage;
use crate::harness::world::{Kind, Phase, World};

impl<K: Kind> World<K> {
    fn draws_damage(&mut self, damage: SnapshotDamage, one_in: u8) -> bool {
        self.group().config.snapshot_damage == Some(damage)
            && self.phase == Phase::Faults
            && self.rng.u8(..one_in) == 0
    }

    /// Fault: returns a damaged copy of a message, for some snapshot chunks.
    pub(super) fn damage_chunk(&mut self, message: &PeerMessage) -> Option<PeerMessage> {
        let PeerBody::SnapshotChunk {
            snapshot,
            offset,
            data,
            ..
        } = &message.body
        else {
            return None;
        };
        if !self.draws_damage(SnapshotDamage::InTransit, 6) {
            return None;
        }
        let mut bytes = data.to_vec();
        bytes[self.rng.usize(..data.len())] ^= 1 << self.rng.u8(..8);
        let chunk = (snapshot.crc, *offset, bytes.clone());
        self.group().snapshots.damaged_chunks.insert(chunk);
        self.counters.add("snapshot chunks damaged in transit");
        let mut damaged = message.clone();
        if let PeerBody::SnapshotChunk { data, .. } = &mut damaged.body {
            *data = bytes.into();
        }
        Some(damaged)
    }

    /// Checks that a member writes no chunk that was damaged in transit.
    pub(super) fn check_chunk(&mut self, at: usize, task: &Task) {
        if let Task::WritePart {
            snapshot,
            offset,
            data,
        } = task
        {
            let chunk = (snapshot.crc, *offset, data.to_vec());
            assert!(
                !self.group().snapshots.damaged_chunks.contains(&chunk),
                "snapshot: n-{at} writes the damaged chunk at {offset}"
            );
        }
    }

    /// Fault: damages some of the snapshot files that a member has just written. Counts the files
    /// that a receiver refuses.
    pub(super) fn damage_snapshot_file(&mut self, at: usize, group: GroupId, result: &TaskResult) {
        match result {
            TaskResult::SnapshotTaken(file) if self.draws_damage(SnapshotDamage::OnDisk, 2) => {
                let path = PathBuf::from(format!(
                    "snapshots/{group:016x}/{:016x}-{:08x}.snapshot",
                    file.meta.index, file.crc
                ));
                let (offset, bit) = (self.rng.u64(..file.size), self.rng.u8(..8));
                let has_flipped = self.nodes[at].disk.raft.fs.flip(&path, offset, bit);
                assert!(has_flipped, "n-{at} has no file {}", path.display());
            }
            TaskResult::BadSnapshot { .. } => {
                let damage = self.group().config.snapshot_damage;
                self.counters.add_if(
                    "damaged snapshot files refused",
                    damage == Some(SnapshotDamage::OnDisk),
                );
            }
            _ => {}
        }
    }
}

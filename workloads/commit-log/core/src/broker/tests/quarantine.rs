//! Tests that the files of a corrupt replica outlive its replacement by a leader that may be corrupt too.

use std::path::PathBuf;

use super::incomplete_disk::copy;
use super::*;
use crate::cluster::{PartitionData, ReplicaAction, ReplicaFetchResponse};
use crate::log_dirs::log_dir;
use crate::replica_manager::PRODUCER_RESERVE;

const RECORDS: Offset = 20;
const DAY: Millis = 24 * 3_600_000;

impl Harness {
    /// A leader with these replicas. Each record has its own batch, and a segment holds seven.
    fn with_records(replicas: &[i32]) -> Self {
        let mut lab = Self::with_peers(&[replicas]);
        for number in 0..RECORDS {
            let request = produce(&format!("{number:500}"), ProducerStamp::NONE);
            lab.succeed(&edited(request, |it| it.acks = 1));
        }
        lab
    }

    /// A replica that was emptied for a flipped bit at offset 16, and the batches that it had.
    fn with_emptied_replica() -> (Self, Vec<Bytes>) {
        let mut lab = Self::with_records(&[7, 8, 9]);
        let batches = Vec::from_iter((0..RECORDS).map(|offset| lab.read_batch(offset).unwrap()));
        lab.corrupt(16);
        (0..3).for_each(|_| lab.advance(100));
        assert_eq!(lab.broker.replicas.log(lab.first()).unwrap().bytes(), 0);
        assert_eq!(lab.quarantined_segments(), 3);
        (lab, batches)
    }

    fn first(&self) -> PartitionId {
        let topic = self.broker.cluster_metadata().topics["t"].id;
        PartitionId { topic, index: 0 }
    }

    fn read_batch(&mut self, offset: Offset) -> Result<Bytes, ErrorCode> {
        let (_, partition) = self.broker.replicas.partition("t", 0)?;
        let read = partition.log()?.reader().read(offset, offset + 1, 1, true);
        partition.check_storage(read)
    }

    /// Flips a bit in a record, and lets a read find it.
    fn corrupt(&mut self, offset: Offset) {
        let size = self.read_batch(offset).unwrap().len() as u64;
        let segment = self.segments().remove(offset as usize / 7);
        assert!(self.disk.flip(&segment, offset as u64 % 7 * size + 100, 1));
        assert!(self.read_batch(offset).is_err());
    }

    fn quarantined(&self) -> Option<PathBuf> {
        let dir = Path::new("quarantine");
        Some(dir.join(self.disk.list(dir).unwrap().pop()?))
    }

    fn quarantined_segments(&self) -> usize {
        let names = self.quarantined().map(|dir| self.disk.list(&dir).unwrap());
        let names = names.into_iter().flatten();
        names.filter(|name| name.ends_with(".log")).count()
    }

    fn replicate(&mut self, batches: &[Bytes]) {
        let state = self.broker.cluster_metadata().topics["t"].partitions[0].clone();
        let partitions = vec![PartitionData {
            topic: self.first().topic,
            epoch: state.epoch,
            action: ReplicaAction::Append(batches.concat().into()),
            ..Default::default()
        }];
        let response = ReplicaFetchResponse {
            request: 0,
            partitions,
        };
        self.broker
            .replicas
            .handle_replica_fetch_response(state.leader, response, self.now);
        self.flush();
    }

    fn rejoin_after_epochs(&mut self, epochs: i32) {
        self.publish(|metadata| {
            let state = &mut metadata.topics.get_mut("t").unwrap().partitions[0];
            state.epoch += epochs;
            state.isr.insert(7);
        });
        self.advance_isolated(100);
    }
}

#[test]
fn records_that_a_corrupt_leader_loses_can_be_salvaged_from_an_emptied_replica() {
    let (mut lab, batches) = Harness::with_emptied_replica();
    lab.disk.crash(&mut fastrand::Rng::with_seed(1));
    lab = lab.restart();
    // The leader finds its own damage at offset 4, and is truncated there in a new epoch.
    lab.replicate(&batches[..4]);
    lab.advance_isolated(30 * DAY);
    lab.rejoin_after_epochs(2);
    lab.advance_isolated(6 * DAY);
    assert_eq!(lab.quarantined_segments(), 3);

    // The manual's procedure: the best copy replaces the files of the last replica.
    let mut last = Harness::with_records(&[7]);
    last.corrupt(4);
    last.broker.close().unwrap();
    let (kept, dir) = (lab.quarantined().unwrap(), log_dir(last.first()));
    last.disk.remove_dir_all(&dir).unwrap();
    copy(&lab.disk, &last.disk, &kept);
    last.disk.rename(&kept, &dir).unwrap();
    let mut last = last.restart();
    assert!(last.read_batch(16).is_err());
    assert_eq!(last.salvage(), 16);
    assert_eq!(last.read_batch(15).unwrap(), batches[15]);

    lab.advance_isolated(DAY);
    assert_eq!(lab.quarantined(), None);
}

#[test]
fn the_files_are_deleted_once_the_replica_has_copied_its_leader_also_after_a_restart() {
    let (lab, batches) = Harness::with_emptied_replica();
    let mut lab = lab.restart();
    lab.replicate(&batches);
    lab.advance(100);
    assert_eq!(lab.quarantined_segments(), 3);
    lab.rejoin_after_epochs(0);
    assert_eq!(lab.quarantined(), None);
    lab.advance_isolated(crate::RETENTION_CHECK_INTERVAL);
    assert_eq!(lab.disk.size(Path::new("discarded")).unwrap(), 0);
}

#[test]
fn a_volume_without_room_for_both_loses_only_the_segments_that_are_copied() {
    let (mut lab, batches) = Harness::with_emptied_replica();
    lab.disk.set_available(PRODUCER_RESERVE);
    let left = [0..6, 6..10, 10..20].map(|offsets| {
        lab.replicate(&batches[offsets]);
        lab.advance(100);
        lab.quarantined_segments()
    });
    assert_eq!(left, [3, 2, 1]);
}

#[test]
fn the_files_are_deleted_with_their_topic() {
    let (mut lab, _) = Harness::with_emptied_replica();
    lab.publish(|metadata| metadata.topics.clear());
    lab.advance_isolated(100);
    assert_eq!(lab.quarantined(), None);
}

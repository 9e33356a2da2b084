//! A broker that returns with its own disk, but without all that it has acknowledged.

use std::path::PathBuf;

use super::*;
use crate::cluster::{BrokerSession, Command, Delete, Elect};
use crate::log_dirs::topic_dir;
use crate::replica_manager::MANIFEST_FILE;

impl Harness {
    fn topic_dir(&self) -> PathBuf {
        topic_dir(self.broker.cluster_metadata().topics["t"].id)
    }

    fn leader_and_isr(&self) -> (i32, Vec<i32>) {
        let state = &self.broker.cluster_metadata().topics["t"].partitions[0];
        (state.leader, state.isr.iter().copied().collect())
    }
}

pub(super) fn copy(from: &MemFs, to: &MemFs, dir: &Path) {
    to.create_dir_all(dir).unwrap();
    for name in from.list(dir).unwrap() {
        let path = dir.join(name);
        let Ok(file) = from.open(&path) else {
            copy(from, to, &path);
            continue;
        };
        let content = file.read_vec(0, file.len().unwrap() as usize).unwrap();
        to.create(&path).unwrap().write_at(0, &content).unwrap();
    }
}

#[test]
fn a_restored_snapshot_of_the_disk_does_not_lead() {
    let mut lab = Harness::with_peers(&[&[7, 8, 9]]);
    lab.broker.close().unwrap();
    let snapshot = MemFs::default();
    copy(&lab.disk, &snapshot, Path::new(""));

    let lab = lab.restart();
    assert_eq!(lab.leader_and_isr(), (7, vec![7, 8, 9]), "it is current");
    let lab = Harness::with(&snapshot, &lab.disk, Harness::settings(), lab.now);
    assert_eq!(lab.leader_and_isr(), (8, vec![8, 9]));
}

#[test]
fn a_disk_of_an_earlier_release_stays_in_sync() {
    let lab = Harness::with_peers(&[&[7, 8, 9]]);
    lab.disk.remove(Path::new("session")).unwrap();
    assert_eq!(lab.restart().leader_and_isr(), (7, vec![7, 8, 9]));
}

#[test]
fn a_broker_without_a_topics_directory_waits_for_silent_replicas() {
    let mut lab = Harness::with_peers(&[&[7, 8, 9]]);
    lab.broker.close().unwrap();
    // The closed broker cannot shrink the ISR, so both remain eligible.
    lab.fence(8);
    lab.fence(9);
    lab.disk.remove_dir_all(&lab.topic_dir()).unwrap();
    assert_eq!(lab.restart().leader_and_isr(), (-1, vec![]));
}

#[test]
fn a_lost_manifest_deletes_no_record() {
    let (mut lab, client) = Harness::with_topic();
    lab.request(client, 9, &produce("a", ProducerStamp::NONE));
    let manifest = lab.topic_dir().join(MANIFEST_FILE);
    lab.disk.remove(&manifest).unwrap();
    let mut lab = lab.restart();
    let client = lab.broker.connect();
    assert_eq!(values(&lab.fetch(client, 0).records.unwrap()), ["a"]);
    assert_eq!(lab.broker.offline_replicas().count(), 0);
}

#[test]
fn an_interrupted_deletion_ends_once_the_metadata_confirms_it() {
    let (mut lab, client) = Harness::with_topic();
    lab.request(client, 9, &produce("a", ProducerStamp::NONE));
    let (dir, id) = (
        lab.topic_dir(),
        lab.broker.cluster_metadata().topics["t"].id,
    );
    lab.broker.close().unwrap();
    lab.apply(Command::DeleteTopic(Delete { id }));
    lab.disk.remove(&dir.join(MANIFEST_FILE)).unwrap();
    assert!(!lab.disk.list(&dir).unwrap().is_empty());
    assert!(lab.restart().disk.list(&dir).unwrap().is_empty());
}

#[test]
fn a_corrupt_log_is_emptied_only_once_another_replica_returns_or_an_administrator_decides() {
    for leader in [8, 7] {
        let mut lab = Harness::with_peers(&[&[7, 8]]);
        let client = lab.broker.connect();
        let request = edited(produce("a", ProducerStamp::NONE), |it| it.acks = 1);
        lab.request(client, 9, &request);
        lab.broker.close().unwrap();
        lab.fence(8);
        let segment = lab.segments().remove(0);
        let size = lab.disk.size(&segment).unwrap();
        lab.disk.remove(&segment.with_file_name("bounds")).unwrap();

        let mut lab = lab.restart();
        (0..5).for_each(|_| lab.advance(100));
        assert_eq!(lab.leader_and_isr(), (-1, vec![]));
        assert_eq!(lab.broker.offline_replicas().count(), 1);
        assert!(size > 0 && lab.disk.size(&segment).unwrap() == size);

        let topic = lab.broker.cluster_metadata().topics["t"].id;
        lab.apply(match leader {
            7 => Command::ElectUnclean(Elect { topic, index: 0 }),
            broker => Command::Unfence(BrokerSession { broker, session: 1 }),
        });
        lab.advance(100);
        assert_eq!(lab.leader_and_isr().0, leader);
        assert_eq!(lab.broker.offline_replicas().count(), 0);
        assert_eq!(lab.disk.size(&segment).unwrap(), 0);
    }
}

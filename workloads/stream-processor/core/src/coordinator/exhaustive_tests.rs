//! Checks recovery from a checkpoint for every group of up to five members, each in every state.

use std::io;

use quorate_store::{MapStore, Read};

use super::*;
use crate::checkpoint::files::{self, Reader};
use crate::checkpoint::records;
use crate::group_set::GroupSet;
use crate::message::Progress;
use crate::metadata::{Assignment, Change, Checkpoint, Owner, Segment};
use crate::state::{keys, load};
use crate::{CheckpointStore, MemoryCheckpoints};

const CLUSTER: u64 = 9;
const EPOCH: u64 = 5;

/// Every sequence of `size` states.
fn groups<T: Copy>(states: &[T], size: u32) -> impl Iterator<Item = Vec<T>> {
    let state = |number: usize, at| states[number / states.len().pow(at) % states.len()];
    (0..states.len().pow(size)).map(move |number| (0..size).map(|at| state(number, at)).collect())
}

fn name(ordinal: usize) -> String {
    format!("m-{ordinal}")
}

/// A checkpoint of one base, whose files are on all members. Member 0 owned all key groups.
fn metadata(members: usize) -> Metadata {
    let owner = Owner {
        id: 1,
        name: name(0),
        incarnation: 1,
        groups: GroupSet::ALL,
    };
    Metadata {
        version: 3,
        cluster_id: CLUSTER,
        is_configured: true,
        attempt: 1,
        assignment: Assignment {
            owners: vec![owner],
            level: crate::MIN_FEATURE_LEVEL,
        },
        checkpoint: Checkpoint {
            epoch: EPOCH,
            attempt: 1,
            ..Checkpoint::default()
        },
        segments: vec![Segment {
            is_base: true,
            groups: GroupSet::ALL,
            files: 1,
            holders: (0..members).map(name).collect(),
            ..Segment::new(CLUSTER, 1, EPOCH, "w")
        }],
        ..Metadata::default()
    }
}

/// The local state of a member that has restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Member {
    Silent,
    /// It has none, and may be able to load it.
    Empty,
    /// It has none, and has failed to load it.
    Unreadable,
    /// It has that of an earlier checkpoint.
    Stale,
    Current,
}

fn report(ordinal: usize, member: Member) -> Option<Report> {
    let mut report = Report {
        name: name(ordinal),
        incarnation: 2,
        sequence: 1,
        cluster_id: CLUSTER,
        ..Report::default()
    };
    let progress = |epoch, current| Progress {
        epoch,
        current,
        ..Progress::default()
    };
    report.progress = match member {
        Member::Silent => return None,
        Member::Empty | Member::Unreadable => progress(EPOCH, GroupSet::EMPTY),
        Member::Stale => progress(EPOCH - 1, GroupSet::ALL),
        Member::Current => progress(EPOCH, GroupSet::ALL),
    };
    if member == Member::Unreadable {
        report.unreadable = GroupSet::ALL;
    }
    Some(report)
}

#[test]
fn a_new_attempt_starts_from_the_last_checkpoint_and_releases_none_of_its_holders() {
    use Member::*;
    let states = [Silent, Empty, Unreadable, Stale, Current];
    let now = Duration::from_secs(3600);
    for group in (1..=5).flat_map(|size| groups(&states, size)) {
        let before = metadata(group.len());
        let mut coordinator = Coordinator::new(Config::new(name(0), "job".into(), 1));
        coordinator.metadata = Arc::new(before.clone());
        coordinator.job.sql = "a script".into();
        coordinator.job.replicas = group.len() as u32;
        for report in (0..).zip(&group).filter_map(|(at, it)| report(at, *it)) {
            coordinator.members.on_report(report, now);
        }
        let change = coordinator.decide(now, &mut Vec::new());
        // A scale-in waits for silent holders too.
        coordinator.job.replicas = 1;
        let needed = coordinator.replication(now).needed;
        assert_eq!(needed as usize, group.len(), "{group:?}");

        let Some(Change::Restart(assignment)) = &change else {
            assert!(change.is_none(), "{change:?} for {group:?}");
            assert!(group.iter().all(|it| *it == Silent), "{group:?} waits");
            continue;
        };
        for owner in &assignment.owners {
            let at = (0..).find(|at| name(*at) == owner.name).unwrap();
            let is_right = match group[0] {
                Empty | Stale | Current => at == 0,
                Silent | Unreadable if group.contains(&Current) => group[at] == Current,
                Silent | Unreadable => group[at] != Silent,
            };
            assert!(is_right, "member {at} of {group:?} restores");
        }
        let version = before.version;
        let mut after = before.clone();
        after
            .apply(&Command { version, change }.encode_to_vec())
            .unwrap();
        assert_eq!(
            (after.attempt, after.checkpoint, after.segments),
            (2, before.checkpoint, before.segments)
        );
    }
}

/// How a holder answers a request for a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    Silent,
    Missing,
    Truncated,
    Intact,
}

struct Holders<'a> {
    group: &'a [Holder],
    files: &'a MemoryCheckpoints,
}

impl CheckpointStore for Holders<'_> {
    fn get(&self, holder: &str, file: &str) -> io::Result<Bytes> {
        let at = (0..).find(|at| name(*at) == holder).unwrap();
        let content = self.files.get(holder, file)?;
        match self.group[at] {
            Holder::Silent => Err(io::ErrorKind::TimedOut.into()),
            Holder::Missing => Err(io::ErrorKind::NotFound.into()),
            Holder::Truncated => Ok(content.slice(..content.len() - 1)),
            Holder::Intact => Ok(content),
        }
    }

    fn put(&self, _: &str, _: &str, _: Bytes) -> io::Result<()> {
        unreachable!("a load only reads")
    }

    fn list(&self) -> io::Result<Vec<String>> {
        unreachable!("a load takes the files from the metadata")
    }

    fn delete(&self, _: &str) -> io::Result<()> {
        unreachable!("a load only reads")
    }
}

#[test]
fn a_key_group_is_restored_only_from_an_intact_copy_and_lost_only_if_every_holder_has_answered() {
    use Holder::*;
    let (key, first) = (keys::prefix(0, 1), GroupSet::of(0));
    let record = |value: &[u8]| {
        let mut encoded = Vec::new();
        records::encode(&key, Some(value), &mut encoded);
        encoded
    };
    let stored = MemoryCheckpoints::default();
    let mut base = metadata(1).segments.remove(0);
    base.files = 0;
    assert!(files::append(&stored, &mut base, &record(b"current")).is_ok());

    for group in (1..=5).flat_map(|size| groups(&[Silent, Missing, Truncated, Intact], size)) {
        let metadata = metadata(group.len());
        for local in [None, Some((EPOCH - 1, "stale")), Some((EPOCH, "current"))] {
            let store = MapStore::default();
            if let Some((epoch, value)) = local {
                load::apply(&store, first, record(value.as_bytes()).into(), 1).unwrap();
                load::mark(&store, CLUSTER, first, epoch).unwrap();
            }
            let holders = Holders {
                group: &group,
                files: &stored,
            };
            let mut reader = Reader::new(&holders, Vec::new());
            let failures = load::load(&store, &mut reader, &metadata, first, 8).unwrap();

            let has_copy = group.contains(&Intact) || matches!(local, Some((EPOCH, _)));
            let marker = keys::read_marker(&store, CLUSTER, 0).unwrap();
            assert_eq!(marker == Some(EPOCH), has_copy, "{group:?} {local:?}");
            let is_lost = failures.first().map(|it| it.error.is_lost);
            if has_copy {
                assert_eq!(is_lost, None, "{group:?} {local:?}");
                assert_eq!(store.get(&key).unwrap().unwrap(), "current");
            } else {
                let all_answered = !group.contains(&Silent);
                assert_eq!(is_lost, Some(all_answered), "{group:?} {local:?}");
            }
        }
    }
}

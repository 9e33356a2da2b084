//! Tests of a broker's part in backups: the pause, the reuse of chunks, and the restore.

use super::*;
use crate::backup::{BackupIndex, Chunk, LogBackup, is_unused, restore};
use crate::cluster::LogEnd;
use crate::internal_apis::*;

impl Harness {
    /// Returns whether all coordinators have drained.
    fn pause(&mut self, begins: bool, time: Millis) -> bool {
        let request = PauseRequest {
            pause: 1,
            begins,
            markers_ms: time,
            compaction_ms: time,
        };
        self.broker.pause(&request, self.now).drained.len() == 8
    }

    /// A backup of the first partition, in one chunk.
    fn backup_index(&self) -> BackupIndex {
        let metadata = (**self.broker.cluster_metadata()).clone();
        let copy = LogBackup {
            start: 0,
            chunks: vec![Chunk {
                log_end: self.describe_log(vec![]).committed,
                ..Default::default()
            }],
        };
        BackupIndex {
            logs: [(metadata.topics["t"].id, [(0, copy)].into())].into(),
            metadata,
        }
    }

    fn settle(&mut self) {
        for _ in 0..4 {
            self.flush();
            self.advance(100);
        }
    }

    fn describe_log(&self, ends: Vec<LogEnd>) -> LogDescription {
        let logs = vec![LogQuery {
            topic: self.broker.cluster_metadata().topics["t"].id,
            index: 0,
            leader_epoch: -1,
            ends,
        }];
        self.broker
            .replicas
            .describe_logs(DescribeLogsRequest { pause: 1, logs })
            .remove(0)
    }
}

#[test]
fn a_pause_drains_earlier_decisions_and_holds_later_ones_until_it_ends_or_expires() {
    for expires in [false, true] {
        let (mut lab, _) = Harness::with_topic();
        let [early, late] = ["early", "late"].map(|name| {
            let mut producer = lab.init(name);
            lab.write(&mut producer, name);
            EndTxnRequest {
                transaction: name.into(),
                producer: producer.stamp.producer,
                epoch: producer.stamp.epoch,
                commits: true,
            }
        });
        lab.begin(5, &early);
        assert!(!lab.pause(true, 1000));
        lab.begin(5, &late);
        lab.settle();
        assert_eq!(lab.committed(), ["early"]);
        if expires {
            lab.advance(600);
        }
        assert_eq!(lab.pause(false, if expires { 1000 } else { 0 }), !expires);
        lab.settle();
        assert_eq!(lab.committed(), ["early", "late"]);
    }
}

#[test]
fn a_requested_compaction_waits_for_a_pause_which_cannot_be_renewed_afterwards() {
    let mut lab = Harness::with_policy(TopicSettings {
        compacts: true,
        ..Default::default()
    });
    let (mut producer, large) = (lab.init("a"), "x".repeat(5000));
    for values in [["a", &large], ["b", "c"]] {
        values.iter().for_each(|it| lab.write(&mut producer, it));
        lab.end(&mut producer, true);
        lab.pause(true, 100);
        lab.broker
            .replicas
            .request_compaction(lab.broker.cluster_metadata().topics["t"].id);
        lab.compact();
        assert!(lab.committed().len() > 1 && lab.describe_log(vec![]).is_paused);
        lab.advance(100);
        lab.compact();
        assert_eq!(lab.committed(), values[1..]);
        lab.pause(false, 100);
        assert!(!lab.describe_log(vec![]).is_paused);
    }
}

#[test]
fn a_client_cannot_send_an_internal_request() {
    let (mut lab, client) = Harness::with_topic();
    let refused = lab
        .broker
        .request(client, frame(0, &PauseRequest::default()), 0);
    assert!(matches!(refused, Err(BadRequest::Unsupported { .. })));
}

#[test]
fn chunks_are_reused_only_where_the_log_continues_them() {
    fn at(end: Offset) -> LogEnd {
        LogEnd { last_epoch: 1, end }
    }
    #[rustfmt::skip]
    let cases: &[(Edit<LogDescription>, &[Offset])] = &[
        (|_| (), &[10, 20, 30]),
        (|it| it.committed = at(31), &[10, 20]),
        (|it| it.start = 10, &[20, 30]),
        (|it| it.start = 30, &[]),
        (|it| it.bytes = 1 << 20, &[]),
        (|it| it.diverged = vec![at(30)], &[]),
        (|it| (it.committed, it.tombstone_horizon) = (at(40), 20), &[10, 20]),
        (|it| (it.committed, it.tombstone_horizon) = (at(40), 21), &[]),
    ];
    for (row, (edit, expected)) in cases.iter().enumerate() {
        let chunks = [(10, 1 << 20), (20, 1 << 20), (30, 100)].map(|(end, bytes)| Chunk {
            bytes,
            log_end: at(end),
            ..Default::default()
        });
        let mut copy = LogBackup {
            start: 0,
            chunks: chunks.into(),
        };
        let log = edited(
            LogDescription {
                committed: at(30),
                bytes: 3 << 20,
                ..Default::default()
            },
            edit,
        );
        copy.reuse_for(&log);
        copy.reconcile(&log);
        assert_eq!(
            Vec::from_iter(copy.chunks.iter().map(|it| it.log_end.end)),
            *expected,
            "row {row}"
        );
        assert_eq!(copy.start, log.start);
    }
}

#[test]
fn a_restore_aborts_open_transactions_and_is_durable_only_when_complete() {
    let (mut lab, client) = Harness::with_topic();
    let (mut open, mut done) = (lab.init("open"), lab.init("done"));
    lab.write(&mut open, "open");
    lab.write(&mut done, "done");
    lab.end(&mut done, true);
    let (batches, log_end) = (
        lab.fetch(client, 0).records.unwrap(),
        lab.describe_log(vec![]).committed,
    );
    let ends = vec![
        log_end.clone(),
        LogEnd { end: 4, ..log_end },
        LogEnd {
            last_epoch: 9,
            ..log_end
        },
    ];
    assert_eq!(lab.describe_log(ends.clone()).diverged, ends[1..]);
    let index = lab.backup_index();
    for seed in 0..10 {
        let memory = MemFs::default();
        let disk: Disk = Arc::new(memory.clone());
        for missing in [1, 0] {
            let read = |_: &str| Ok(batches[..batches.len() - missing].to_vec());
            let result = restore(&disk, &Harness::settings(), &index, &read, || 0);
            memory.crash(&mut fastrand::Rng::with_seed(seed));
            assert_eq!(
                [result.is_err(), is_unused(&disk).unwrap()],
                [missing > 0; 2]
            );
        }
        let mut lab = Harness::open(&memory, 0);
        let mut next = lab.init("open");
        lab.write(&mut next, "next");
        lab.end(&mut next, true);
        assert_eq!(lab.committed(), ["done", "next"]);
    }
}

#[test]
fn restored_records_stay_for_a_whole_retention_period() {
    const HOUR: Millis = 3_600_000;
    const RESTORED_AT: Millis = 1000 * HOUR;
    let (mut lab, client) = Harness::with_topic();
    let mut producer = lab.init("a");
    lab.write(&mut producer, "old");
    lab.end(&mut producer, true);
    let (batches, index) = (lab.fetch(client, 0).records.unwrap(), lab.backup_index());
    for (age, grace) in [(1000, HOUR), (5 * HOUR, 5 * HOUR), (168 * HOUR, 168 * HOUR)] {
        let memory = MemFs::default();
        let disk: Disk = Arc::new(memory.clone());
        let settings = edited(Harness::settings(), |it| it.topic.retention.age = Some(age));
        restore(&disk, &settings, &index, &|_| Ok(batches.to_vec()), || {
            RESTORED_AT
        })
        .unwrap();
        let interval = settings.retention_check_interval;
        let mut lab = Harness::with(
            &memory,
            &memory,
            settings,
            RESTORED_AT + grace - 2 * interval,
        );
        lab.settle();
        for start in [0, 2] {
            lab.advance(interval);
            lab.settle();
            assert_eq!(lab.describe_log(vec![]).start, start, "retention.ms={age}");
        }
    }
}

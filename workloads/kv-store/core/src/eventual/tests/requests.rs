//! Quorums, contexts, repair and scans.

use std::collections::BTreeMap;

use super::*;
use crate::api::{Batch, Operation, Scan};
use crate::range::Op;

#[test]
fn both_sides_of_a_partition_write_and_converge_on_the_last_writer() {
    let mut cluster = Cluster::new(EventualConfig::default());
    cluster.isolate(&[2]);
    cluster.write(0, put("k", "first", 2)).unwrap();
    cluster.write(1, put("k", "second", 2)).unwrap();
    assert_eq!(cluster.members[0].eventual.stats().conflicts, 0);
    cluster.run(10);
    cluster.write(2, put("k", "last", 1)).unwrap();
    cluster.isolate(&[]);
    cluster.run(15);
    assert_eq!(cluster.members[0].eventual.stats().conflicts, 1);
    for member in &cluster.members {
        assert_eq!(member.committed(&key("k")).unwrap().value.unwrap(), "last");
        let stats = member.eventual.stats();
        assert_eq!((stats.index_bytes, stats.hints), (0, 0));
    }
}

#[test]
fn hints_are_delivered_but_do_not_count_towards_w() {
    let mut cluster = Cluster::new(EventualConfig {
        hint_lifetime: NEVER,
        ..without_repair()
    });
    cluster.isolate(&[2]);
    assert!(matches!(
        cluster.write(3, put("sent", "v", 3)),
        Err(Error::Unknown(_))
    ));
    assert!(matches!(
        cluster.write(3, put("refused", "v", 3)),
        Err(Error::Unavailable(_))
    ));
    cluster.isolate(&[]);
    cluster.run(1);
    assert_eq!(cluster.get(2, "sent", 1).unwrap(), "v");
    assert_eq!(cluster.get(2, "refused", 3), None);
}

#[test]
fn a_quorum_read_repairs_a_stale_replica() {
    let mut cluster = Cluster::new(without_repair());
    cluster.isolate(&[2]);
    cluster.write(0, put("k", "v", 2)).unwrap();
    cluster.isolate(&[0]);
    cluster.run(1);
    assert_eq!(cluster.get(2, "k", 1), None);
    assert_eq!(cluster.get(2, "k", 2).unwrap(), "v");
    assert_eq!(cluster.get(2, "k", 1).unwrap(), "v");
}

#[test]
fn anti_entropy_needs_no_leader_and_skips_equal_leaves() {
    let mut cluster = Cluster::new(EventualConfig {
        hint_lifetime: Duration::ZERO,
        anti_entropy_interval: NEVER,
        ..EventualConfig::default()
    });
    cluster.isolate(&[0]);
    for number in 0..100 {
        cluster.write(1, put(&number.to_string(), "v", 2)).unwrap();
    }
    cluster.isolate(&[0, 2]);
    cluster.write(1, put("k", "v", 1)).unwrap();
    cluster.isolate(&[0]);
    cluster.run(2);
    assert_eq!(cluster.get(2, "k", 1), None);
    cluster.members[1].eventual.repair();
    cluster.run(1);
    assert_eq!(cluster.get(2, "k", 1).unwrap(), "v");
    assert!((1..5).contains(&cluster.members[1].eventual.stats().anti_entropy_repairs));
}

#[test]
fn a_context_supersedes_a_fast_clock_without_moving_the_own_one() {
    let mut cluster = Cluster::new(without_repair());
    cluster.members[0].ctx.wall += Duration::from_secs(3600);
    cluster.write(0, delete("k", 3)).unwrap();
    cluster.write(3, put("k", "blind", 3)).unwrap();
    let (value, context) = cluster.read(3, key("k"), ReadLevel::Local);
    assert_eq!(value, None);
    cluster
        .write(
            3,
            EventualWrite {
                context: Some(context),
                ..put("k", "causal", 3)
            },
        )
        .unwrap();
    assert_eq!(cluster.get(0, "k", 1).unwrap(), "causal");
    for member in [1, 3] {
        assert!(cluster.write(member, put("other", "v", 1)).unwrap() < context);
    }
}

#[test]
fn bad_input_and_full_members_are_refused() {
    let mut cluster = Cluster::new(EventualConfig {
        max_index_bytes: 1,
        ..without_repair()
    });
    let context = Some(Stamp {
        time: u64::MAX,
        origin: 0,
    });
    for write in [
        delete("k", 0),
        delete("k", 4),
        EventualWrite {
            context,
            ..delete("k", 1)
        },
    ] {
        assert!(matches!(cluster.write(0, write), Err(Error::Invalid(_))));
    }
    cluster.write(0, put("k", "v", 3)).unwrap();
    assert!(matches!(
        cluster.write(0, put("other", "v", 1)),
        Err(Error::Busy(_))
    ));
    cluster.members[1].ctx.is_read_only = true;
    assert_eq!(cluster.write(1, put("k", "v", 1)), Err(Error::ReadOnly));
    assert!(matches!(
        cluster.write(0, put("k", "v", 3)),
        Err(Error::Unknown(_))
    ));
    cluster.write(0, put("k", "v", 2)).unwrap();
    cluster.write(1, delete("k", 3)).unwrap();
}

#[test]
fn an_expired_pending_write_hides_the_value_that_it_replaced() {
    let mut cluster = Cluster::new(without_repair());
    cluster.commit(Op::Write(Batch {
        operations: vec![Operation::put(key("k"), "old".into())],
        ..Batch::default()
    }));
    let expires_at_ms = Some(cluster.members[0].ctx.wall_ms() + 1000);
    cluster
        .write(
            0,
            EventualWrite {
                expires_at_ms,
                ..put("k", "new", 2)
            },
        )
        .unwrap();
    assert_eq!(cluster.get(1, "k", 2).unwrap(), "new");
    cluster.run(1);
    assert_eq!(cluster.get(1, "k", 2), None);
}

#[test]
fn the_most_recent_replica_decides_a_read_of_a_strong_table() {
    let mut cluster = Cluster::new(without_repair());
    let key = keys::table_key(Class::Strong, "t", b"k");
    for value in [Some(Bytes::from("v")), None] {
        cluster.run(1);
        cluster.isolate(&[2]);
        cluster.commit(Op::Write(Batch {
            operations: vec![Operation::write(key.clone(), value.clone(), None)],
            ..Batch::default()
        }));
        cluster.isolate(&[]);
        assert_ne!(cluster.read(2, key.clone(), ReadLevel::Local).0, value);
        assert_eq!(
            cluster.read(2, key.clone(), ReadLevel::Eventual { r: 2 }).0,
            value
        );
    }
}

#[test]
fn a_quorum_read_sees_a_strong_write_that_only_the_leader_has_applied() {
    let mut cluster = Cluster::new(without_repair());
    cluster.isolate(&[1, 2]);
    cluster.commit(Op::Write(Batch {
        operations: vec![Operation::put(key("k"), "v".into())],
        ..Batch::default()
    }));
    cluster.isolate(&[]);
    for member in [1, 2, 3].repeat(10) {
        assert_eq!(cluster.get(member, "k", 2).unwrap(), "v");
    }
    assert_eq!(cluster.get(1, "k", 1), None);
}

#[test]
fn paged_scans_of_diverged_replicas_match_a_model() {
    for seed in 0..30 {
        let (mut rng, mut cluster) = (
            fastrand::Rng::with_seed(seed),
            Cluster::new(without_repair()),
        );
        let mut model = BTreeMap::new();
        for step in 0..40 {
            if step == 20 {
                cluster.isolate(&[]);
                assert!(cluster.drain(&[]));
            }
            let name = rng.u8(..16).to_string();
            let write = if rng.bool() {
                put(&name, &step.to_string(), 2)
            } else {
                delete(&name, 2)
            };
            model.insert(write.key.clone(), write.value.clone());
            cluster.isolate(&[rng.usize(..3)]);
            cluster.write(3, write).unwrap();
        }
        cluster.isolate(&[]);
        let mut scan = Scan {
            start: key(""),
            end: key("z"),
            reverse: rng.bool(),
            max_items: rng.u32(1..5),
            max_bytes: rng.u32(1..30),
        };
        let mut found = Vec::new();
        loop {
            let Ok(Response::Page(page)) =
                cluster.request(3, Request::Scan(scan.clone(), ReadLevel::Eventual { r: 2 }))
            else {
                panic!("seed {seed}: the scan failed");
            };
            assert!(page.items.len() <= scan.max_items as usize);
            found.extend(
                page.items
                    .into_iter()
                    .map(|item| (item.key, Some(item.value))),
            );
            let Some(resume) = page.resume else { break };
            scan.resume_at(resume);
        }
        if scan.reverse {
            found.reverse();
        }
        model.retain(|_, value| value.is_some());
        assert_eq!(found, Vec::from_iter(model), "seed {seed}");
    }
}

#[test]
fn a_replica_withholds_a_value_that_exceeds_the_bound() {
    let mut cluster = Cluster::new(without_repair());
    cluster.write(0, put("k", "value", 3)).unwrap();
    let (level, size) = (ReadLevel::Eventual { r: 2 }, key("k").len() + 5);
    let get = |bound| {
        Request::Get {
            key: key("k"),
            level,
        }
        .within(Some(bound))
    };
    assert_eq!(
        cluster.request(3, get(size - 1)),
        Err(Error::OverBound(size))
    );
    assert!(cluster.request(3, get(size)).is_ok());
}

#[test]
fn a_read_without_enough_replicas_fails_at_the_request_timeout() {
    let mut cluster = Cluster::new(EventualConfig {
        retry_interval: NEVER,
        ..without_repair()
    });
    cluster.isolate(&[1, 2]);
    let started = cluster.members[0].ctx.now;
    let (key, level) = (key("k"), ReadLevel::Eventual { r: 2 });
    let result = cluster.request(0, Request::Get { key, level });
    assert!(matches!(result, Err(Error::Unavailable(cause)) if cause.contains("r=2")));
    assert_eq!(cluster.members[0].ctx.now - started, Duration::from_secs(5));
}

use std::time::Duration;

use super::testing::{Fixture, NAMES};
use super::{Config, Coordinator};
use crate::api::{ABSENT, Error, Operation, ReadLevel, Request, Response, Scan, Stamp};
use crate::backup::Export;
use crate::context::Token;
use crate::range::layout::Space;
use crate::range::testing::{batch, key, number, put};
use crate::range::{self, Outcome};

fn set_all(value: i64) -> Request {
    Request::Batch(batch(NAMES.map(|name| put(name, value))))
}

#[test]
fn recovery_finishes_a_transaction_whose_coordinator_died_at_any_step() {
    // Three prepares, the decision, two resolves and the record's deletion.
    for steps in 0..=7 {
        let mut fixture = Fixture::new();
        fixture.request(1, set_all(1));
        fixture.deliver_many(steps);
        assert_eq!(fixture.coordinator.is_idle(), steps == 7);
        assert_eq!(fixture.replies.contains_key(&1), steps >= 4);
        fixture.restart();
        fixture.recover();
        fixture.assert_finished();
        assert_eq!(fixture.values(), [i64::from(steps >= 4); 5]);
    }
}

#[test]
fn recovery_unlocks_frozen_ranges() {
    let mut fixture = Fixture::new();
    fixture.request(1, Request::Batch(batch([put("b", 1), put("d", 1)])));
    fixture.deliver_many(2);
    for name in ["b", "d"] {
        let freeze = range::Op::Freeze(fixture.ranges.view(name).state.descriptor);
        assert_eq!(fixture.ranges.call(freeze), Outcome::Done(()));
    }
    fixture.restart();
    fixture.recover();
    fixture.assert_finished();
}

#[test]
fn a_slow_coordinator_starts_again_after_recovery_has_aborted_it() {
    let mut fixture = Fixture::new();
    fixture.request(1, set_all(1));
    fixture.deliver_many(3);
    let decision = fixture.calls.remove(0);
    // The ranges' leader gets no heartbeat that lists the transaction.
    let leader = Coordinator::new(Config::default());
    let slow = std::mem::replace(&mut fixture.coordinator, leader);
    fixture.recover();
    fixture.coordinator = slow;
    assert_eq!(
        (fixture.ranges.count(Space::Intent), fixture.values()),
        (0, [0; 5])
    );
    fixture.calls.push(decision);
    fixture.deliver_many(100);
    fixture.assert_finished();
    assert!(fixture.replies[&1].is_ok());
    assert_eq!(fixture.values(), [1; 5]);
}

#[test]
fn only_a_lost_decision_has_an_unknown_outcome() {
    for steps in 0..=3 {
        let mut fixture = Fixture::new();
        fixture.request(1, set_all(1));
        fixture.deliver_many(steps);
        fixture.ranges.call(fixture.calls[0].1.clone());
        fixture.complete(0, Err(Error::Unknown(String::new())));
        fixture.deliver_many(100);
        fixture.assert_finished();
        assert_eq!(
            matches!(fixture.replies[&1], Err(Error::Unknown(_))),
            steps == 3
        );
        assert_eq!(fixture.values(), [i64::from(steps == 3); 5]);
    }
}

#[test]
fn a_context_centuries_ahead_is_refused() {
    let mut batch = batch([put("a", 1)]);
    batch.context = Some(Stamp {
        time: 1 << 61,
        origin: 0,
    });
    let result = Fixture::new().run(Request::Batch(batch));
    assert!(matches!(result, Err(Error::Invalid(_))), "{result:?}");
}

#[test]
fn results_follow_the_order_of_the_request() {
    let mut fixture = Fixture::new();
    let version = fixture.ranges.write(put("e", 5));
    let request = Request::Batch(batch([put("d", 1), put("e", 1).when(ABSENT), put("a", 1)]));
    assert_eq!(
        fixture.run(request),
        Err(Error::ConditionFailed { index: 1, version })
    );
    let Ok(Response::Items(items)) =
        fixture.run(Request::GetMany(["e", "bb", "a"].map(key).into()))
    else {
        panic!("the read failed");
    };
    assert!(
        items
            .into_iter()
            .map(|it| Some(number(&it?.value)))
            .eq([Some(5), None, Some(0)])
    );
    fixture.assert_finished();
}

#[test]
fn an_uncontended_atomic_read_asks_all_ranges_at_once_and_writes_nothing() {
    let mut fixture = Fixture::new();
    fixture.ranges.split("c");
    fixture.request(1, Request::GetMany(NAMES.map(key).into()));
    assert_eq!(fixture.calls.len(), 3);
    fixture.deliver_many(8);
    assert!(
        matches!(&fixture.replies[&1], Ok(Response::Items(it)) if it.iter().flatten().count() == 5)
    );
    assert!(!fixture.delivered.iter().any(range::Request::is_write));
}

#[test]
fn an_atomic_read_notices_keys_that_existed_only_between_its_rounds() {
    let (mut fixture, mut names) = (Fixture::new(), ["a", "e"]);
    fixture.request(1, Request::GetMany(names.map(key).into()));
    // One key always exists, but never the one that is being read.
    while matches!(fixture.calls[0].1.op, Some(range::Op::Get(_))) {
        fixture.ranges.write(put(names[1], 1));
        fixture.ranges.write(Operation::delete(key(names[0])));
        fixture.deliver(0);
        assert!(fixture.replies.is_empty());
        names.reverse();
    }
    fixture.deliver_many(100);
    fixture.assert_finished();
    assert!(matches!(&fixture.replies[&1], Ok(Response::Items(it)) if it[0].is_some()));
}

#[test]
fn an_atomic_read_has_one_size_limit_over_all_ranges() {
    let mut fixture = Fixture::new();
    let names = ["a", "a1", "a2", "a3", "b", "b1", "b2", "b3", "e"];
    for name in names {
        fixture.ranges.write(put(name, "0".repeat(1 << 20)));
    }
    let result = fixture.run(Request::GetMany(names.map(key).into()));
    assert!(matches!(result, Err(Error::TooLarge(_))));
    fixture.assert_finished();
}

#[test]
fn contending_transactions_all_commit_without_a_timeout() {
    let mut fixture = Fixture::new();
    for client in 0..20 {
        let names = [0, 3, 1].map(|offset| NAMES[(client + offset) % 5]);
        fixture.request(
            client as Token,
            Request::Batch(batch(names.map(|name| put(name, client)))),
        );
    }
    fixture.deliver_many(5_000);
    fixture.assert_finished();
    assert_eq!(fixture.replies.values().flatten().count(), 20);
}

#[test]
fn scans_page_across_ranges_and_wait_for_an_acknowledged_transaction() {
    for (reverse, max_items, max_bytes, expected) in [
        (false, 2, 99, "ab|ce|"),
        (true, 3, 99, "ecb|a|"),
        (true, 9, 4, "ec|ba|"),
    ] {
        let mut fixture = Fixture::new();
        let operations = [
            put("a", 1),
            put("b", 1),
            put("c", 1),
            Operation::delete(key("d")),
            put("e", 1),
        ];
        fixture.request(1, Request::Batch(batch(operations)));
        fixture.deliver_many(4);
        let mut resolves = std::mem::take(&mut fixture.calls);
        let (mut scan, mut found) = (
            Scan {
                start: key("a"),
                end: key("z"),
                reverse,
                max_items,
                max_bytes,
            },
            String::new(),
        );
        loop {
            fixture.request(0, Request::Scan(scan.clone(), ReadLevel::Leader));
            fixture.deliver_many(10);
            fixture.calls.append(&mut resolves);
            fixture.deliver_many(20);
            let Some(Ok(Response::Page(page))) = fixture.replies.remove(&0) else {
                panic!("the scan failed");
            };
            assert!(page.items.iter().all(|item| item.value == "1"));
            found.extend(
                page.items
                    .iter()
                    .map(|item| char::from(item.key[1]))
                    .chain(['|']),
            );
            let Some(resume) = page.resume else { break };
            scan.resume_at(resume);
        }
        assert_eq!(found, expected);
    }
}

#[test]
fn the_leader_deletes_expired_values_and_ends_an_abandoned_backup() {
    let mut fixture = Fixture::new();
    fixture.ranges.call(Export::default().request().unwrap());
    fixture
        .ranges
        .write(Operation::write(key("a"), Some("1".into()), Some(2_000)));
    for (ms, value, old_values) in [(900, Some(1), 1), (100, None, 1), (24 * 3_600_000, None, 0)] {
        fixture.advance(ms);
        fixture.deliver_many(10);
        assert_eq!(
            (
                fixture.ranges.value("a"),
                fixture.ranges.count(Space::Backup)
            ),
            (value, old_values)
        );
    }
}

#[test]
fn reads_and_backups_see_whole_transfers_under_random_faults() {
    let (mut backups, mut reads, mut transfers) = (0, 0, 0);
    for seed in 0..40 {
        let (mut fixture, mut rng) = (Fixture::new(), fastrand::Rng::with_seed(seed));
        let (mut export, mut exported) = (Export::default(), Vec::new());
        for step in 0..1_500 {
            let (calls, mut names) = (fixture.calls.len(), NAMES);
            let has_room = calls + fixture.waiting.len() < 3;
            rng.shuffle(&mut names);
            match rng.u8(..100) {
                0 => fixture.restart(),
                1 if calls > 0 => fixture.complete(0, Err(Error::Unknown(String::new()))),
                2..6 => fixture.advance(900),
                6..10 if fixture.ranges.view(names[0]).state.descriptor.start == key(names[0]) => {
                    drop(fixture.ranges.merge(names[0]))
                }
                6..10 => fixture.ranges.split(names[0]),
                10..20 => {
                    let sent = fixture
                        .delivered
                        .iter()
                        .rev()
                        .take(20)
                        .chain(fixture.calls.iter().map(|it| &it.1));
                    if let Some(duplicate) = rng.choice(Vec::from_iter(sent)) {
                        fixture.ranges.call(duplicate.clone());
                    }
                }
                20..22 if has_room => {
                    fixture.request(step, Request::GetMany(names.map(key).into()))
                }
                22..36 if has_room => {
                    let operations = names.into_iter().zip([step as i64, -(step as i64)]).map(
                        |(name, amount)| {
                            let old = fixture.ranges.record(name).unwrap();
                            put(name, number(&old.value.unwrap()) + amount).when(old.version)
                        },
                    );
                    let transfer = Request::Batch(batch(operations));
                    fixture.request(step, transfer);
                }
                36..48 => match export.request().map(|request| fixture.ranges.call(request)) {
                    Some(Outcome::Locked(_)) => {}
                    Some(outcome) => exported.extend(export.on_response(outcome.into()).unwrap()),
                    None => {
                        assert_eq!(exported.len(), NAMES.len(), "seed {seed}");
                        let total: i64 = exported
                            .drain(..)
                            .map(|it| number(&it.record.value.unwrap()))
                            .sum();
                        assert_eq!(
                            (total, fixture.ranges.count(Space::Backup)),
                            (0, 0),
                            "seed {seed}"
                        );
                        (export, backups) = (Export::default(), backups + 1);
                    }
                },
                _ if calls > 0 => fixture.deliver(rng.usize(..calls)),
                _ => {}
            }
        }
        fixture.recover();
        fixture.recover();
        fixture.assert_finished();
        assert_eq!(fixture.values().iter().sum::<i64>(), 0, "seed {seed}");
        for response in fixture.replies.into_values().flatten() {
            if let Response::Items(items) = response {
                assert_eq!(
                    items
                        .iter()
                        .flatten()
                        .map(|it| number(&it.value))
                        .sum::<i64>(),
                    0,
                    "seed {seed}"
                );
                reads += 1;
            } else {
                transfers += 1;
            }
        }
    }
    assert!(
        backups > 100 && reads > 100 && transfers > 500,
        "{backups} {reads} {transfers}"
    );
}

#[test]
fn a_batch_larger_than_a_command_commits_in_two_phases_and_gets_more_time() {
    let mut fixture = Fixture::new();
    let value = bytes::Bytes::from(vec![0; 1 << 20]);
    let write = |n| Operation::write(key(&format!("e{n}")), Some(value.clone()), None);
    let request = Request::Batch(batch((0..9).map(write)));
    fixture.request(1, request.clone());
    fixture.deliver_many(1);
    fixture.restart();
    for _ in 0..6 {
        fixture.advance(1_000);
    }
    assert!(fixture.calls.is_empty(), "recovery has not started");
    for _ in 0..4 {
        fixture.recover();
    }
    fixture.assert_finished();
    assert!(fixture.run(request).is_ok());
    fixture.assert_finished();
}

#[test]
fn ranges_prepare_at_once_and_a_live_coordinator_is_not_aborted() {
    let mut fixture = Fixture::new();
    fixture.request(1, set_all(1));
    // The record, the other ranges, the decision, the resolves and the record's deletion.
    for in_flight in [1, 2, 1, 2, 1] {
        for _ in 0..10 {
            fixture.advance(1_000);
        }
        assert_eq!(fixture.calls.len(), in_flight);
        fixture.deliver_many(in_flight);
    }
    fixture.assert_finished();
    assert_eq!(fixture.values(), [1; 5]);
}

#[test]
fn an_abort_waits_for_every_prepare_and_names_the_lowest_failed_condition() {
    let mut fixture = Fixture::new();
    fixture.ranges.split("e");
    fixture.advance(0);
    let operations = [
        put("e", 1),
        put("d", 1).when(ABSENT),
        put("b", 1).when(ABSENT),
        put("a", 1),
    ];
    fixture.request(1, Request::Batch(batch(operations)));
    fixture.deliver(0);
    fixture.deliver(1);
    fixture.deliver_many(100);
    assert!(matches!(
        fixture.replies[&1],
        Err(Error::ConditionFailed { index: 2, .. })
    ));
    fixture.assert_finished();
}

#[test]
fn a_transaction_that_has_lost_a_latch_starts_again() {
    let mut fixture = Fixture::new();
    fixture.request(1, set_all(1));
    fixture.deliver_many(2);
    fixture.complete(0, Ok(Outcome::Locked(key("d")).into()));
    fixture.deliver_many(100);
    fixture.assert_finished();
    assert_eq!(fixture.values(), [1; 5]);
    assert_eq!(fixture.ctx.stats.transaction_restarts, 1);
}

#[test]
fn a_write_that_meets_a_frozen_range_starts_again() {
    let mut fixture = Fixture::new();
    fixture.request(1, set_all(1));
    fixture.deliver_many(2);
    fixture.complete(0, Ok(Outcome::Frozen(()).into()));
    fixture.deliver_many(100);
    fixture.assert_finished();
    assert_eq!(fixture.values(), [1; 5]);
    assert_eq!(fixture.ctx.stats.transaction_restarts, 1);
}

#[test]
fn a_read_with_locks_that_meets_a_frozen_range_starts_again_after_its_last_result() {
    let mut fixture = Fixture::new();
    fixture.request(1, Request::GetMany(NAMES.map(key).to_vec()));
    // Each round of three requests sees another value, so the read takes locks.
    for value in 1..=3 {
        fixture.ranges.write(put("a", value));
        fixture.deliver_many(3);
    }
    fixture.deliver_many(3);
    assert_eq!(fixture.ranges.count(Space::Intent), 5);
    fixture.complete(0, Ok(Outcome::Frozen(()).into()));
    fixture.deliver_many(1);
    assert_eq!(fixture.ctx.stats.transaction_restarts, 0);
    fixture.deliver_many(100);
    fixture.assert_finished();
    assert_eq!(fixture.ctx.stats.transaction_restarts, 1);
    assert!(matches!(&fixture.replies[&1], Ok(Response::Items(items)) if items.len() == 5));
}

#[test]
fn a_bounded_read_fails_or_has_its_whole_result() {
    let mut fixture = Fixture::new();
    fixture.ranges.write(put("e", "0".repeat(1_000)));
    let scan = Scan {
        start: key("a"),
        end: key("z"),
        reverse: false,
        max_items: 9,
        max_bytes: 9_000,
    };
    let level = ReadLevel::Strong;
    for read in [
        Request::Get {
            key: key("e"),
            level,
        },
        Request::GetMany(["d", "e"].map(key).into()),
        Request::GetMany(NAMES.map(key).into()),
        Request::Scan(scan, level),
    ] {
        let whole = fixture.run(read.clone()).unwrap();
        assert_eq!(fixture.run(read.clone().within(Some(1_020))), Ok(whole));
        let result = fixture.run(read.within(Some(1_000)));
        assert!(matches!(result, Err(Error::OverBound(_))), "{result:?}");
    }
}

#[test]
fn a_backup_that_still_reads_outlasts_the_backup_timeout() {
    let (mut fixture, mut export) = (Fixture::new(), Export::default());
    while let Some(request) = export.request() {
        fixture
            .coordinator
            .on_backup_request(&request, &fixture.ctx);
        fixture.advance(50);
        fixture.ctx.wall += Duration::from_secs(24 * 3_600);
        fixture.advance(50);
        fixture.deliver_many(10);
        export
            .on_response(fixture.ranges.call(request).into())
            .unwrap();
        if matches!(
            export.request().and_then(|it| it.op),
            Some(range::Op::EndBackup(_))
        ) {
            return;
        }
    }
}

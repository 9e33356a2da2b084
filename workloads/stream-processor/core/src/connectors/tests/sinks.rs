//! Publication through crashes, competing owners and failing brokers.

use super::fixture::{Checkpoint, Fixture, values};
use crate::connectors::{Connectors, Halt};

const SQL: &str = "
CREATE TABLE input (v STRING) WITH ('connector' = 'datagen');
CREATE TABLE sink (v STRING) WITH ('connector' = 'kafka', 'topic' = 'out', 'format' = 'raw', 'key.format' = 'raw', 'key.fields' = 'v');
INSERT INTO sink SELECT v FROM input;";

/// More round trips than a transaction takes.
const PUBLISH_STEPS: usize = 7;

fn rows(epochs: &[u64]) -> Vec<String> {
    epochs
        .iter()
        .flat_map(|epoch| (10..40).map(move |row| format!("{epoch}.{row}")))
        .collect()
}

fn seal(test: &mut Fixture, owner: &mut Connectors, epoch: u64) -> Checkpoint {
    for row in rows(&[epoch]) {
        test.write(owner, vec![row.as_str().into()]);
    }
    test.snapshot(owner, epoch)
}

fn publish(test: &mut Fixture, owner: &mut Connectors, epoch: u64) -> Checkpoint {
    test.run(owner, 1000);
    let checkpoint = seal(test, owner, epoch);
    owner.checkpoint_completed(epoch);
    test.run(owner, 2000);
    checkpoint
}

/// An owner that has spent this many round trips on the output of checkpoint 1.
fn publishing(steps: usize) -> (Fixture, Connectors, Checkpoint) {
    let mut test = Fixture::new(SQL);
    let mut owner = test.start(None);
    test.run(&mut owner, 400);
    assert!(owner.is_recovered());
    let checkpoint = seal(&mut test, &mut owner, 1);
    test.run(&mut owner, 200);
    assert_eq!(values(&test.kafka, "out"), rows(&[]));
    owner.checkpoint_completed(1);
    (0..steps).for_each(|_| test.step(&mut owner));
    assert!(steps < PUBLISH_STEPS || owner.is_drained());
    (test, owner, checkpoint)
}

#[test]
fn flink_39072_transactions_and_producer_ids_may_expire_during_an_outage() {
    for steps in 0..=PUBLISH_STEPS {
        for (expires, restarts) in [(false, false), (false, true), (true, false), (true, true)] {
            let (mut test, mut owner, checkpoint) = publishing(steps);
            test.now += 3_600_000;
            if expires {
                test.kafka.expire_producers();
            }
            if restarts {
                owner = test.start(Some(&checkpoint));
            }
            publish(&mut test, &mut owner, 2);
            assert_eq!(
                values(&test.kafka, "out"),
                rows(&[1, 2]),
                "{steps} {expires} {restarts}"
            );
        }
    }
}

#[test]
fn flink_8086_two_restores_of_one_checkpoint_publish_it_once() {
    for seed in 0..30 {
        let mut random = fastrand::Rng::with_seed(seed);
        let (mut test, first, checkpoint) = publishing(random.usize(..PUBLISH_STEPS));
        let mut owners = [
            first,
            test.start(Some(&checkpoint)),
            test.start(Some(&checkpoint)),
        ];
        for _ in 0..random.usize(1..12) {
            let owner = &mut owners[random.usize(..3)];
            (0..random.usize(..14)).for_each(|_| test.step(owner));
        }
        publish(&mut test, &mut owners[2], 2);
        // The deposed owners return, and may fence their successor.
        owners.iter_mut().for_each(|owner| test.run(owner, 1000));
        publish(&mut test, &mut owners[2], 3);
        assert_eq!(values(&test.kafka, "out"), rows(&[1, 2, 3]), "seed {seed}");
    }
}

#[test]
fn an_epoch_that_spans_transactions_is_published_once_and_in_order() {
    let mut partial = 0;
    for (steps, checkpoints_again) in (0..40).flat_map(|steps| [(steps, false), (steps, true)]) {
        let mut test = Fixture::new(&SQL.replace("'out'", "'single'"));
        test.config.transaction_bytes = 1;
        let mut owner = test.start(None);
        test.run(&mut owner, 400);
        for chunk in rows(&[1]).chunks(3) {
            for row in chunk {
                test.write(&mut owner, vec![row.as_str().into()]);
            }
            test.run(&mut owner, 200);
        }
        let mut checkpoint = test.snapshot(&mut owner, 1);
        owner.checkpoint_completed(1);
        (0..steps).for_each(|_| test.step(&mut owner));
        if checkpoints_again {
            checkpoint = test.snapshot(&mut owner, 2);
        }
        partial += usize::from((1..30).contains(&values(&test.kafka, "single").len()));
        let mut next = test.start(Some(&checkpoint));
        test.run(&mut next, 3000);
        let records = test.kafka.read_committed("single").into_iter();
        let found = records.map(|it| String::from_utf8(it.value.unwrap()).unwrap());
        assert_eq!(found.collect::<Vec<_>>(), rows(&[1]), "{steps}");
    }
    assert!(partial > 20, "{partial}");
}

#[test]
fn output_of_feature_level_1_holds_up_checkpoints_until_it_is_published() {
    let (mut test, owner, checkpoint) = publishing(0);
    assert!(!owner.has_output_of_earlier_level());
    let mut next = test.start(Some(&checkpoint.at_level_1()));
    assert!(next.has_output_of_earlier_level());
    test.run(&mut next, 2000);
    assert!(!next.has_output_of_earlier_level());
    assert_eq!(values(&test.kafka, "out"), rows(&[1]));
}

#[test]
fn stale_progress_from_a_deposed_leader_repeats_nothing() {
    for broker in 0..3 {
        let (mut test, mut owner, checkpoint) = publishing(0);
        test.kafka.isolate_broker(broker);
        test.run(&mut owner, 2000);
        assert!(owner.is_drained());
        test.config.default_brokers = Some(format!("broker-{broker}:9092"));
        let mut next = test.start(Some(&checkpoint));
        publish(&mut test, &mut next, 2);
        assert_eq!(values(&test.kafka, "out"), rows(&[1, 2]));
    }
}

#[test]
fn progress_is_found_behind_the_records_of_many_recoveries() {
    let (mut test, _, checkpoint) = publishing(PUBLISH_STEPS);
    for index in 0..4000 {
        test.kafka
            .append("job.progress", index % 8, Some(b"recovery"), Some(b""), 0);
    }
    let mut next = test.start(Some(&checkpoint));
    publish(&mut test, &mut next, 2);
    assert_eq!(values(&test.kafka, "out"), rows(&[1, 2]));
}

#[test]
fn output_ahead_of_the_checkpoint_stops_the_job_until_a_reset() {
    let (mut test, mut owner, old) = publishing(0);
    publish(&mut test, &mut owner, 2);
    for checkpoint in [None, Some(&old)] {
        let mut next = test.start(checkpoint);
        // An epoch with the number of a published one is not the same output.
        seal(&mut test, &mut next, 2);
        test.run(&mut next, 1000);
        assert!(
            matches!(next.halt(), Some(Halt::OutputAhead(text)) if text.contains("checkpoint 2"))
        );
        assert!(!next.is_recovered());
    }
    test.config.generation = "again".into();
    let mut next = test.start(Some(&old));
    publish(&mut test, &mut next, 3);
    assert_eq!(values(&test.kafka, "out"), rows(&[1, 2, 3]));
}

#[test]
fn an_outbox_outlives_an_edit_of_its_sink_or_a_restore_under_another_name() {
    let edits: [fn(&mut Fixture); 2] = [
        |it| it.config.exactly_once = false,
        |it| it.config.job = "other".into(),
    ];
    for (edit, steps) in edits
        .iter()
        .flat_map(|edit| (0..=PUBLISH_STEPS).map(move |steps| (edit, steps)))
    {
        let (mut test, _, checkpoint) = publishing(steps);
        edit(&mut test);
        test.sql = SQL.replace("'out'", "'new'");
        let mut next = test.start(Some(&checkpoint));
        publish(&mut test, &mut next, 2);
        assert_eq!(
            [values(&test.kafka, "out"), values(&test.kafka, "new")],
            [rows(&[1]), rows(&[2])]
        );
    }
}

#[test]
fn at_least_once_publishes_at_once_and_checkpoints_what_is_unacknowledged() {
    let mut test = Fixture::new(SQL);
    test.config.exactly_once = false;
    let mut owner = test.start(None);
    seal(&mut test, &mut owner, 1);
    test.run(&mut owner, 200);
    assert_eq!(values(&test.kafka, "out"), rows(&[1]));
    (0..3).for_each(|broker| test.kafka.stop_broker(broker));
    let checkpoint = seal(&mut test, &mut owner, 2);
    let mut next = test.start(Some(&checkpoint));
    test.run(&mut next, 200);
    assert!(!next.is_recovered() && !next.is_flushed());
    test.kafka.start_broker(1);
    test.run(&mut next, 1000);
    assert!(next.is_recovered() && next.is_flushed());
    assert_eq!(values(&test.kafka, "out"), rows(&[1, 2]));
}

#[test]
fn large_output_is_split_and_a_refused_record_is_reported() {
    let (mut test, mut owner, _) = publishing(PUBLISH_STEPS);
    let mut count = rows(&[1]).len();
    while !owner.is_full() {
        test.write(&mut owner, vec!["x".repeat(100_000).as_str().into()]);
        test.step(&mut owner);
        count += 1;
    }
    assert!(owner.wants_checkpoint());
    publish(&mut test, &mut owner, 2);
    assert!(owner.is_drained() && !owner.is_full());
    assert_eq!(values(&test.kafka, "out").len(), count + rows(&[2]).len());
    test.write(&mut owner, vec!["x".repeat(600_000).as_str().into()]);
    publish(&mut test, &mut owner, 3);
    test.run(&mut owner, 5000);
    assert!(owner.status().errors[0].contains("of out: MESSAGE_TOO_LARGE"));
}

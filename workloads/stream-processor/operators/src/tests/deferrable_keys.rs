//! Rows that share a key during a transaction, and events that Debezium repeats.

use quorate_stream_sql::Value;
use serde_json::{Value as Json, json};

use super::job::Job;
use crate::Rejection;
use crate::formats::debezium::EventDecoder;
use crate::formats::{Resolved, SchemaRequest, SchemaResponse, Schemas};

fn job() -> Job {
    job_with("debezium-json")
}

fn job_with(format: &str) -> Job {
    Job::of_script(&format!(
        "CREATE TABLE t (pos INT PRIMARY KEY NOT ENFORCED, price INT)
           WITH ('connector' = 'kafka', 'topic' = 't', 'format' = '{format}');
         SELECT * FROM t"
    ))
}

fn send(job: &mut Job, event: &Json) {
    let mut decoder = EventDecoder::new(job.plan().kafka_tables()[0], None).unwrap();
    decoder.enable_log_positions();
    let bytes = event.to_string().into_bytes();
    let mut changes = Vec::new();
    let decoded = decoder.decode(
        &bytes,
        vec![Value::Null; 2],
        &Schemas::default(),
        &mut changes,
    );
    assert_eq!(decoded, Ok(None));
    changes.into_iter().for_each(|it| job.send_change(it));
}

fn event(op: &str, before: Option<[i64; 2]>, after: Option<[i64; 2]>, lsn: i64, tx: i64) -> Json {
    let row = |[pos, price]: [i64; 2]| json!({ "pos": pos, "price": price });
    let source = json!({ "lsn": lsn, "ts_ms": tx, "txId": tx });
    json!({ "op": op, "before": before.map(row), "after": after.map(row), "source": source })
}

/// Random transactions whose keys are unique only at their commits, and the table that they leave.
fn history(random: &mut fastrand::Rng) -> (Vec<Json>, Vec<[i64; 2]>) {
    let mut table = vec![[0, 0], [1, 0], [2, 1]];
    let snapshot = table.iter().map(|row| event("r", None, Some(*row), 0, 0));
    let mut events = Vec::from_iter(snapshot);
    let mut lsn = 0;
    for tx in 1..=6 {
        let mut steps = random.usize(1..6);
        while steps > 0 || (1..table.len()).any(|at| table[at - 1][0] == table[at][0]) {
            steps = steps.saturating_sub(1);
            lsn += 1;
            let has_old = !table.is_empty() && (steps == 0 || random.u8(..4) > 0);
            let old = has_old.then(|| table.remove(random.usize(..table.len())));
            let has_new = !has_old || random.u8(..4) > 0;
            let new = has_new.then(|| [random.i64(0..4), random.i64(0..3)]);
            table.extend(new);
            table.sort_unstable();
            // The connector splits only an update of the key that the database itself has.
            if let (Some(before), Some(after)) = (old, new)
                && (before[0] == after[0] || random.bool())
            {
                events.push(event("u", old, new, lsn, tx));
            } else {
                events.extend(old.map(|_| event("d", old, None, lsn, tx)));
                events.extend(new.map(|_| event("c", None, new, lsn, tx)));
            }
        }
    }
    (events, table)
}

#[test]
fn any_renumbering_with_repeats_ends_in_the_databases_rows() {
    for seed in 0..300 {
        let mut random = fastrand::Rng::with_seed(seed);
        let (events, table) = history(&mut random);
        let mut job = job();
        let mut next = 0;
        let mut restarts = seed % 4;
        while let Some(event) = events.get(next) {
            send(&mut job, event);
            next += 1;
            if restarts > 0 && next > 3 && (next == events.len() || random.u8(..10) == 0) {
                restarts -= 1;
                next = random.usize(3..next);
            }
        }
        let expected = table.iter().map(|[pos, price]| format!("{pos},{price}"));
        assert_eq!(job.result(), Vec::from_iter(expected), "seed {seed}");
        assert_eq!(job.rejected, []);
    }
}

#[test]
fn avro_events_keep_a_renumbered_row_too() {
    let record = |name: &str, fields: &[&str], of: &str| {
        let fields = Json::from_iter(fields.iter().map(|it| json!({ "name": it, "type": of })));
        json!({ "type": "record", "name": name, "fields": fields })
    };
    let schema = json!({ "type": "record", "name": "Envelope", "fields": [
        { "name": "before", "type": ["null", record("Value", &["pos", "price"], "int")] },
        { "name": "after", "type": ["null", "Value"] },
        { "name": "source", "type": record("Source", &["lsn", "ts_ms", "txId"], "long") },
        { "name": "op", "type": "string" },
    ] });
    let request = SchemaRequest::Fetch {
        registry: "r".into(),
        id: 7,
    };
    let result = Ok(Resolved::Schema(schema.to_string(), Default::default()));
    let mut schemas = Schemas::default();
    schemas.insert(SchemaResponse { request, result }).unwrap();
    let mut job = job_with("debezium-avro-confluent");
    let mut decoder = EventDecoder::new(job.plan().kafka_tables()[0], Some("r")).unwrap();
    decoder.enable_log_positions();
    // The union branches with the row, the position, and the length of `op`.
    for (numbers, op) in [
        ([0, 1, 1, 10, 1, 1, 1, 1], b'c'),
        ([0, 1, 2, 20, 2, 1, 1, 1], b'c'),
        ([1, 1, 10, 0, 3, 2, 2, 1], b'd'),
        ([0, 1, 2, 10, 3, 2, 2, 1], b'c'),
        ([1, 2, 20, 0, 4, 2, 2, 1], b'd'),
        ([0, 1, 3, 20, 4, 2, 2, 1], b'c'),
    ] {
        let zigzag = numbers.map(|number: u8| 2 * number);
        let event = [&[0, 0, 0, 0, 7][..], &zigzag, &[op]].concat();
        let mut changes = Vec::new();
        let decoded = decoder.decode(&event, vec![Value::Null; 2], &schemas, &mut changes);
        assert_eq!(decoded, Ok(None));
        changes.into_iter().for_each(|it| job.send_change(it));
    }
    assert_eq!(job.result(), ["2,10", "3,20"]);
}

#[test]
fn a_lower_lsn_with_a_later_commit_is_no_repeat() {
    let mut job = job();
    send(&mut job, &event("c", None, Some([1, 10]), 100, 1));
    send(&mut job, &event("c", None, Some([1, 20]), 101, 2));
    send(&mut job, &event("d", Some([1, 10]), None, 102, 2));
    send(&mut job, &event("u", Some([1, 20]), Some([1, 30]), 5, 3));
    assert_eq!(job.result(), ["1,30"]);
}

#[test]
fn another_databases_position_is_ignored() {
    let mut job = job();
    let mut create = event("c", None, Some([1, 10]), 1, 1);
    create["source"]["txId"] = "0a001b00".into();
    send(&mut job, &create);
    assert_eq!(job.result(), ["1,10"]);
}

#[test]
fn too_many_rows_with_one_key_fail() {
    let mut job = job();
    for lsn in 0..=100 {
        send(&mut job, &event("c", None, Some([1, lsn]), lsn, 1));
    }
    assert!(matches!(&job.rejected[..], [Rejection::Failed(it)] if it.contains("same key")));
}

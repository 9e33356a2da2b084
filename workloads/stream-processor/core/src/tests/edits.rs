//! Edits that add an aggregate or an `INSERT` to a job with state.

use quorate_wire::stream_processor::Job;
use serde_json::{Value, json};

use crate::embedded::TestCluster;
use crate::{Config, Request, Response};

const JOINED: &str = "FROM orders o JOIN customers c ON o.k = c.id GROUP BY c.k";

/// `events` is the topic of `orders`, read as appended rows.
fn tables() -> String {
    let columns = "id BIGINT, tax BIGINT, k BIGINT, amount BIGINT";
    upsert_table("orders", columns)
        + &upsert_table("customers", "id BIGINT, k BIGINT")
        + &format!(
            "CREATE TABLE events ({columns}, ts AS TO_TIMESTAMP_LTZ(id, 0), WATERMARK FOR ts AS ts)
             WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json');"
        )
}

fn upsert_table(name: &str, columns: &str) -> String {
    format!("CREATE TABLE {name} ({columns}, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'upsert-kafka',
           'topic' = '{name}', 'key.format' = 'json', 'value.format' = 'json');")
}

/// A sink and its `INSERT`. The first item is the key.
fn insert(sink: &str, items: &str, from: &str) -> String {
    let columns: String = (1..items.split(',').count())
        .map(|it| format!(", c{it} BIGINT"))
        .collect();
    upsert_table(sink, &format!("id BIGINT{columns}"))
        + &format!("INSERT INTO {sink} SELECT {items} {from};")
}

fn cluster(statements: &str, incarnation: u64) -> TestCluster {
    let job = Job {
        generation: 1,
        replicas: 2,
        sql: tables() + statements,
        ..Job::default()
    };
    TestCluster::with_config(job, Config::new(String::new(), "job".into(), incarnation))
}

/// A job that has seen orders of 100 and 10.
fn start(statements: &str) -> TestCluster {
    let mut test = cluster(statements, 1);
    test.kafka.create_topic("orders", 1);
    test.kafka.create_topic("customers", 1);
    write(&mut test, "customers", 1, Some(json!({"id": 1, "k": 1})));
    order(&mut test, 1, Some(100));
    order(&mut test, 2, Some(10));
    test
}

fn write(test: &mut TestCluster, topic: &str, id: i64, value: Option<Value>) {
    let key = json!({"id": id}).to_string();
    let value = value.map(|it| it.to_string().into_bytes());
    test.kafka
        .append(topic, 0, Some(key.as_bytes()), value.as_deref(), 0);
    test.checkpoint();
}

fn order(test: &mut TestCluster, id: i64, amount: Option<i64>) {
    write(
        test,
        "orders",
        id,
        amount.map(|it| json!({"id": id, "k": 1, "amount": it, "tax": it / 10})),
    );
}

#[track_caller]
fn edit(test: &mut TestCluster, statements: &str) {
    test.edit(|job| job.sql = tables() + statements);
    assert_eq!(test.cluster.metadata().refusal, None);
}

/// The latest row of a key, without the key. Empty after a tombstone.
fn row(test: &TestCluster, topic: &str, id: i64) -> String {
    let key = json!({"id": id}).to_string();
    let mut records = test.kafka.read_committed(topic).into_iter();
    let last = records
        .rfind(|it| it.key.as_deref() == Some(key.as_bytes()))
        .unwrap();
    let row = last
        .value
        .map_or(Value::Null, |it| serde_json::from_slice(&it).unwrap());
    Vec::from_iter((1..).map_while(|it| Some(row.get(format!("c{it}"))?.to_string()))).join(" ")
}

#[test]
fn aggregates_added_on_a_join_ignore_the_retractions_of_earlier_rows() {
    for from in [
        JOINED.to_owned(),
        format!("{JOINED} HAVING SUM(amount) > 0"),
    ] {
        let mut test = start(&insert("totals", "c.k, SUM(amount)", &from));
        edit(
            &mut test,
            &insert("totals", "c.k, MAX(amount), SUM(amount), COUNT(*)", &from),
        );
        order(&mut test, 3, Some(40));
        assert_eq!(row(&test, "totals", 1), "40 150 3");

        let items = "c.k, MAX(amount), SUM(amount), COUNT(*), AVG(amount), AVG(tax), SUM(tax)";
        edit(&mut test, &insert("totals", items, &from));
        order(&mut test, 4, Some(30));
        assert_eq!(row(&test, "totals", 1), "40 180 4 45 3 3");
        test.restart(1);
        order(&mut test, 1, None);
        order(&mut test, 3, None);
        assert_eq!(row(&test, "totals", 1), "30 40 2 20 3 3");
        test.scale(3);
        write(&mut test, "customers", 1, Some(json!({"id": 1, "k": 2})));
        assert_eq!(row(&test, "totals", 1), "");
        assert_eq!(row(&test, "totals", 2), "30 40 2 20 3 3");
        order(&mut test, 2, Some(50));
        assert_eq!(row(&test, "totals", 2), "50 80 2 40 4 8");
    }
}

#[test]
fn open_windows_gain_an_aggregate() {
    for window in [
        "TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '10' SECOND)",
        "HOP(TABLE events, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)",
        "CUMULATE(TABLE events, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)",
        "SESSION(TABLE events PARTITION BY k, DESCRIPTOR(ts), INTERVAL '5' SECOND)",
    ] {
        for items in ["k, SUM(amount)", "k, SUM(DISTINCT amount)"] {
            let from = format!("FROM {window} GROUP BY k, window_start, window_end");
            let mut test = start(&insert("totals", items, &from));
            edit(
                &mut test,
                &insert("totals", &format!("{items}, MAX(tax), COUNT(*)"), &from),
            );
            order(&mut test, 3, Some(40));
            order(&mut test, 60, Some(0));
            assert_eq!(row(&test, "totals", 1), "150 4 3", "{items} {window}");
        }
    }
}

#[test]
fn a_new_insert_rereads_updating_tables_once() {
    let first = insert("totals", "c.k, SUM(amount)", JOINED);
    let second = insert("taxes", "c.k, SUM(tax)", JOINED);
    let mut test = start(&first);
    edit(&mut test, &format!("{second}{first}"));
    order(&mut test, 2, Some(20));
    assert_eq!(
        [row(&test, "totals", 1), row(&test, "taxes", 1)],
        ["120", "12"]
    );
    edit(&mut test, &second);
    order(&mut test, 1, None);
    assert_eq!(
        [row(&test, "totals", 1), row(&test, "taxes", 1)],
        ["120", "2"]
    );
}

#[test]
fn an_upsert_table_gains_a_column_at_its_end() {
    let first = insert("totals", "c.k, SUM(amount)", JOINED);
    let rereading = insert("taxes", "c.k, SUM(tax)", JOINED);
    let mut test = start(&first);
    edit(&mut test, &format!("{rereading}{first}"));
    order(&mut test, 2, Some(20));

    let sql = tables() + &rereading + &insert("totals", "c.k, SUM(amount), SUM(tip)", JOINED);
    test.edit(|job| job.sql = sql.replacen("amount BIGINT", "tip BIGINT, amount BIGINT", 1));
    let refusal = format!("{:?}", test.cluster.metadata().refusal);
    assert!(refusal.contains("only at the end"), "{refusal}");
    test.edit(|job| job.sql = sql.replacen("amount BIGINT", "amount BIGINT, tip BIGINT", 1));
    assert_eq!(test.cluster.metadata().refusal, None);

    let tipped = json!({"id": 2, "k": 1, "amount": 30, "tax": 3, "tip": 7});
    write(&mut test, "orders", 2, Some(tipped));
    let rows = |test: &TestCluster| ["totals", "taxes"].map(|topic| row(test, topic, 1));
    assert_eq!(rows(&test), ["130 7", "13"]);
    test.restart(1);
    order(&mut test, 1, None);
    assert_eq!(rows(&test), ["30 7", "3"]);
}

#[test]
fn an_insert_in_front_does_not_take_the_state_of_a_similar_one() {
    let first = insert("totals", "k, SUM(amount)", "FROM events GROUP BY k");
    let mut test = start(&first);
    let second = "INSERT INTO totals SELECT -k, SUM(amount) FROM events WHERE tax > 1 GROUP BY k;";
    edit(
        &mut test,
        &first.replace("INSERT", &format!("{second} INSERT")),
    );
    order(&mut test, 3, Some(40));
    assert_eq!([1, -1].map(|id| row(&test, "totals", id)), ["150", "40"]);
}

#[test]
fn an_added_aggregate_survives_a_savepoint() {
    let mut test = start(&insert("totals", "c.k, SUM(amount)", JOINED));
    let edited = insert("totals", "c.k, SUM(amount), MAX(tax)", JOINED);
    order(&mut test, 3, Some(40));
    test.edit(|job| job.sql = tables() + &edited);
    order(&mut test, 4, Some(20));

    let Ok(Response::Savepoint(savepoint)) = test.request(0, Request::Savepoint) else {
        panic!()
    };
    let mut restored = cluster(&edited, 10);
    restored
        .cluster
        .restore(&savepoint, &test.cluster.checkpoints)
        .unwrap();
    std::mem::swap(&mut restored.kafka, &mut test.kafka);
    order(&mut restored, 1, None);
    assert_eq!(row(&restored, "totals", 1), "70 2");
}

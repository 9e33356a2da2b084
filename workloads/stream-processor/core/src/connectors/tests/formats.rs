//! Records with no row or several, from topic to topic.

use quorate_stream_sql::Mode;
use quorate_wire::stream_processor::Job;

use crate::embedded::TestCluster;

/// Copies the records of a table to a `debezium-json` topic. Returns its changes, and the number of
/// dead letters. An empty text stands for a tombstone.
fn copy(columns: &str, options: &str, records: &[&str]) -> (String, usize) {
    let sql = format!(
        "CREATE TABLE input ({columns}) WITH ('connector' = 'kafka', 'topic' = 'in', {options});
         CREATE TABLE output WITH ('connector' = 'kafka', 'topic' = 'out', 'format' = 'debezium-json')
         AS SELECT a, b FROM input;"
    );
    quorate_stream_sql::compile(&sql).unwrap();
    let job = Job {
        generation: 1,
        replicas: 1,
        sql,
        dead_letter_topic: Some("dead".into()),
        ..Job::default()
    };
    let mut test = TestCluster::new(job, Mode::Resource);
    test.kafka.create_topic("in", 1);
    // The changes stay in order only if all go to one of these partitions.
    test.kafka.create_topic("out", 2);
    test.settle();
    for record in records {
        test.kafka.append(
            "in",
            0,
            None,
            (!record.is_empty()).then_some(record.as_bytes()),
            0,
        );
        test.run_for(1000);
    }
    test.checkpoint();
    let changes = test.kafka.read_committed("out").into_iter().map(|record| {
        let event: serde_json::Value = serde_json::from_slice(&record.value.unwrap()).unwrap();
        let (sign, row) = if event["op"] == "c" {
            ('+', &event["after"])
        } else {
            ('-', &event["before"])
        };
        format!("{sign}{},{}", row["a"], row["b"])
    });
    (
        Vec::from_iter(changes).join(" "),
        test.kafka.read_committed("dead").len(),
    )
}

#[test]
fn a_json_array_gives_all_of_its_rows_or_none() {
    let records = [
        r#"[{"a":1},{"a":2,"b":3}]"#,
        "[]",
        r#"[{"a":4},{"a":"x"}]"#,
        r#"[{"a":5},{"b":1}]"#,
        "\0\0\0\0\x07{\"a\":6}",
    ];
    let columns = "a INT, b INT, t AS TO_TIMESTAMP_LTZ(a, 0), WATERMARK FOR t AS t";
    assert_eq!(
        copy(columns, "'format' = 'json'", &records),
        ("+1,null +2,3 +6,null".into(), 2)
    );
}

#[test]
fn csv_skips_unused_fields_and_comments() {
    let records = [
        "\"x,\",1,\"y\"\"\n\"\r\n",
        "# note",
        ",,",
        "x,1",
        "x,1,y,z",
        "x,1,\"y",
        "x,y,z",
        "x,1,y\nx,2,y",
    ];
    let options = "'format' = 'csv', 'csv.allow-comments' = 'true'";
    assert_eq!(
        copy("unused STRING, a INT, b STRING", options, &records),
        (r#"+1,"y\"\n" +null,"""#.into(), 5)
    );
}

#[test]
fn debezium_events_need_their_old_row_only_without_a_primary_key() {
    let records = [
        r#"{"op":"r","after":{"a":1,"b":1}}"#,
        r#"{"op":"u","before":{"a":1,"b":1},"after":{"a":2,"b":1}}"#,
        r#"{"op":"u","before":null,"after":{"a":2,"b":5}}"#,
        r#"{"op":"x"}"#,
        r#"{"op":"d","before":{"a":2,"b":1}}"#,
        "",
    ];
    let options = "'format' = 'debezium-json', 'debezium-json.whole-rows-without-repeats' = 'true'";
    let copy = |columns| copy(columns, options, &records);
    assert_eq!(copy("a INT, b INT"), ("+1,1 -1,1 +2,1 -2,1".into(), 2));
    assert_eq!(
        copy("a INT PRIMARY KEY NOT ENFORCED, b INT"),
        ("+1,1 -1,1 +2,1 -2,1 +2,5 -2,5".into(), 1)
    );
}

#[test]
fn debeziums_placeholder_keeps_the_stored_value_or_makes_a_dead_letter() {
    let records = [
        r#"{"op":"c","after":{"k":1,"a":1,"b":"long"}}"#,
        r#"{"op":"u","before":null,"after":{"k":1,"a":2,"b":"__debezium_unavailable_value"}}"#,
        r#"{"op":"u","before":null,"after":{"k":2,"a":3,"b":"__debezium_unavailable_value"}}"#,
    ];
    let columns = "k INT PRIMARY KEY NOT ENFORCED, a INT, b STRING";
    assert_eq!(
        copy(columns, "'format' = 'debezium-json'", &records),
        (r#"+1,"long" -1,"long" +2,"long""#.into(), 1)
    );
}

#[test]
fn a_debezium_event_with_its_schema_has_metadata() {
    let event = r#"{"schema":{},"payload":{"op":"c","after":{"k":1},"source":{"table":"t","ts_ms":1},"ts_ms":2000}}"#;
    let columns = "k INT PRIMARY KEY NOT ENFORCED, a TIMESTAMP(3) METADATA FROM 'value.ingestion-timestamp', b STRING METADATA FROM 'value.source.table'";
    let options = "'format' = 'debezium-json', 'debezium-json.schema-include' = 'true'";
    assert_eq!(
        copy(columns, options, &[event, "{}"]),
        (r#"+"1970-01-01 00:00:02","t""#.into(), 1)
    );
}

#[test]
fn all_fields_of_a_debezium_events_source_are_metadata() {
    let event = r#"{"op":"c","after":{"k":1},"source":{"table":"t","lsn":7}}"#;
    let columns = "k INT PRIMARY KEY NOT ENFORCED, m MAP<STRING, STRING> METADATA FROM 'value.source.properties', a AS m['lsn'], b STRING METADATA FROM 'value.source.table'";
    let copied = copy(columns, "'format' = 'debezium-json'", &[event]);
    assert_eq!(copied, (r#"+"7","t""#.into(), 0));
}

/// Flink 2.3.0 reads the same rows.
#[test]
fn csv_that_ignores_parse_errors_skips_only_a_record_with_too_many_fields() {
    let records = [
        " 3 , b , 4",
        "5,a",
        "6,a,7,8",
        "7,a,x",
        "9, \"a\" ,1",
        "10,a,1,",
    ];
    let options = "'format' = 'csv', 'csv.ignore-parse-errors' = 'true'";
    let (rows, _) = copy("n INT, a STRING, b INT", options, &records);
    assert_eq!(rows, r#"+" b ",4 +"a",null +"a",null +" \"a\" ",1 +"a",1"#);
}

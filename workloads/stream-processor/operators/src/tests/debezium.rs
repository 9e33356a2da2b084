//! Debezium's placeholders and declared types, from the event's bytes to the sink.

use quorate_stream_sql::{DataType as Type, Format, Value};
use serde_json::{Value as Json, json};

use super::job::Job;
use crate::Rejection;
use crate::formats::debezium::{EventDecoder, event_encoder, event_encoding};
use crate::formats::{Decoder, FormatError, Resolved, SchemaRequest, SchemaResponse, Schemas};

const PLACEHOLDER: &str = "__debezium_unavailable_value";
const BASE64: &str = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==";
const UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";
const LONG: &str = "a text that is stored out of line";
const KEY: &str = ", PRIMARY KEY (id) NOT ENFORCED";
const JSON: &str =
    "'format' = 'debezium-json', 'debezium-json.whole-rows-without-repeats' = 'true'";
const AVRO: &str = "'format' = 'debezium-avro-confluent', \
                    'debezium-avro-confluent.whole-rows-without-repeats' = 'true'";

fn job(data_type: &str, key: &str, options: &str, query: &str) -> Job {
    Job::of_script(&format!(
        "CREATE TABLE t (id INT, n INT, body {data_type}{key})
         WITH ('connector' = 'kafka', 'topic' = 't', {options}); {query}"
    ))
}

fn text_job(key: &str) -> Job {
    job("STRING", key, JSON, "SELECT * FROM t")
}

fn row(n: u32, body: impl Into<Json>) -> Json {
    json!({ "id": 1, "n": n, "body": body.into() })
}

fn create(after: Json) -> Json {
    json!({ "op": "c", "after": after })
}

fn update(before: Json, after: Json) -> Json {
    json!({ "op": "u", "before": before, "after": after })
}

/// The event in Avro, and a cache with its schema.
fn to_avro(job: &Job, event: &Json) -> (Vec<u8>, Schemas) {
    let value = &job.plan().kafka_tables()[0].value;
    let mut encoding = event_encoding(value);
    encoding.format = Format::Json(Default::default());
    let mut schemas = Schemas::default();
    let mut row = vec![Value::Null; encoding.fields.len()];
    Decoder::new(&encoding, None)
        .decode(event.to_string().as_bytes(), &mut row, &schemas)
        .unwrap();
    let encoder = event_encoder(value, Some("r"));
    let request = encoder.pending(&schemas).unwrap();
    let SchemaRequest::Register { schema, .. } = request.clone() else {
        panic!("{request:?}")
    };
    let fetch = SchemaRequest::Fetch {
        registry: "r".into(),
        id: 7,
    };
    for (request, resolved) in [
        (request, Resolved::Id(7)),
        (fetch, Resolved::Schema(schema, Default::default())),
    ] {
        let result = Ok(resolved);
        schemas.insert(SchemaResponse { request, result }).unwrap();
    }
    let mut bytes = Vec::new();
    encoder.encode(&row, &mut bytes, &schemas).unwrap();
    (bytes, schemas)
}

/// Returns the changes that reach the sink, or the error of the decoder or of an operator.
fn send(job: &mut Job, event: Json) -> Result<String, String> {
    let table = job.plan().kafka_tables()[0];
    let (bytes, schemas) = match table.value.format {
        Format::Avro(_) => to_avro(job, &event),
        _ => (event.to_string().into(), Schemas::default()),
    };
    let base = vec![Value::Null; table.value.fields.len()];
    let mut changes = Vec::new();
    let mut decoder = EventDecoder::new(table, Some("r")).unwrap();
    match decoder.decode(&bytes, base, &schemas, &mut changes) {
        Err(FormatError::Invalid(error)) => return Err(error),
        other => assert_eq!(other, Ok(None)),
    }
    changes.into_iter().for_each(|it| job.send_change(it));
    match job.rejected.pop() {
        Some(Rejection::Failed(error) | Rejection::Incomplete(error)) => {
            assert_eq!(job.changes(), "");
            Err(error)
        }
        _ => Ok(job.changes()),
    }
}

#[track_caller]
fn assert_refused(result: Result<String, String>, column: &str) {
    let error = result.unwrap_err();
    let has_cure = error.contains("REPLICA IDENTITY FULL");
    assert!(
        has_cure && error.contains(&format!("value of `{column}`")),
        "{error}"
    );
}

#[track_caller]
fn assert_kept(data_type: &str, options: &str, value: &Json, placeholder: &Json) {
    let mut job = job(data_type, KEY, options, "SELECT * FROM t");
    let inserted = send(&mut job, create(row(1, value.clone()))).unwrap();
    let body = inserted.strip_prefix("+I 1,1,").unwrap();
    job.restart(None);
    assert_eq!(
        send(&mut job, update(Json::Null, row(2, placeholder.clone()))),
        Ok(format!("-U 1,1,{body}; +U 1,2,{body}")),
        "{placeholder} for {data_type} with {options}"
    );
}

#[test]
fn each_form_of_the_placeholder_keeps_the_stored_value() {
    let numbers = json!(PLACEHOLDER.as_bytes());
    let dates = PLACEHOLDER.bytes().map(|days| {
        let date = crate::cast(&Value::Int(days.into()), &Type::Date, &Type::String).unwrap();
        Json::from(date.as_str())
    });
    let hstore = json!({ PLACEHOLDER: PLACEHOLDER });
    let cases = [
        ("STRING", json!("x"), json!(PLACEHOLDER)),
        ("STRING NOT NULL", json!("x"), json!(BASE64)),
        ("STRING", json!("x"), json!(hstore.to_string())),
        ("STRING", json!("x"), json!([PLACEHOLDER])),
        ("STRING", json!("x"), numbers.clone()),
        ("BYTES", json!("eA=="), json!(BASE64)),
        ("ARRAY<STRING>", json!(["x"]), json!([PLACEHOLDER])),
        ("ARRAY<STRING>", json!(["x"]), json!([UUID])),
        ("ARRAY<BYTES>", json!(["eA=="]), json!([BASE64])),
        ("ARRAY<SMALLINT>", json!([1]), numbers.clone()),
        ("ARRAY<INT>", json!([1]), numbers.clone()),
        ("ARRAY<BIGINT>", json!([1]), numbers.clone()),
        ("ARRAY<DOUBLE>", json!([1]), numbers.clone()),
        ("ARRAY<DECIMAL(10, 2)>", json!([1]), numbers),
        ("ARRAY<DATE>", json!(["2026-01-01"]), dates.collect()),
        ("MAP<STRING, STRING>", json!({ "k": "v" }), hstore),
    ];
    for (data_type, value, placeholder) in &cases {
        assert_kept(data_type, JSON, value, placeholder);
        assert_kept(data_type, AVRO, value, placeholder);
    }
    // With `binary.handling.mode=base64`. It must not become a null as a malformed field.
    let lenient = format!("{JSON}, 'debezium-json.ignore-parse-errors' = 'true'");
    for options in [JSON, &lenient] {
        assert_kept("BYTES", options, &json!("eA=="), &json!(PLACEHOLDER));
    }
}

#[test]
fn a_value_that_only_resembles_the_placeholder_is_data() {
    for (data_type, value) in [
        ("STRING", json!(format!("{PLACEHOLDER}!"))),
        ("STRING", json!(UUID)),
        ("ARRAY<STRING>", json!([PLACEHOLDER, "x"])),
        ("ARRAY<STRING>", json!([])),
        ("ARRAY<INT>", json!([95, 95])),
    ] {
        let mut job = job(data_type, KEY, JSON, "SELECT * FROM t");
        send(&mut job, create(row(1, value))).unwrap();
    }
}

#[test]
fn a_connectors_own_placeholder_replaces_the_default() {
    for (format, setting) in [(JSON, "n/a"), (AVRO, "hex:6e2F61")] {
        let name = format.split('\'').nth(3).unwrap();
        let options = format!("{format}, '{name}.unavailable.value.placeholder' = '{setting}'");
        assert_kept("STRING", &options, &json!(PLACEHOLDER), &json!("n/a"));
        assert_kept("ARRAY<INT>", &options, &json!([1]), &json!([110, 47, 97]));
    }
}

#[test]
fn filters_and_projections_see_the_stored_value() {
    let query = "SELECT CHAR_LENGTH(body) FROM t WHERE n > 1 AND body LIKE 'xx%'";
    let mut job = job("STRING", KEY, JSON, query);
    let first = send(&mut job, create(row(1, "x".repeat(6400))));
    assert_eq!(first.unwrap(), "");
    let second = send(&mut job, update(Json::Null, row(2, PLACEHOLDER)));
    assert_eq!(second.unwrap(), "+U 6400");
}

#[test]
fn the_value_in_before_replaces_the_placeholder() {
    let event = || update(row(1, LONG), row(2, PLACEHOLDER));
    assert_eq!(
        send(&mut text_job(KEY), event()),
        Ok(format!("+I 1,2,{LONG}"))
    );
    let mut job = text_job("");
    send(&mut job, create(row(1, LONG))).unwrap();
    assert_eq!(
        send(&mut job, event()),
        Ok(format!("-U 1,1,{LONG}; +U 1,2,{LONG}"))
    );
}

#[test]
fn what_a_partial_before_has_for_the_column_does_not_replace_the_stored_value() {
    for filler in [Json::Null, json!(""), json!("{}"), json!(PLACEHOLDER)] {
        let mut job = text_job(KEY);
        send(&mut job, create(row(1, LONG))).unwrap();
        assert_eq!(
            send(
                &mut job,
                update(row(1, filler.clone()), row(2, PLACEHOLDER))
            ),
            Ok(format!("-U 1,1,{LONG}; +U 1,2,{LONG}"))
        );
        let delete = json!({ "op": "d", "before": row(2, filler) });
        assert_eq!(send(&mut job, delete), Ok(format!("-D 1,2,{LONG}")));
    }
}

#[test]
fn a_placeholder_without_an_earlier_value_fails_the_row() {
    let mut job = text_job(KEY);
    // The connector writes a change of the key as a delete and a create.
    assert_refused(send(&mut job, create(row(1, PLACEHOLDER))), "body");
    assert_refused(
        send(&mut job, update(Json::Null, row(2, PLACEHOLDER))),
        "body",
    );
    assert_eq!(job.state_entries(), 0);
    for event in [
        create(row(1, PLACEHOLDER)),
        update(row(1, PLACEHOLDER), row(2, LONG)),
        update(row(1, Json::Null), row(2, PLACEHOLDER)),
        json!({ "op": "d", "before": row(1, PLACEHOLDER) }),
    ] {
        assert_refused(send(&mut text_job(""), event), "body");
    }
}

#[test]
fn a_placeholder_in_the_key_needs_the_value_in_before() {
    let mut job = text_job(", PRIMARY KEY (body) NOT ENFORCED");
    send(&mut job, create(row(1, "k"))).unwrap();
    assert_refused(
        send(&mut job, update(Json::Null, row(2, PLACEHOLDER))),
        "body",
    );
    let result = send(
        &mut job,
        update(json!({ "body": "k" }), row(2, PLACEHOLDER)),
    );
    assert_eq!(result.unwrap(), "-U 1,1,k; +U 1,2,k");
}

#[test]
fn a_placeholder_in_an_unused_column_fails_nothing() {
    for key in [KEY, ""] {
        let mut job = job("STRING", key, JSON, "SELECT id, n FROM t");
        assert_eq!(
            send(&mut job, create(row(1, PLACEHOLDER))).unwrap(),
            "+I 1,1"
        );
    }
}

/// Reads `body` from an event as Kafka Connect writes it, and returns it as text.
fn read_declared(schema: &Json, value: &Json, data_type: &str) -> Result<String, String> {
    let mut body = schema.clone();
    body["field"] = "body".into();
    let after = json!({ "type": "struct", "field": "after", "fields": [body] });
    let schema = json!({ "type": "struct", "fields": [after] });
    let event = json!({ "schema": schema, "payload": create(row(1, value.clone())) });
    let options = format!("{JSON}, 'debezium-json.schema-include' = 'true'");
    let mut job = job(
        data_type,
        KEY,
        &options,
        "SELECT CAST(body AS STRING) FROM t",
    );
    send(&mut job, event).map(|it| it["+I ".len()..].to_owned())
}

#[test]
fn values_are_decoded_by_their_declared_types() {
    let decimal = |scale: &str| json!({ "name": "org.apache.kafka.connect.data.Decimal", "parameters": { "scale": scale } });
    let time = |name: &str| json!({ "name": format!("io.debezium.time.{name}") });
    let variable = json!({ "name": "io.debezium.data.VariableScaleDecimal", "type": "struct" });
    let connect_date = json!({ "name": "org.apache.kafka.connect.data.Date" });
    let dates = json!({ "type": "array", "items": time("Date") });
    let micros = json!(1_769_862_896_789_012_i64);
    #[rustfmt::skip]
    let cases = [
        (decimal("2"), json!("AIk="), "DECIMAL(10, 2)", Some("1.37")),
        (decimal("2"), json!("/3c="), "DECIMAL(10, 1)", Some("-1.4")),
        (decimal("2"), json!("AIk="), "DOUBLE", Some("1.37")),
        (decimal("2"), json!("AIk="), "STRING", Some("1.37")),
        (decimal("0"), json!("1234"), "BIGINT", Some("-2658824")),
        (decimal("2"), json!(1234), "DECIMAL(10, 2)", Some("1234.00")),
        (decimal("2"), json!("AIk="), "DECIMAL(2, 2)", None),
        (decimal("2"), json!("AIk="), "BIGINT", None),
        (decimal("2"), json!(1.5), "INT", None),
        (decimal("2"), json!(1e18), "BIGINT", Some("1000000000000000000")),
        (decimal("2000000000"), json!("AIk="), "DOUBLE", None),
        (variable.clone(), json!({ "scale": 3, "value": "AIk=" }), "DECIMAL(10, 4)", Some("0.1370")),
        (variable, json!({ "scale": -1, "value": "AIk=" }), "INT", Some("1370")),
        (time("Date"), json!(20484), "DATE", Some("2026-01-31")),
        (connect_date, json!(-1), "DATE", Some("1969-12-31")),
        (dates, json!([0, null]), "ARRAY<DATE>", Some("[1970-01-01, NULL]")),
        (time("MicroTime"), json!(3_723_000_000_i64), "TIME", Some("01:02:03")),
        (time("Timestamp"), json!(-1), "TIMESTAMP(3)", Some("1969-12-31 23:59:59.999")),
        (time("MicroTimestamp"), micros.clone(), "TIMESTAMP(6)", Some("2026-01-31 12:34:56.789012")),
        (time("MicroTimestamp"), micros, "BIGINT", Some("1769862896789012")),
        (time("MicroTimestamp"), json!(i64::MAX / 2), "TIMESTAMP(6)", None),
        (time("MicroTimestamp"), json!(i64::MAX), "TIMESTAMP(6)", Some("9999-12-31 23:59:59.999999")),
        (time("ZonedTimestamp"), json!("-infinity"), "TIMESTAMP_LTZ(3)", Some("0000-01-01 00:00:00.000")),
        (time("Date"), json!(2_146_033_000), "DATE", Some("9999-12-31")),
        (time("Date"), json!(-2_147_472_692), "DATE", Some("9999-12-31")),
        (time("Date"), json!(-2_147_472_691), "DATE", Some("0000-01-01")),
        (time("Date"), json!(-622_191_234), "DATE", Some("9999-12-31")),
        (time("Date"), json!(-625_821_272), "DATE", Some("0000-01-01")),
        (time("Timestamp"), json!(9_223_372_036_825_200_i64), "TIMESTAMP(3)", Some("9999-12-31 23:59:59.999")),
        (time("Timestamp"), json!(-9_223_372_036_832_400_i64), "TIMESTAMP(3)", Some("0000-01-01 00:00:00.000")),
        (time("NanoTimestamp"), json!(1500), "TIMESTAMP(6)", Some("1970-01-01 00:00:00.000001")),
        (time("ZonedTimestamp"), json!("2026-01-31T12:34:56.000001Z"), "TIMESTAMP_LTZ(6)", Some("2026-01-31 12:34:56.000001")),
    ];
    for (schema, value, data_type, expected) in cases {
        let read = read_declared(&schema, &value, data_type);
        assert_eq!(
            read.as_deref().ok(),
            expected,
            "{value} as {data_type}: {read:?}"
        );
    }
}

#[test]
fn the_error_for_an_event_without_a_schema_names_the_connectors_setting() {
    let mut job = job("DECIMAL(10, 2)", KEY, JSON, "SELECT * FROM t");
    let error = send(&mut job, create(row(1, "AIk="))).unwrap_err();
    assert!(error.contains("schemas.enable=true"), "{error}");
}

#[test]
fn an_avro_event_has_the_columns_of_its_schema_and_may_have_an_infinite_date() {
    let date = json!({ "type": "int", "connect.name": "io.debezium.time.Date" });
    let fields = json!([{ "name": "id", "type": "int" }, { "name": "body", "type": date }]);
    let after = json!(["null", { "type": "record", "name": "Value", "fields": fields }]);
    let fields = json!([{ "name": "after", "type": after }, { "name": "op", "type": "string" }]);
    let schema = json!({ "type": "record", "name": "Envelope", "fields": fields });
    let mut schemas = Schemas::default();
    let request = SchemaRequest::Fetch {
        registry: "r".into(),
        id: 7,
    };
    let result = Ok(Resolved::Schema(schema.to_string(), Default::default()));
    schemas.insert(SchemaResponse { request, result }).unwrap();
    // The schema's ID, the second branch, the ID 1, the date -2147472692, and the operation.
    let event = b"\0\0\0\0\x07\x02\x02\xe7\xd4\xfe\xff\x0f\x02c";

    let mut job = job("DATE", KEY, AVRO, "SELECT CAST(body AS STRING) FROM t");
    let mut decoder = EventDecoder::new(job.plan().kafka_tables()[0], Some("r")).unwrap();
    let mut changes = Vec::new();
    let decoded = decoder.decode(event, vec![Value::Null; 3], &schemas, &mut changes);
    assert_eq!(decoded, Ok(None));
    assert_eq!(*decoder.take_schema_columns().unwrap(), ["id", "body"]);
    job.send_change(changes.remove(0));
    assert_eq!(job.changes(), "+I 9999-12-31");
}

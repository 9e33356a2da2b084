//! Known encodings, round trips and malformed records. A process test compares Avro with fastavro.

use quorate_stream_sql::{AvroOptions, DataType as T, JsonOptions};

use super::*;

const ALL_TYPES: &str = r#"{"a":true,"b":-128,"c":9223372036854775807,"d":0.1,"e":"-Infinity","f":-12345678901234567890123456789012345.670,"g":"é\"\n","h":"AP8=","i":"1969-12-31","j":"01:02:03.04","k":"1969-12-31 23:59:59.999","l":"2024-02-29 00:00:00.000001Z","m":[1.28,null,-0.01],"n":{"x":[],"y":null},"o":{"a":1}}"#;

fn fields(types: &[T]) -> Vec<Field> {
    ('a'..)
        .zip(types)
        .map(|(name, it)| Field::new(&name.to_string(), it.clone()))
        .collect()
}

fn all_types() -> Vec<Field> {
    let array = T::Array(T::Decimal(4, 2).into());
    fields(&[
        T::Boolean,
        T::TinyInt,
        T::BigInt,
        T::Float,
        T::Double,
        T::Decimal(38, 3),
        T::String,
        T::Bytes,
        T::Date,
        T::Time(3),
        T::Timestamp(3),
        T::TimestampLtz(6),
        array.clone(),
        T::Map(T::String.into(), array.into()),
        T::Row(fields(&[T::Int]).into()),
    ])
}

fn encoding(format: Format, fields: Vec<Field>) -> Encoding {
    Encoding {
        format,
        columns: (0..fields.len()).collect(),
        fields,
    }
}

fn json(fields: Vec<Field>) -> Encoding {
    encoding(Format::Json(JsonOptions::default()), fields)
}

fn avro(fields: Vec<Field>) -> Encoding {
    encoding(
        Format::Avro(AvroOptions {
            url: None,
            subject: "s".into(),
            reader_schema: None,
        }),
        fields,
    )
}

/// A cache in which `schema` has the ID 7.
fn schemas(schema: &str) -> Schemas {
    let mut schemas = Schemas::default();
    let request = SchemaRequest::Fetch {
        registry: "r".into(),
        id: 7,
    };
    let result = Ok(Resolved::Schema(schema.into(), BTreeMap::new()));
    schemas.insert(SchemaResponse { request, result }).unwrap();
    schemas
}

/// The decoded row as JSON, or the error.
fn decode(encoding: &Encoding, bytes: &[u8], schemas: &Schemas) -> String {
    let (mut row, mut out) = (vec![Value::Null; encoding.fields.len()], Vec::new());
    if let Err(error) = Decoder::new(encoding, Some("r")).decode(bytes, &mut row, schemas) {
        return format!("{error:?}");
    }
    write_json_row(&encoding.fields, &row, &mut out);
    String::from_utf8(out).unwrap()
}

fn all_types_in_avro() -> (Vec<u8>, Schemas) {
    let mut schemas = schemas(&avro::schema_of(&all_types()));
    let (mut row, mut out) = (vec![Value::Null; all_types().len()], Vec::new());
    Decoder::new(&json(all_types()), None)
        .decode(ALL_TYPES.as_bytes(), &mut row, &schemas)
        .unwrap();
    let encoder = Encoder::new(&avro(all_types()), Some("r"));
    let request = encoder.pending(&schemas).unwrap();
    schemas
        .insert(SchemaResponse {
            request,
            result: Ok(Resolved::Id(7)),
        })
        .unwrap();
    encoder.encode(&row, &mut out, &schemas).unwrap();
    (out, schemas)
}

#[test]
fn every_type_survives_json_and_avro() {
    let (record, schemas) = all_types_in_avro();
    assert_eq!(decode(&avro(all_types()), &record, &schemas), ALL_TYPES);
    let last = avro(all_types().split_off(14));
    assert_eq!(decode(&last, &record, &schemas), r#"{"o":{"a":1}}"#);
    assert!(decode(&last, &record, &Schemas::default()).starts_with("Pending(Fetch"));
}

#[test]
fn json_values_are_converted_or_refused() {
    for (data_type, record, expected) in [
        (T::Int, r#" {"x":[{}], "\u0061": " 7"} "#, r#"{"a":7}"#),
        (T::Int, r#"{"a":-2.0}"#, ":-2}"),
        (T::Int, r#"{"a":-2.7}"#, "a is not a valid INT"),
        (T::Int, "{}", ":null}"),
        (T::Int, "\u{feff}{\"a\":1}", ":1}"),
        (
            T::String,
            r#"{"a":"\ud83d\ude00\ud83d"}"#,
            ":\"\u{1f600}\u{fffd}\"",
        ),
        (T::String, r#"{"a":[1]}"#, r#":"[1]"}"#),
        (T::Decimal(4, 2), r#"{"a":1.005e0}"#, ":1.01}"),
        (
            T::Timestamp(3),
            r#"{"a":"2024-01-01T00:00:00.1239"}"#,
            " 00:00:00.123\"",
        ),
        (T::Int, r#"{"a":2147483648}"#, "a is not a valid INT"),
        (T::BigInt, r#"{"a":-9223372036854775809}"#, "not a valid"),
        (T::Decimal(4, 2), r#"{"a":100}"#, "not a valid"),
        (T::Decimal(4, 2), r#"{"a":1e999999999}"#, "not a valid"),
        (T::Timestamp(3), r#"{"a":2024}"#, "TO_TIMESTAMP_LTZ"),
        (
            T::Timestamp(3),
            r#"{"a":"31-01-26 00:00:00"}"#,
            "not a valid",
        ),
        (T::Date, r#"{"a":"31-01-26"}"#, "not a valid"),
        (T::Boolean, r#"{"a":0}"#, ":false}"),
        (T::Boolean, r#"{"a":1}"#, ":true}"),
        (T::Boolean, r#"{"a":2}"#, "not a valid"),
        (
            T::String,
            "{\t\"x\":\"\\\\\",\n\"a\":\"\\\"\t\"}",
            r#":"\"\t"}"#,
        ),
        (T::Int, "{}{}", "trailing characters"),
        (T::Int, "", "not a JSON object"),
        (T::Int, &r#"{"x":"#.repeat(100_000), "EOF"),
    ] {
        let result = decode(
            &json(fields(&[data_type])),
            record.as_bytes(),
            &Schemas::default(),
        );
        assert!(result.contains(expected), "{expected}: {result}");
    }
}

#[test]
fn json_options_and_not_null_apply() {
    let options = JsonOptions {
        iso_8601: true,
        fail_on_missing_field: true,
        ignore_null_fields: true,
        ..JsonOptions::default()
    };
    let mut table = encoding(Format::Json(options), fields(&[T::Timestamp(3), T::Int]));
    table.fields[0].nullable = false;
    let (schemas, mut out) = (Schemas::default(), Vec::new());
    let encoder = Encoder::new(&table, None);
    assert!(
        encoder
            .encode(&[Value::Null, Value::Null], &mut out, &schemas)
            .is_err()
    );
    encoder
        .encode(&[Value::Int(0), Value::Null], &mut out, &schemas)
        .unwrap();
    assert_eq!(out, br#"{"a":"1970-01-01T00:00:00"}"#);
    assert!(decode(&table, &out, &schemas).contains("b is missing"));
    assert!(decode(&table, br#"{"a":null,"b":1}"#, &schemas).contains("a is NOT NULL"));
}

#[test]
fn ignoring_parse_errors_makes_the_innermost_malformed_value_null() {
    let options = JsonOptions {
        ignore_parse_errors: true,
        ..JsonOptions::default()
    };
    let types = [T::Int, T::Array(T::Int.into()), T::Int];
    let table = encoding(Format::Json(options), fields(&types));
    for (record, expected) in [
        (
            r#"{"a":"n/a","b":[1,{}],"c":5}"#,
            r#"{"a":null,"b":[1,null],"c":5}"#,
        ),
        (
            r#"{"a":1,"b":{"x":[2]},"c":5}"#,
            r#"{"a":1,"b":null,"c":5}"#,
        ),
        (r#"{"a":1,"b":[,"c":5}"#, "Invalid"),
    ] {
        let result = decode(&table, record.as_bytes(), &Schemas::default());
        assert!(result.starts_with(expected), "{expected}: {result}");
    }
}

#[test]
fn avro_values_are_resolved_or_refused() {
    // 1,769,862,896,789,000
    let micros = &[0x90, 0x98, 0x9d, 0x94, 0xca, 0xeb, 0xa4, 0x6];
    let debezium = |name| format!(r#"{{"type":"long","connect.name":"io.debezium.time.{name}"}}"#);
    let cases: [(&str, T, &[u8], &str); 12] = [
        (
            &debezium("MicroTimestamp"),
            T::Timestamp(6),
            micros,
            "2026-01-31 12:34:56.789",
        ),
        (
            &debezium("NanoTimestamp"),
            T::Timestamp(6),
            micros,
            "1970-01-21 11:37:42.896789",
        ),
        (r#""long""#, T::Timestamp(6), micros, "name its unit"),
        (
            r#"{"type":"int","logicalType":"date"}"#,
            T::Time(3),
            &[2],
            "cannot be read as TIME",
        ),
        (r#""int""#, T::Double, &[3], ":-2.0}"),
        (
            r#"{"type":"array","items":"int"}"#,
            T::Array(T::Int.into()),
            &[1, 2, 4, 2, 6, 0],
            ":[2,3]}",
        ),
        (r#"["string","int"]"#, T::Int, &[2, 2], ":1}"),
        (
            r#"["string","int"]"#,
            T::Int,
            &[0, 0],
            "a: the Avro type string cannot be read as INT",
        ),
        (r#""int""#, T::TinyInt, &[0x80, 2], "does not fit TINYINT"),
        (r#""int""#, T::Int, &[0, 0], "longer than its schema"),
        (
            r#"{"type":"array","items":"null"}"#,
            T::Array(T::Int.into()),
            &[0xfe, 0xff, 0xff, 0xff, 0x7f],
            "too many empty values",
        ),
        (r#""r""#, T::Row([].into()), &[], "levels deep"),
    ];
    for (written, data_type, body, expected) in cases {
        let schema =
            format!(r#"{{"type":"record","name":"r","fields":[{{"name":"a","type":{written}}}]}}"#);
        let result = decode(
            &avro(fields(&[data_type])),
            &[&[0, 0, 0, 0, 7], body].concat(),
            &schemas(&schema),
        );
        assert!(result.contains(expected), "{expected}: {result}");
    }
}

#[test]
fn a_mutated_record_is_refused_or_gives_valid_json() {
    let (record, schemas) = all_types_in_avro();
    let mut random = fastrand::Rng::with_seed(1);
    for (table, record) in [
        (avro(all_types()), record),
        (json(all_types()), ALL_TYPES.into()),
    ] {
        for length in 0..record.len() {
            assert!(decode(&table, &record[..length], &schemas).starts_with("Invalid"));
        }
        for _ in 0..3000 {
            let (mut mutated, at) = (record.clone(), random.usize(5..record.len()));
            let byte = if random.bool() {
                random.u8(..)
            } else {
                record[random.usize(..record.len())]
            };
            mutated.splice(at..at + random.usize(..2), vec![byte; random.usize(..10)]);
            let result = decode(&table, &mutated, &schemas);
            assert!(
                result.starts_with("Invalid")
                    || serde_json::from_str::<serde_json::Value>(&result).is_ok(),
                "{result}"
            );
        }
    }
}

#[test]
fn avro_fields_resolve_by_the_aliases_of_either_schema() {
    let record = |fields| format!(r#"{{"type":"record","name":"r","fields":[{fields}]}}"#);
    let written = schemas(&record(
        r#"{"name":"new","aliases":["a"],"type":"int"},{"name":"old","type":"int"}"#,
    ));
    let bytes = [0, 0, 0, 0, 7, 2, 4];
    let mut table = avro(fields(&[T::Int, T::Int, T::Int]));
    assert_eq!(
        decode(&table, &bytes, &written),
        r#"{"a":1,"b":null,"c":null}"#
    );
    table.format = Format::Avro(AvroOptions {
        url: None,
        subject: "s".into(),
        reader_schema: Some(record(
            r#"{"name":"b","aliases":["old"],"type":"int"},{"name":"c","type":"int","default":3}"#,
        )),
    });
    assert_eq!(decode(&table, &bytes, &written), r#"{"a":1,"b":2,"c":3}"#);
}

/// Each case has columns, options, a row as JSON, and the record that Flink 2.3.0 wrote for it.
/// Only the schema ID is changed.
#[test]
fn records_equal_flinks() {
    for case in include_str!("records.txt").split("\n\n") {
        let [columns, options, text, expected] = Vec::from_iter(case.lines())[..] else {
            panic!("malformed: {case}")
        };
        let sql = format!(
            "CREATE TABLE t ({columns}) WITH ('connector' = 'kafka', 'topic' = 't', {options}); INSERT INTO t SELECT * FROM t"
        );
        let plan = quorate_stream_sql::compile_with(&sql, quorate_stream_sql::Mode::Test).unwrap();
        let table = plan.kafka_tables()[0];
        let encoding = match table.debezium {
            Some(_) => debezium::event_encoding(&table.value),
            None => table.value.clone(),
        };
        let mut schemas = Schemas::default();
        let mut row = vec![Value::Null; encoding.fields.len()];
        Decoder::new(&json(encoding.fields.clone()), None)
            .decode(text.as_bytes(), &mut row, &schemas)
            .unwrap();
        let encoder = match table.debezium {
            Some(_) => debezium::event_encoder(&table.value, Some("r")),
            None => Encoder::new(&encoding, Some("r")),
        };
        if let Some(request) = encoder.pending(&schemas)
            && let SchemaRequest::Register { schema, .. } = &request
        {
            schemas = self::schemas(schema);
            schemas
                .insert(SchemaResponse {
                    request,
                    result: Ok(Resolved::Id(7)),
                })
                .unwrap();
        }
        let mut record = Vec::new();
        encoder.encode(&row, &mut record, &schemas).unwrap();
        assert_eq!(record.escape_ascii().to_string(), expected, "{options}");
        // Without a null literal, CSV reads a null string as an empty one.
        let text = if options == "'format' = 'csv'" {
            text.replace("null", "\"\"")
        } else {
            text.to_owned()
        };
        assert_eq!(decode(&encoding, &record, &schemas), text, "{options}");
        if let Some(mut events) = debezium::EventDecoder::new(table, Some("r")) {
            let mut changes = Vec::new();
            events
                .decode(
                    &record,
                    vec![Value::Null; table.value.fields.len()],
                    &schemas,
                    &mut changes,
                )
                .unwrap();
            assert_eq!(debezium::event(&table.value, &changes[0]), Ok(row));
        }
        check_mutations(&encoding, &record, &schemas);
    }
}

fn check_mutations(encoding: &Encoding, record: &[u8], schemas: &Schemas) {
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..300 {
        let mut mutated = record.to_vec();
        let at = random.usize(..record.len());
        let byte = [random.u8(..), record[random.usize(..record.len())]][random.usize(..2)];
        mutated.splice(at..at + random.usize(..2), vec![byte; random.usize(..3)]);
        let result = decode(encoding, &mutated, schemas);
        assert!(
            !result.starts_with('{') || serde_json::from_str::<serde_json::Value>(&result).is_ok(),
            "{result}"
        );
    }
}

#[test]
fn the_json_scanner_agrees_with_the_parser() {
    const BYTES: &[u8] = b"\"\\{}[],:-+.0019eEuacon \t\x0c\x1f\x7f\xc3";
    let spaced =
        r#" { "c" : -10 , "x" : [ 0.5e+1 , { } , "\u00e9" , false ] , "o" : { "a" : 0 } } "#;
    let mut rng = fastrand::Rng::with_seed(1);
    let mut scanned = 0;
    for _ in 0..30_000 {
        let mut fields = all_types();
        fields.retain(|_| rng.bool());
        let mut record = Vec::from([ALL_TYPES, spaced][rng.usize(..2)]);
        let edits = rng.u8(..3);
        for _ in 0..edits {
            let at = rng.usize(..record.len());
            let inserted = rng.choice(BYTES).copied().filter(|_| rng.u8(..4) > 0);
            record.splice(at..at + rng.usize(..2), inserted);
        }
        let table = json(fields);
        let mut row = vec![Value::Int(7); table.fields.len()];
        if json_scanner::scan_row(&record, &table, &mut row).is_none() {
            assert!(edits > 0);
            continue;
        }
        scanned += usize::from(edits > 0);
        let mut slots = vec![None; row.len()];
        let read = json::read_row(
            &record,
            &table.fields,
            &ConnectType::Plain,
            "",
            &JsonOptions::default(),
            &mut slots,
        );
        let expected = Vec::from_iter(slots.into_iter().map(Option::unwrap_or_default));
        assert_eq!(
            (Ok(None), row),
            (read, expected),
            "{}",
            record.escape_ascii()
        );
    }
    assert!(scanned > 2000, "{scanned}");
}

#[test]
fn json_strings_are_escaped_at_any_position() {
    for character in '\0'..='\u{ff}' {
        for position in 0..20 {
            let mut text = "x".repeat(19);
            text.insert(position, character);
            let mut out = Vec::new();
            write_json_row(&fields(&[T::String]), &[text.as_str().into()], &mut out);
            assert_eq!(out, serde_json::json!({ "a": text }).to_string().as_bytes());
        }
    }
}

#[test]
fn long_avro_names_are_not_copied_without_limit() {
    let long = "A".repeat(100_000);
    let items = format!(r#"{{"type":"enum","name":"{long}","symbols":["{long}"]}}"#);
    let schemas = schemas(&format!(
        r#"{{"type":"record","name":"r","fields":[{{"name":"a","type":{{"type":"array","items":{items}}}}}]}}"#
    ));
    // A block of 63 items.
    let record = [&[0, 0, 0, 0, 7, 126][..], &[0; 64]].concat();
    for (item, cause) in [(T::String, "too many"), (T::Int, "cannot be read")] {
        let error = decode(&avro(fields(&[T::Array(item.into())])), &record, &schemas);
        assert!(error.len() < 1000 && error.contains(cause), "{error:.300}");
    }
}

//! Generated tables with records in every format. A decoded row must be writable too.

use quorate_fuzzer::{Grammar, Rng, accepted, integer, mutate, pick};
use quorate_stream_sql::{KafkaTable, Mode, Operation, SourceConnector, Value, compile_with};

use super::debezium::EventDecoder;
use super::{Decoder, Encoder, Resolved, SchemaRequest, SchemaResponse, Schemas, write_json_row};

/// The SQL type, the rule of its JSON, the Avro type and logical type, and Kafka Connect's name.
const SCALARS: [[&str; 5]; 17] = [
    ["BOOLEAN", "boolean", "boolean", "", ""],
    ["TINYINT", "integer", "int", "", ""],
    ["BIGINT", "integer", "long", "", ""],
    ["FLOAT", "float", "float", "", ""],
    ["DOUBLE", "scaled", "double", "", "VariableScaleDecimal"],
    ["DECIMAL(38, 38)", "number", "bytes", "decimal", ""],
    ["DECIMAL(38, 0)", "base", "bytes", "decimal", "Decimal"],
    [
        "DECIMAL(9, 2)",
        "scaled",
        "bytes",
        "decimal",
        "VariableScaleDecimal",
    ],
    ["STRING", "text", "string", "", ""],
    ["STRING", "json", "string", "uuid", ""],
    ["BYTES", "base", "bytes", "", ""],
    ["DATE", "date", "int", "date", "Date"],
    ["TIME(3)", "time", "int", "time-millis", "Time"],
    ["TIME(0)", "time", "long", "time-micros", "NanoTime"],
    [
        "TIMESTAMP(3)",
        "timestamp",
        "long",
        "timestamp-millis",
        "Timestamp",
    ],
    [
        "TIMESTAMP(6)",
        "timestamp",
        "long",
        "timestamp-nanos",
        "MicroTimestamp",
    ],
    [
        "TIMESTAMP_LTZ(6)",
        "timestamp",
        "long",
        "timestamp-micros",
        "ZonedTimestamp",
    ],
];

/// A type and a value, in each notation.
struct Sample {
    sql_type: String,
    avro_schema: String,
    /// The members of the schema's object.
    connect_schema: String,
    json: String,
    csv: String,
    avro: Vec<u8>,
}

fn zigzag(number: i64) -> Vec<u8> {
    mutate::varint(((number << 1) ^ (number >> 63)) as u64)
}

fn scalar(rng: &mut Rng, grammar: &Grammar) -> Sample {
    let [mut sql_type, rule, avro_type, logical, name] = pick(rng, &SCALARS);
    if rng.u8(..8) == 0 {
        sql_type = pick(rng, &SCALARS)[0];
    }
    let json = match rng.u8(..8) {
        0 => grammar.generate(rng, rule),
        _ => grammar.derive(rng, rule).text,
    };
    let package = match name {
        "Decimal" => "org.apache.kafka.connect.data",
        "VariableScaleDecimal" => "io.debezium.data",
        _ => "io.debezium.time",
    };
    let scale = integer(rng);
    let length = pick(rng, &[0, 1, 2, 16, 17, 600]);
    Sample {
        sql_type: sql_type.into(),
        avro_schema: format!(
            r#"{{"type":"{avro_type}","logicalType":"{logical}","precision":38,"scale":{scale},"connect.name":"{package}.{name}"}}"#
        ),
        connect_schema: format!(r#""name":"{package}.{name}","parameters":{{"scale":"{scale}"}}"#),
        csv: json.clone(),
        json,
        avro: match avro_type {
            "boolean" => vec![rng.u8(..2)],
            "float" => rng.u32(..).to_le_bytes().into(),
            "double" => rng.u64(..).to_le_bytes().into(),
            "bytes" => [zigzag(length), vec![rng.u8(..); length as usize]].concat(),
            "string" => [zigzag(length), vec![b'1'; length as usize]].concat(),
            _ => zigzag(integer(rng)),
        },
    }
}

fn sample(rng: &mut Rng, grammar: &Grammar) -> Sample {
    let kind = rng.u8(..14);
    match kind {
        0 => return row(rng, grammar),
        4.. => return scalar(rng, grammar),
        _ => {}
    }
    let inner = sample(rng, grammar);
    let Sample {
        sql_type,
        avro_schema,
        connect_schema,
        json,
        csv,
        avro,
    } = &inner;
    match kind {
        1 => Sample {
            sql_type: format!("ARRAY<{sql_type}>"),
            avro_schema: format!(r#"{{"type":"array","items":{avro_schema}}}"#),
            connect_schema: format!(r#""type":"array","items":{{{connect_schema}}}"#),
            json: format!("[{json},{json}]"),
            csv: format!("{csv};{csv}"),
            avro: [&[4], &avro[..], avro, &[0]].concat(),
        },
        2 => Sample {
            sql_type: format!("MAP<STRING, {sql_type}>"),
            avro_schema: format!(r#"{{"type":"map","values":{avro_schema}}}"#),
            connect_schema: format!(r#""type":"map","values":{{{connect_schema}}}"#),
            json: format!(r#"{{"k":{json}}}"#),
            avro: [&b"\x02\x02k"[..], avro, &[0]].concat(),
            ..inner
        },
        _ => Sample {
            avro_schema: format!(r#"["null",{avro_schema}]"#),
            avro: [&[2], &avro[..]].concat(),
            ..inner
        },
    }
}

fn row(rng: &mut Rng, grammar: &Grammar) -> Sample {
    let fields = Vec::from_iter((0..rng.u8(1..3)).map(|_| sample(rng, grammar)));
    let list = |print: fn(usize, &Sample) -> String| {
        Vec::from_iter(fields.iter().enumerate().map(|(at, it)| print(at, it))).join(",")
    };
    Sample {
        sql_type: format!("ROW({})", list(|at, it| format!("f{at} {}", it.sql_type))),
        avro_schema: format!(
            r#"{{"type":"record","name":"R{}","fields":[{}]}}"#,
            rng.u32(..),
            list(|at, it| format!(r#"{{"name":"f{at}","type":{}}}"#, it.avro_schema))
        ),
        connect_schema: format!(
            r#""type":"struct","fields":[{}]"#,
            list(|at, it| format!(r#"{{"field":"f{at}",{}}}"#, it.connect_schema))
        ),
        json: format!("{{{}}}", list(|at, it| format!(r#""f{at}":{}"#, it.json))),
        csv: list(|_, it| it.csv.clone()),
        avro: fields.iter().flat_map(|it| it.avro.clone()).collect(),
    }
}

#[derive(Debug)]
struct Case {
    script: String,
    writer_schema: String,
    records: Vec<Vec<u8>>,
}

fn generate(rng: &mut Rng, grammar: &Grammar) -> Case {
    let Sample {
        sql_type,
        mut avro_schema,
        connect_schema,
        json,
        csv,
        avro,
    } = row(rng, grammar);
    let op = pick(rng, &["c", "u", "d", "r", "t"]);
    let event = format!(
        r#"{{"before":{json},"after":{json},"op":"{op}","source":{{"lsn":1,"txId":2,"ts_ms":{}}}}}"#,
        integer(rng)
    );
    let header = [0, 0, 0, 0, 7];
    let (format, record): (_, Vec<u8>) = match rng.u8(..11) {
        0 => ("'json'", json.into()),
        1 => (
            "'json', 'json.ignore-parse-errors' = 'true'",
            format!("[{json},{json}]").into(),
        ),
        2 => (
            "'json', 'json.timestamp-format.standard' = 'ISO-8601'",
            json.into(),
        ),
        3 => ("'csv'", csv.into()),
        4 => (
            "'csv', 'csv.escape-character' = '\\', 'csv.ignore-parse-errors' = 'true'",
            csv.into(),
        ),
        5 => (pick(rng, &["'raw'", "'avro'"]), avro),
        6 => ("'debezium-json'", event.into()),
        7 => {
            let images =
                ["before", "after"].map(|it| format!(r#"{{"field":"{it}",{connect_schema}}}"#));
            let schema = format!(r#"{{"type":"struct","fields":[{}]}}"#, images.join(","));
            let record = format!(r#"{{"schema":{schema},"payload":{event}}}"#);
            (
                "'debezium-json', 'debezium-json.schema-include' = 'true'",
                record.into(),
            )
        }
        8 => {
            let images = ["before", "after"]
                .map(|it| format!(r#"{{"name":"{it}","type":["null",{avro_schema}]}}"#));
            avro_schema = format!(
                r#"{{"type":"record","name":"E","fields":[{},{{"name":"op","type":"string"}}]}}"#,
                images.join(",")
            );
            let parts = [&header[..], &[2], &avro, &[2], &avro, &[2], op.as_bytes()];
            ("'debezium-avro-confluent'", parts.concat())
        }
        _ => ("'avro-confluent'", [&header[..], &avro].concat()),
    };
    let mut records = vec![record; 40];
    for record in &mut records[1..] {
        match str::from_utf8(record) {
            Ok(text) if rng.bool() => *record = mutate::text(rng, text).into(),
            _ => mutate::bytes(rng, record),
        }
    }
    if rng.u8(..4) == 0 {
        avro_schema = mutate::text(rng, &avro_schema);
    }
    let columns = sql_type.trim_start_matches("ROW");
    Case {
        script: format!(
            "CREATE TABLE t {columns} WITH ('connector' = 'kafka', 'topic' = 't', 'format' = {format}); SELECT * FROM t"
        ),
        writer_schema: avro_schema,
        records,
    }
}

/// The rows of all records that fit the table.
fn decode(table: &KafkaTable, case: &Case, schemas: &Schemas) -> Vec<Vec<Value>> {
    let mut decoder = Decoder::new(&table.value, Some("r"));
    let mut events = EventDecoder::new(table, Some("r"));
    let mut rows = Vec::new();
    for record in &case.records {
        let mut row = vec![Value::Null; table.value.fields.len()];
        if let Some(events) = &mut events {
            let mut changes = Vec::new();
            _ = events.decode(record, row, schemas, &mut changes);
            rows.extend(changes.into_iter().map(|change| change.row));
        } else if let Ok(parts) = decoder.split(record) {
            for part in parts.unwrap_or(vec![record]) {
                if decoder.decode(part, &mut row, schemas).is_ok() {
                    rows.push(row.clone());
                }
            }
        }
    }
    rows
}

fn check(case: &Case) -> bool {
    let Some(plan) = accepted(compile_with(&case.script, Mode::Interactive)) else {
        return false;
    };
    let Operation::Source(source) = &plan.nodes[0].operation else {
        panic!("the first node is not the source");
    };
    let SourceConnector::Kafka(kafka) = &source.connector else {
        panic!("the source is not a topic");
    };
    let encoder = Encoder::new(&kafka.table.value, Some("r"));
    let mut schemas = Schemas::default();
    let registration = encoder.pending(&schemas).map(|it| (it, Resolved::Id(8)));
    let fetch = SchemaRequest::Fetch {
        registry: "r".into(),
        id: 7,
    };
    let schema = Resolved::Schema(case.writer_schema.clone(), [].into());
    for (request, resolved) in registration.into_iter().chain([(fetch, schema)]) {
        let result = Ok(resolved);
        schemas.insert(SchemaResponse { request, result }).unwrap();
    }
    let rows = decode(&kafka.table, case, &schemas);
    for row in &rows {
        write_json_row(&kafka.table.value.fields, row, &mut Vec::new());
        _ = encoder.encode(row, &mut Vec::new(), &schemas);
    }
    !rows.is_empty()
}

#[test]
fn fuzz_records() {
    let grammar = Grammar::new(include_str!("values.grammar"));
    quorate_fuzzer::run("records", 200, |rng| generate(rng, &grammar), check);
}

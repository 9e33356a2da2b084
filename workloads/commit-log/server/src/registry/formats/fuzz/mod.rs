//! Generated schemas, pairs of similar schemas, and data to decode with them.

use base64::prelude::{BASE64_STANDARD, Engine};
use protox::prost::Message;
use protox::prost_reflect::{DynamicMessage, Kind, ReflectMessage, Value};
use quorate_fuzzer::{Grammar, Rng, integer, mutate, pick};

use super::{Encoding, Equality, Format, Imports, Parsed, STACK_BYTES};

#[derive(Debug)]
struct Case {
    texts: [String; 2],
    imports: Imports,
    /// For the data, and for the edits of a Protobuf descriptor.
    seed: u64,
}

fn fuzz(name: &str, format: Format, cases: u64, grammar: &'static str) {
    let grammar = Grammar::new(grammar);
    let generate = |rng: &mut Rng| {
        let schema = grammar.derive(rng, "schema");
        Case {
            texts: [grammar.vary(rng, &schema), schema.text],
            imports: [("other".into(), grammar.derive(rng, "import").text)].into(),
            seed: rng.u64(..),
        }
    };
    let run = || quorate_fuzzer::run(name, cases, generate, |case| check(format, case));
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    std::thread::scope(|scope| drop(thread.spawn_scoped(scope, run).unwrap()));
}

fn check(format: Format, case: &Case) -> bool {
    let rng = &mut Rng::with_seed(case.seed);
    let parse = |text: &String| Parsed::new(format, text, case.imports.clone()).ok();
    let mut schemas = Vec::from_iter(case.texts.iter().filter_map(parse));
    if let Some(Parsed::Protobuf(file)) = schemas.last() {
        let mut descriptor = file.file_descriptor_proto().transcode_to_dynamic();
        (0..rng.u8(1..4)).for_each(|_| edit(rng, &mut descriptor));
        schemas.extend(parse(&BASE64_STANDARD.encode(descriptor.encode_to_vec())));
    }
    schemas.retain(|it| it.validate().is_ok());
    for schema in &schemas {
        for equality in [Equality::Literal, Equality::Canonical, Equality::Normalized] {
            schema.comparison_key(equality);
        }
        schema.encode(Encoding::Source);
        for other in &schemas {
            _ = schema.can_read(other);
        }
        let mut data = vec![0];
        for _ in 0..12 {
            _ = schema.decode(&data);
            data.extend(match format {
                Format::Protobuf if rng.bool() => vec![rng.u8(8..64)],
                _ => mutate::varint((integer(rng) as u64) << rng.u8(..2)),
            });
        }
    }
    !schemas.is_empty()
}

/// Sets or clears one field somewhere in a descriptor, which a client may send instead of text.
fn edit(rng: &mut Rng, message: &mut DynamicMessage) {
    let fields = Vec::from_iter(message.descriptor().fields());
    let parts = fields.iter().filter(|it| it.kind().as_message().is_some());
    let parts = Vec::from_iter(parts.filter(|it| message.has_field(it)));
    if let Some(part) = rng.choice(parts).filter(|_| rng.u8(..6) != 0) {
        let part = match message.get_field_mut(part) {
            Value::List(list) => rng.choice(list).unwrap(),
            single => single,
        };
        return edit(rng, part.as_message_mut().unwrap());
    }
    let field = pick(rng, &fields);
    let names = [
        "", ".", "Root", ".Root", "a.b", "other", "default", "é", "\\", "1", "proto2",
    ];
    let value = match field.kind() {
        Kind::Int32 => Value::I32(integer(rng) as i32),
        Kind::Bool => Value::Bool(rng.bool()),
        Kind::String => Value::String(pick(rng, &names).into()),
        Kind::Enum(_) => Value::EnumNumber(rng.i32(0..20)),
        other => Value::default_value(&other),
    };
    match message.get_field_mut(&field) {
        _ if rng.u8(..4) == 0 => message.clear_field(&field),
        Value::List(list) => list.push(value),
        single => *single = value,
    }
}

#[test]
fn fuzz_avro() {
    fuzz("avro", Format::Avro, 500, include_str!("avro.grammar"));
}

#[test]
fn fuzz_json_schema() {
    let grammar = include_str!("json_schema.grammar");
    fuzz("json-schema", Format::Json, 300, grammar);
}

#[test]
fn fuzz_protobuf() {
    let grammar = include_str!("protobuf.grammar");
    fuzz("protobuf", Format::Protobuf, 40, grammar);
}

//! Tests of the parsing and compatibility of each schema format.

use base64::prelude::{BASE64_STANDARD, Engine};
use protox::prost::Message;
use protox::prost_reflect::prost_types::FileDescriptorProto;

use super::*;

/// Each case has an old schema, a new one, and whether the new one can read the old one's data.
fn check(format: Format, wrap: fn(&str) -> String, cases: &[(&str, &str, bool)]) {
    for (old, new, is_compatible) in cases {
        let [writer, reader] =
            [old, new].map(|text| Parsed::new(format, &wrap(text), Imports::new()).unwrap());
        assert_eq!(
            reader.can_read(&writer).is_ok(),
            *is_compatible,
            "{old} to {new}"
        );
        assert!(
            reader.can_read(&reader).is_ok()
                && reader.comparison_key(Equality::Normalized)
                    != writer.comparison_key(Equality::Normalized),
            "{new}"
        );
    }
}

#[test]
fn avro_follows_schema_resolution() {
    check(
        Format::Avro,
        |fields| format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#),
        &[
            ("", r#"{"name":"a","type":"int"}"#, false),
            (
                "",
                r#"{"name":"a","type":["null","R"],"default":null}"#,
                true,
            ),
            (
                r#"{"name":"a","type":["null","int"]}"#,
                r#"{"name":"a","type":"int"}"#,
                false,
            ),
        ],
    );
}

#[test]
fn protobuf_follows_the_wire_format() {
    check(
        Format::Protobuf,
        |fields| format!("syntax = 'proto3'; message M {{ {fields} }}"),
        &[
            ("int32 a = 1;", "int64 renamed = 1; M next = 2;", true),
            ("int32 a = 1;", "string a = 1;", false),
            (
                "map<string, int32> a = 1;",
                "map<string, string> a = 1;",
                false,
            ),
            (
                "int32 a = 1;",
                "oneof o { int32 a = 1; int32 b = 2; }",
                true,
            ),
            (
                "int32 a = 1; int32 b = 2;",
                "oneof o { int32 a = 1; int32 b = 2; }",
                false,
            ),
            ("message N {}", "", false),
        ],
    );
}

#[test]
fn a_json_reader_must_accept_all_that_the_writer_did() {
    check(
        Format::Json,
        |keywords| format!("{{{keywords}}}"),
        &[
            (
                r#""type":"integer","maximum":5"#,
                r#""type":["number","null"],"maximum":9"#,
                true,
            ),
            (r#""maximum":9"#, r#""maximum":5"#, false),
            ("", r#""properties":{"a":{"type":"string"}}"#, false),
            (
                r#""additionalProperties":false"#,
                r##""additionalProperties":false,"properties":{"a":{"$ref":"#"}}"##,
                true,
            ),
            (
                r#""additionalProperties":false,"properties":{"a":{}}"#,
                r#""additionalProperties":false"#,
                false,
            ),
            ("", r#""required":["a"]"#, false),
            (r#""enum":[1,2]"#, r#""enum":[1]"#, false),
            (
                r#""type":"string""#,
                r#""oneOf":[{"type":"null"},{"type":"string"}]"#,
                true,
            ),
            (r#""pattern":"a""#, r#""pattern":"b""#, false),
        ],
    );
}

#[test]
fn references_resolve_only_to_imports() {
    for (format, text, name, import) in [
        (
            Format::Avro,
            r#"["null","E"]"#,
            "E",
            r#"{"type":"enum","name":"E","symbols":["A"]}"#,
        ),
        (
            Format::Protobuf,
            "import 'Cargo.toml';",
            "Cargo.toml",
            "message M {}",
        ),
        (
            Format::Json,
            r#"{"$ref":"https://example.invalid/a"}"#,
            "https://example.invalid/a",
            "{}",
        ),
    ] {
        assert!(Parsed::new(format, text, Imports::new()).is_err());
        Parsed::new(format, text, [(name.into(), import.into())].into()).unwrap();
    }
}

#[test]
fn deep_nesting_is_refused() {
    let nested = |open: &str, close: &str, levels| open.repeat(levels) + &close.repeat(levels);
    for (levels, is_valid) in [(5, true), (5000, false)] {
        let parsed = Parsed::new(
            Format::Protobuf,
            &nested("message M { /* } */", "}", levels),
            Imports::new(),
        );
        assert_eq!(parsed.is_ok(), is_valid);
    }
    for format in [Format::Avro, Format::Json] {
        assert!(Parsed::new(format, &nested("[", "]", 5000), Imports::new()).is_err());
    }
}

#[test]
fn protobuf_knows_the_types_that_serializers_do_not_register() {
    const IMPORTS: &str = "import 'google/type/date.proto'; import 'google/type/postal_address.proto';
        import 'google/type/month.proto'; import 'confluent/types/decimal.proto'; import 'confluent/meta.proto';";
    let decimal = "confluent.type.Decimal a = 1 [(confluent.field_meta) = { params: [{ key: 'scale', value: '2' }] }];";
    check(
        Format::Protobuf,
        |fields| format!("syntax = 'proto3'; {IMPORTS} message M {{ {fields} }}"),
        &[
            (
                "google.type.Date a = 1;",
                "google.type.PostalAddress a = 1;",
                false,
            ),
            ("int32 a = 1;", "google.type.Month a = 1;", true),
            ("confluent.type.Decimal a = 1;", decimal, true),
        ],
    );
}

fn proto(text: &str) -> Parsed {
    Parsed::new(Format::Protobuf, text, Imports::new()).expect(text)
}

#[test]
fn printed_protobuf_compiles_to_the_same_descriptor() {
    for source in [
        include_str!("testdata/order.proto"),
        include_str!("testdata/legacy.proto"),
    ] {
        let serialized = proto(source).encode(Encoding::Serialized).unwrap();
        let printed = proto(&serialized).encode(Encoding::Source).unwrap();
        let [original, copy] = [source, &printed].map(|text| {
            let file = protobuf::parse(text, Imports::new()).unwrap();
            let descriptor = file.file_descriptor_proto().clone();
            (descriptor, proto(text).comparison_key(Equality::Canonical))
        });
        assert_eq!(original, copy, "{printed}");
    }
}

#[test]
fn canonical_protobuf_ignores_only_spelling() {
    let key = |body| {
        proto(&format!("syntax = 'proto3'; message M {{ {body} }}"))
            .comparison_key(Equality::Canonical)
    };
    for (one, other, is_equal) in [
        ("M a_b = 1;", "// Comment\n.M a_b=1 [json_name='aB'];", true),
        (
            "oneof o { M a = 1; } M b = 2;",
            "M b = 2; oneof o { M a = 1; }",
            true,
        ),
        (
            "map<bool, M> a = 1;",
            "repeated AEntry a = 1; message AEntry { option map_entry = true; bool key = 1; M value = 2; }",
            true,
        ),
        ("bool a = 1;", "optional bool a = 1;", false),
        (
            "message A {} message B {}",
            "message B {} message A {}",
            false,
        ),
    ] {
        assert_eq!(key(one) == key(other), is_equal, "{other}");
    }
}

#[test]
fn protobuf_editions_are_refused_by_name() {
    for text in [
        "edition = '2023'; message M {}",
        &BASE64_STANDARD.encode(b"\x62\x08editions"),
    ] {
        let error = protobuf::parse(text, Imports::new()).unwrap_err();
        assert!(
            error.to_string().contains("editions are not supported"),
            "{error}"
        );
    }
}

#[test]
fn json_references_are_followed_in_every_form_and_place() {
    use serde_json::json;
    for reference in ["#/$defs/a b", "#/%24defs/a%20b", "#new", "#old"] {
        for keyword in ["allOf", "prefixItems"] {
            let [old, new] = ["string", "integer"].map(|kind| {
                let target = json!({ "$anchor": "new", "$id": "#old", "type": kind });
                let schema =
                    json!({ keyword: [{ "$ref": reference }], "$defs": { "a b": target } });
                Parsed::new(Format::Json, &schema.to_string(), Imports::new()).unwrap()
            });
            assert!(
                new.can_read(&new).is_ok() && new.can_read(&old).is_err(),
                "{keyword} {reference}"
            );
        }
    }
    assert!(Parsed::new(Format::Json, r##"{"$ref":"#none"}"##, Imports::new()).is_err());
}

#[test]
fn a_malformed_map_entry_is_invalid_and_a_stored_one_can_be_compared() {
    let parse = |fields: &str| {
        let text = format!("syntax = 'proto3'; message Order {{ {fields} }}");
        Parsed::new(Format::Protobuf, &text, Imports::new()).unwrap()
    };
    let written_out = |fields| {
        let entry = format!("message TagsEntry {{ option map_entry = true; {fields} }}");
        parse(&format!("repeated TagsEntry tags = 1; {entry}"))
    };
    let map = parse("map<string, string> tags = 1;");
    let same = written_out("string key = 1; string value = 2;");
    assert!(map.validate().is_ok() && same.validate().is_ok() && same.can_read(&map).is_ok());
    for fields in [
        "",
        "string key = 1; int32 count = 3;",
        "Order key = 1; string value = 2;",
        "string key = 1; repeated TagsEntry value = 2;",
    ] {
        let faulty = written_out(fields);
        assert!(faulty.validate().is_err(), "{fields}");
        assert!(faulty.can_read(&map).is_err() && map.can_read(&faulty).is_err());
        assert!(faulty.can_read(&faulty).is_ok());
        assert!(faulty.decode(b"\0\x0a\0").is_err());
    }
}

/// A descriptor as a client may send it.
fn serialized(file: &FileDescriptorProto) -> anyhow::Result<Parsed> {
    let text = BASE64_STANDARD.encode(file.encode_to_vec());
    Parsed::new(Format::Protobuf, &text, Imports::new())
}

fn descriptor(source: &str) -> FileDescriptorProto {
    protox::file::File::from_source("a", source).unwrap().into()
}

#[test]
fn a_descriptor_whose_names_cannot_be_looked_up_is_invalid() {
    let valid = descriptor("package a.b; message A {}");
    assert!(serialized(&valid).unwrap().validate().is_ok());
    for (package, message) in [(".a", "A"), ("", ".A"), ("", "")] {
        let mut file = valid.clone();
        file.package = Some(package.into());
        file.message_type[0].name = Some(message.into());
        assert!(serialized(&file).and_then(|it| it.validate()).is_err());
    }
}

/// With them, a schema of 200 KB that has many options or errors takes quadratic time.
#[test]
fn source_positions_are_dropped() {
    let source = "syntax = 'proto3'; message A { int32 a = 1; }";
    assert!(descriptor(source).source_code_info.is_some());
    let from_source = Parsed::new(Format::Protobuf, source, Imports::new());
    for parsed in [from_source, serialized(&descriptor(source))] {
        let Ok(Parsed::Protobuf(file)) = parsed else {
            panic!("the schema is valid");
        };
        assert_eq!(file.file_descriptor_proto().source_code_info, None);
    }
}

#[test]
fn protobuf_names_and_options_that_would_multiply_are_refused() {
    let option = |path: String, value: String| {
        format!(
            "import 'google/protobuf/descriptor.proto'; message T {{ optional T t = 1; }}
            extend google.protobuf.FileOptions {{ optional T o = 5000; }}
            option (o){path} = {value};"
        )
    };
    let nested = |depth| format!("{{ {}{} }}", "t {".repeat(depth), "}".repeat(depth));
    proto(&option(".t".repeat(10), nested(10)));
    for (source, cause) in [
        (format!("package {}a;", "a.".repeat(600)), "longer than"),
        (format!("message {} {{}}", "A".repeat(1200)), "longer than"),
        (option(".t".repeat(200), nested(0)), "levels deep"),
        (option(String::new(), nested(40)), "levels deep"),
    ] {
        let from_source = Parsed::new(Format::Protobuf, &source, Imports::new());
        for parsed in [from_source, serialized(&descriptor(&source))] {
            let error = parsed.err().expect(cause).to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}

#[test]
fn a_large_json_subschema_counts_for_each_use() {
    use serde_json::{Map, Value, json};
    let compare = |shared: Value| {
        let uses = (0..1100).map(|index| (index.to_string(), json!({ "$ref": "#/$defs/a" })));
        let schema = json!({ "properties": Map::from_iter(uses), "$defs": { "a": shared } });
        let schema = Parsed::new(Format::Json, &schema.to_string(), Imports::new()).unwrap();
        schema.can_read(&schema)
    };
    let numbers = Vec::from_iter(0..10_000);
    assert!(compare(json!({ "enum": numbers })).is_ok());
    assert!(compare(json!({ "examples": numbers })).is_err());
    assert!(compare(json!({ "type": vec!["null"; 4000] })).is_err());
}

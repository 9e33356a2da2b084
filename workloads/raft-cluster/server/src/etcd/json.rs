//! Converts between JSON and protobuf as etcd's gateway does: original field names, 64-bit integers
//! as strings, bytes in base64, and no default values.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use prost::encoding::{DecodeContext, decode_key, decode_varint, skip_field};
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, Value};
use serde_json::Value as Json;

/// A larger message is converted in parts, because a JSON value takes up to 50 times its size.
const MAX_PRINTED_BYTES: usize = 64 << 10;

/// Parses a message. Unknown fields are skipped, as in etcd: Patroni, for one, sends some.
pub fn parse(descriptor: &MessageDescriptor, json: &Json) -> Result<DynamicMessage, String> {
    let fields = json.as_object().ok_or("expected an object")?;
    let mut message = DynamicMessage::new(descriptor.clone());
    for (name, json) in fields.iter().filter(|(_, json)| !json.is_null()) {
        let Some(field) = descriptor
            .get_field_by_name(name)
            .or_else(|| descriptor.get_field_by_json_name(name))
        else {
            continue;
        };
        let kind = field.kind();
        let value = match json {
            _ if !field.is_list() => parse_value(&kind, json),
            Json::Array(items) => items
                .iter()
                .map(|item| parse_value(&kind, item))
                .collect::<Result<_, _>>()
                .map(Value::List),
            _ => Err("expected an array".into()),
        };
        message.set_field(&field, value.map_err(|why| format!("{name}: {why}"))?);
    }
    Ok(message)
}

fn parse_value(kind: &Kind, json: &Json) -> Result<Value, String> {
    let text = json.as_str();
    let digits = || {
        let digits = text.map_or_else(|| json.to_string(), String::from);
        digits.trim_end_matches(".0").to_owned()
    };
    let (value, expected) = match kind {
        Kind::Message(descriptor) => return parse(descriptor, json).map(Value::Message),
        Kind::Bool => (json.as_bool().map(Value::Bool), "true or false"),
        Kind::String => (text.map(|text| Value::String(text.into())), "a string"),
        Kind::Bytes => (
            text.and_then(base64)
                .map(|bytes| Value::Bytes(bytes.into())),
            "base64",
        ),
        Kind::Int64 => (digits().parse().ok().map(Value::I64), "an integer"),
        Kind::Uint64 => (digits().parse().ok().map(Value::U64), "an unsigned integer"),
        Kind::Enum(values) => {
            let named = text.and_then(|name| values.get_value_by_name(name));
            let number = named
                .map(|value| value.number())
                .or_else(|| digits().parse().ok());
            (
                number.map(Value::EnumNumber),
                "one of the field's constants",
            )
        }
        other => unreachable!("no request has a field of type {other:?}"),
    };
    value.ok_or_else(|| format!("expected {expected}"))
}

/// Accepts both alphabets, with or without padding and line breaks.
fn base64(text: &str) -> Option<Vec<u8>> {
    let text = text
        .replace(['\r', '\n'], "")
        .replace('-', "+")
        .replace('_', "/");
    STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

/// Converts a response that this member has encoded.
pub fn print(descriptor: &MessageDescriptor, encoded: &[u8]) -> Json {
    print_message(
        &DynamicMessage::decode(descriptor.clone(), encoded)
            .expect("a response matches its descriptor"),
    )
}

/// Like [`print`], and appends the text.
pub fn write(out: &mut Vec<u8>, descriptor: &MessageDescriptor, encoded: &[u8]) {
    let (own, nested) = if encoded.len() > MAX_PRINTED_BYTES {
        split_nested(descriptor, encoded).expect("a response matches its descriptor")
    } else {
        (encoded.to_vec(), BTreeMap::new())
    };
    serde_json::to_writer(&mut *out, &print(descriptor, &own)).expect("a JSON value is encodable");
    // Reopen the object.
    out.pop();
    for (number, messages) in nested {
        let field = descriptor.get_field(number).expect("the field was found");
        let kind = field.kind();
        if out.last() != Some(&b'{') {
            out.push(b',');
        }
        out.extend(format!("\"{}\":", field.name()).bytes());
        out.extend(field.is_list().then_some(b'['));
        for (at, message) in messages.into_iter().enumerate() {
            out.extend((at > 0).then_some(b','));
            write(out, kind.as_message().expect("it is a message"), message);
        }
        out.extend(field.is_list().then_some(b']'));
    }
    out.push(b'}');
}

/// Nested messages by field number.
type Nested<'a> = BTreeMap<u32, Vec<&'a [u8]>>;

/// Separates the nested messages from a message's other fields.
fn split_nested<'a>(
    descriptor: &MessageDescriptor,
    mut rest: &'a [u8],
) -> Result<(Vec<u8>, Nested<'a>), prost::DecodeError> {
    let (mut own, mut nested) = (Vec::new(), Nested::new());
    while !rest.is_empty() {
        let start = rest;
        let (number, wire_type) = decode_key(&mut rest)?;
        let field = descriptor.get_field(number);
        if field.is_some_and(|it| it.kind().as_message().is_some()) {
            let length = decode_varint(&mut rest)? as usize;
            let message;
            (message, rest) = rest.split_at(length);
            nested.entry(number).or_default().push(message);
        } else {
            skip_field(wire_type, number, &mut rest, DecodeContext::default())?;
            own.extend_from_slice(&start[..start.len() - rest.len()]);
        }
    }
    Ok((own, nested))
}

fn print_message(message: &DynamicMessage) -> Json {
    message
        .fields()
        .map(|(field, value)| (field.name().to_owned(), print_value(&field.kind(), value)))
        .collect()
}

fn print_value(kind: &Kind, value: &Value) -> Json {
    match value {
        Value::Bool(value) => (*value).into(),
        Value::U32(value) => (*value).into(),
        Value::I64(value) => value.to_string().into(),
        Value::U64(value) => value.to_string().into(),
        Value::String(text) => text.as_str().into(),
        Value::Bytes(bytes) => STANDARD.encode(bytes).into(),
        Value::EnumNumber(number) => {
            let named = kind.as_enum().and_then(|values| values.get_value(*number));
            named.map_or((*number).into(), |value| value.name().into())
        }
        Value::Message(message) => print_message(message),
        Value::List(items) => items.iter().map(|item| print_value(kind, item)).collect(),
        _ => unreachable!("no response has a field of type {kind:?}"),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use prost_reflect::DescriptorPool;
    use serde_json::json;

    use super::*;

    fn pool() -> DescriptorPool {
        DescriptorPool::decode(quorate_etcd_proto::DESCRIPTORS).unwrap()
    }

    #[test]
    fn other_spellings_are_normalized() {
        let txn = pool()
            .get_message_by_name("etcdserverpb.TxnRequest")
            .unwrap();
        let given = json!({"compare": [{"key": "_w", "target": 2, "modRevision": 0, "x": 1}], "success": null});
        let expected = json!({"compare": [{"key": "/w==", "target": "MOD", "mod_revision": "0"}]});
        assert_eq!(
            print(&txn, &parse(&txn, &given).unwrap().encode_to_vec()),
            expected
        );
    }

    #[test]
    fn a_large_response_is_written_as_it_is_printed() {
        let txn = pool()
            .get_message_by_name("etcdserverpb.TxnResponse")
            .unwrap();
        let value = STANDARD.encode(vec![7; MAX_PRINTED_BYTES]);
        let kvs = json!([{"key": "YQ==", "value": value}, {"key": "Yg=="}]);
        let ranges = json!([{"response_range": {"kvs": kvs, "count": "2"}}, {"response_put": {}}]);
        let expected = json!({"header": {"revision": "3"}, "succeeded": true, "responses": ranges});
        let mut out = Vec::new();
        write(
            &mut out,
            &txn,
            &parse(&txn, &expected).unwrap().encode_to_vec(),
        );
        assert_eq!(serde_json::from_slice::<Json>(&out).unwrap(), expected);
    }

    #[test]
    fn any_value_in_any_request_field_is_parsed_or_named() {
        let values = json!([true, -1, 1.5, u64::MAX, "", "!", [], [null], [{}], {}]);
        for method in pool()
            .services()
            .flat_map(|it| it.methods().collect::<Vec<_>>())
        {
            for field in method.input().fields() {
                for value in values.as_array().unwrap() {
                    let parsed = parse(&method.input(), &json!({ field.name(): value }));
                    assert!(parsed.err().is_none_or(|why| why.starts_with(field.name())));
                }
            }
        }
    }
}

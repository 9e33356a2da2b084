//! Protobuf schemas, as source text or as a file descriptor in base64. Compatibility goes by the wire format.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use protox::file::{File, FileResolver, GoogleFileResolver};
use protox::prost::encoding::{DecodeContext, decode_key, decode_varint, skip_field};
use protox::prost::{DecodeError, Message};
use protox::prost_reflect::prost_types::FileDescriptorProto;
use protox::prost_reflect::text_format::FormatOptions;
use protox::prost_reflect::{
    Cardinality, DynamicMessage, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor,
    ReflectMessage, Value,
};

use super::{Imports, known_types};

/// The file name of the schema itself.
const ROOT: &str = "default";
/// The parser's memory grows with the square of the nesting.
const MAX_DEPTH: usize = 32;
/// Limit on a full name. Each definition in its scope holds a copy of it.
const MAX_NAME_BYTES: usize = 1024;
/// The number of this field in a file descriptor.
const SOURCE_CODE_INFO: u32 = 9;
const UNSUPPORTED_SYNTAX: &str = "editions are not supported: use the syntax proto2 or proto3";

/// Resolves imports to references and to the well-known types. It drops a file's source positions,
/// because prost-reflect would search all of them for each option and each error.
struct Resolver(Imports);

impl FileResolver for Resolver {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let Some(text) = self.0.get(name) else {
            return match known_types::source(name) {
                Some(source) => File::from_source(name, &source),
                None => GoogleFileResolver::new().open_file(name),
            };
        };
        let file = Self::read(name, text)?;
        let descriptor = file.file_descriptor_proto().transcode_to_dynamic();
        check_limits(&descriptor, 0).map_err(|error| protox::Error::new(error.to_string()))?;
        Ok(file)
    }
}

impl Resolver {
    fn read(name: &str, text: &str) -> Result<File, protox::Error> {
        match BASE64_STANDARD.decode(text) {
            Ok(bytes) => {
                let mut bytes = without_source_info(&bytes).map_err(protox::Error::new)?;
                // The last value of a field wins.
                bytes.extend(
                    FileDescriptorProto {
                        name: Some(name.into()),
                        ..Default::default()
                    }
                    .encode_to_vec(),
                );
                let file =
                    File::decode_file_descriptor_proto(&bytes[..]).map_err(protox::Error::new)?;
                // prost-reflect panics on any other syntax.
                match file.file_descriptor_proto().syntax.as_deref() {
                    None | Some("proto2" | "proto3") => Ok(file),
                    Some(_) => Err(protox::Error::new(UNSUPPORTED_SYNTAX)),
                }
            }
            Err(_) => match File::from_source(name, text) {
                Ok(file) => Ok(File::from_file_descriptor_proto(FileDescriptorProto {
                    source_code_info: None,
                    ..file.into()
                })),
                Err(error) if error.to_string().ends_with("found 'edition'") => {
                    Err(protox::Error::new(UNSUPPORTED_SYNTAX))
                }
                Err(error) => Err(error),
            },
        }
    }
}

/// Bounds the full names and the nesting of options in a part of a descriptor. `scope_bytes` is the
/// length of the full name around it.
fn check_limits(part: &DynamicMessage, scope_bytes: usize) -> Result<()> {
    let mut name_bytes = scope_bytes;
    let is_file = part.descriptor().name() == "FileDescriptorProto";
    let name = part.get_field_by_name(if is_file { "package" } else { "name" });
    match name.as_deref() {
        Some(Value::String(name)) => name_bytes += name.len() + 1,
        // The path of an option, such as `(a).b.c`.
        Some(Value::List(path)) => {
            let value = part.get_field_by_name("aggregate_value");
            check_depth(path.len() + value.as_deref().and_then(Value::as_str).map_or(0, depth))?;
        }
        _ => {}
    }
    ensure!(
        name_bytes <= MAX_NAME_BYTES,
        "a name with its package is longer than {MAX_NAME_BYTES} bytes"
    );
    for (_, value) in part.fields() {
        let values = value.as_list().unwrap_or(std::slice::from_ref(value));
        for inner in values.iter().filter_map(Value::as_message) {
            check_limits(inner, name_bytes)?;
        }
    }
    Ok(())
}

fn check_depth(depth: usize) -> Result<()> {
    ensure!(
        depth <= MAX_DEPTH,
        "it is nested more than {MAX_DEPTH} levels deep"
    );
    Ok(())
}

/// An encoded descriptor without its source positions. Decoding it would lose its custom options.
fn without_source_info(mut bytes: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let mut kept = Vec::new();
    while !bytes.is_empty() {
        let start = bytes;
        let (number, wire_type) = decode_key(&mut bytes)?;
        skip_field(wire_type, number, &mut bytes, DecodeContext::default())?;
        if number != SOURCE_CODE_INFO {
            kept.extend(&start[..start.len() - bytes.len()]);
        }
    }
    Ok(kept)
}

pub fn parse(text: &str, mut imports: Imports) -> Result<FileDescriptor> {
    ensure!(!text.is_empty(), "it is empty");
    check_depth(depth(text))?;
    imports.insert(ROOT.into(), text.into());
    let mut compiler = protox::Compiler::with_file_resolver(Resolver(imports));
    compiler
        .open_file(ROOT)?
        .descriptor_pool()
        .get_file_by_name(ROOT)
        .context("it defines no file")
}

/// Refuses what prost-reflect accepts, but panics on later.
pub fn validate(file: &FileDescriptor) -> Result<()> {
    check_names(file.file_descriptor_proto())?;
    check_map_entries(file)
}

/// Checks the top-level names. In an encoded descriptor they can be any text.
fn check_names(file: &FileDescriptorProto) -> Result<()> {
    let package = file.package().split_terminator('.');
    let names = package
        .chain(file.message_type.iter().map(|it| it.name()))
        .chain(file.enum_type.iter().map(|it| it.name()))
        .chain(file.extension.iter().map(|it| it.name()))
        .chain(file.service.iter().map(|it| it.name()));
    for name in names {
        let is_word = name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_');
        ensure!(is_word && !name.is_empty(), "{name:?} is not an identifier");
    }
    Ok(())
}

/// Checks the map entries, which the parser accepts in any shape if they are written out.
fn check_map_entries(file: &FileDescriptor) -> Result<()> {
    let messages = file.parent_pool().all_messages();
    for entry in messages.filter(MessageDescriptor::is_map_entry) {
        let name = entry.full_name();
        let [key, _] = key_and_value(&entry).with_context(|| {
            format!("the map entry {name} must have exactly a key with the number 1 and a value with the number 2, and neither may be repeated")
        })?;
        ensure!(
            !matches!(
                key.kind(),
                Kind::Float | Kind::Double | Kind::Bytes | Kind::Enum(_) | Kind::Message(_)
            ),
            "the key of the map entry {name} must be an integer, a bool or a string"
        );
    }
    Ok(())
}

/// The fields of a well-formed map entry. Neither is a map itself.
fn key_and_value(entry: &MessageDescriptor) -> Option<[FieldDescriptor; 2]> {
    let fields = [entry.get_field(1)?, entry.get_field(2)?];
    let is_single = |field: &FieldDescriptor| field.cardinality() != Cardinality::Repeated;
    (entry.fields().len() == 2 && fields.iter().all(is_single)).then_some(fields)
}

/// The key and the value of a map. An earlier release may have stored a schema with a malformed
/// entry, which counts as a plain message.
fn map_fields(field: &FieldDescriptor) -> Option<[FieldDescriptor; 2]> {
    key_and_value(field.kind().as_message().filter(|_| field.is_map())?)
}

/// The deepest nesting of brackets, outside comments and strings.
fn depth(text: &str) -> usize {
    let (mut rest, mut depth, mut max) = (text.as_bytes(), 0_usize, 0);
    // What ends the current comment or string.
    let mut until: Option<&[u8]> = None;
    while let Some(first) = rest.first() {
        let mut length = 1;
        match (until, rest) {
            (Some(end), _) if rest.starts_with(end) => (until, length) = (None, end.len()),
            (Some(b"\"" | b"'"), [b'\\', _, ..]) => length = 2,
            (None, [b'/', b'/', ..] | [b'#', ..]) => until = Some(b"\n"),
            (None, [b'/', b'*', ..]) => (until, length) = (Some(b"*/".as_slice()), 2),
            (None, [b'"' | b'\'', ..]) => until = Some(std::slice::from_ref(first)),
            (None, [b'{' | b'[' | b'<', ..]) => depth += 1,
            (None, [b'}' | b']' | b'>', ..]) => depth = depth.saturating_sub(1),
            _ => {}
        }
        (rest, max) = (&rest[length..], max.max(depth));
    }
    max
}

pub fn is_serialized(text: &str) -> bool {
    BASE64_STANDARD.decode(text).is_ok()
}

pub fn serialized(file: &FileDescriptor) -> String {
    BASE64_STANDARD.encode(file.encode_to_vec())
}

/// A message in the text format. `data` begins with the path to its type: the number of indexes,
/// and each index, in zigzag encoding. An empty path stands for the file's first message.
pub fn to_text(file: &FileDescriptor, mut data: &[u8]) -> Result<String> {
    // An earlier release may have stored a schema with a malformed entry.
    check_map_entries(file)?;
    let mut next_number = || anyhow::Ok(usize::try_from(decode_varint(&mut data)? >> 1)?);
    let length = next_number()?;
    let first = if length == 0 { 0 } else { next_number()? };
    let mut message = file.messages().nth(first);
    for _ in 1..length {
        let index = next_number()?;
        message = message.and_then(|outer| outer.child_messages().nth(index));
    }
    let message = message.context("the schema has no such message")?;
    // The built-in files of `google/type` declare no fields, so theirs count as unknown.
    let options = FormatOptions::new().pretty(true).skip_unknown_fields(false);
    // Expanding an `Any` would decode it again, outside the limit on recursion.
    let options = options.expand_any(false);
    Ok(DynamicMessage::decode(message, data)?.to_text_format_with_options(&options))
}

pub fn can_read(reader: &FileDescriptor, writer: &FileDescriptor) -> Result<()> {
    ensure!(
        reader.package_name() == writer.package_name(),
        "the package differs"
    );
    let (mut open, mut seen) = (Vec::from_iter(writer.messages()), BTreeSet::new());
    while let Some(old) = open.pop() {
        let name = old.full_name();
        if !seen.insert(name.to_owned()) {
            continue;
        }
        let new = reader
            .parent_pool()
            .get_message_by_name(name)
            .with_context(|| format!("message {name} is missing"))?;
        check_fields(&new, &old)?;
        open.extend(old.child_messages().filter(|child| !child.is_map_entry()));
        let kept = old
            .fields()
            .filter(|field| new.get_field(field.number()).is_some());
        open.extend(kept.filter_map(|field| value_kind(&field).as_message().cloned()));
    }
    Ok(())
}

fn check_fields(new: &MessageDescriptor, old: &MessageDescriptor) -> Result<()> {
    let required = |message: &MessageDescriptor| {
        BTreeSet::from_iter(
            message
                .fields()
                .filter(|one| one.cardinality() == Cardinality::Required)
                .map(|one| one.number()),
        )
    };
    ensure!(
        required(new) == required(old),
        "the required fields of {} differ",
        old.full_name()
    );
    for field in old.fields() {
        let name = field.full_name();
        match new.get_field(field.number()) {
            Some(same) => ensure!(
                encoding(&same) == encoding(&field),
                "the type of {name} differs"
            ),
            None => ensure!(
                field
                    .containing_oneof()
                    .is_none_or(|oneof| oneof.fields().len() == 1),
                "{name} is missing from its oneof"
            ),
        }
    }
    for oneof in new.oneofs() {
        let known = oneof
            .fields()
            .filter_map(|field| old.get_field(field.number()));
        let origins = BTreeSet::from_iter(known.map(|field| {
            field
                .containing_oneof()
                .map_or(field.name().to_owned(), |oneof| oneof.name().to_owned())
        }));
        ensure!(
            origins.len() <= 1,
            "{} joins fields that could be set together",
            oneof.full_name()
        );
    }
    Ok(())
}

fn value_kind(field: &FieldDescriptor) -> Kind {
    map_fields(field).map_or_else(|| field.kind(), |[_, value]| value.kind())
}

/// Fields with the same encoding can read each other. Repeated numbers are packed, unlike strings and messages.
fn encoding(field: &FieldDescriptor) -> String {
    if let Some([key, value]) = map_fields(field) {
        return format!("map<{}, {}>", encoding(&key), encoding(&value));
    }
    let number = match field.kind() {
        Kind::Message(message) => return format!(".{}", message.full_name()),
        Kind::String | Kind::Bytes => return "bytes".into(),
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            "varint"
        }
        Kind::Sint32 | Kind::Sint64 => "zigzag",
        Kind::Fixed32 | Kind::Sfixed32 => "fixed32",
        Kind::Fixed64 | Kind::Sfixed64 => "fixed64",
        Kind::Float => "float",
        Kind::Double => "double",
    };
    format!("{number} {}", field.is_list())
}

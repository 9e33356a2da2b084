//! Prints a Protobuf file descriptor as `.proto` text, with full type names and no comments.
//!
//! Messages keep their order in every layout, because a record names its message by index.

use std::collections::{BTreeSet, VecDeque};

use protox::prost_reflect::prost_types::FieldDescriptorProto;
use protox::prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use protox::prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, ServiceDescriptor, Syntax, Value,
};

const MAX_FIELD_NUMBER: i32 = (1 << 29) - 1;

/// The order of declarations.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// The descriptor's order.
    Declared,
    /// Fields, then oneofs, then nested types, as Confluent's Java client rearranges them.
    Canonical,
    /// Also sorts imports by name, and fields by number.
    Normalized,
}

pub fn print(file: &FileDescriptor, layout: Layout) -> String {
    let mut printer = Printer {
        text: String::new(),
        depth: 0,
        syntax: file.syntax(),
        layout,
    };
    printer.file(file);
    printer.text
}

struct Printer {
    text: String,
    depth: usize,
    syntax: Syntax,
    layout: Layout,
}

/// A field or an extension.
struct Field {
    proto: FieldDescriptorProto,
    kind: Kind,
    default: Value,
    options: DynamicMessage,
}

impl From<FieldDescriptor> for Field {
    fn from(field: FieldDescriptor) -> Self {
        Self {
            proto: field.field_descriptor_proto().clone(),
            kind: field.kind(),
            default: field.default_value(),
            options: field.options(),
        }
    }
}

impl From<ExtensionDescriptor> for Field {
    fn from(field: ExtensionDescriptor) -> Self {
        Self {
            proto: field.field_descriptor_proto().clone(),
            kind: field.kind(),
            default: field.default_value(),
            options: field.options(),
        }
    }
}

impl Field {
    fn oneof(&self) -> Option<i32> {
        self.proto
            .oneof_index
            .filter(|_| !self.proto.proto3_optional())
    }

    /// The map entry or the group that the field's declaration defines.
    fn inline_message(&self) -> Option<&MessageDescriptor> {
        self.kind.as_message().filter(|message| {
            self.proto.r#type() == Type::Group
                || message.is_map_entry() && self.proto.label() == Label::Repeated
        })
    }
}

/// The messages of a file or a message that have not been printed yet.
struct Scope {
    pending: VecDeque<MessageDescriptor>,
    /// The names of those that a field defines.
    inline: BTreeSet<String>,
}

impl Scope {
    fn new<'a>(
        messages: impl Iterator<Item = MessageDescriptor>,
        fields: impl Iterator<Item = &'a Field>,
    ) -> Self {
        let inline = fields.filter_map(Field::inline_message);
        Self {
            pending: messages.collect(),
            inline: inline.map(|message| message.full_name().into()).collect(),
        }
    }
}

impl Printer {
    fn line(&mut self, line: &str) {
        self.text.extend([&"  ".repeat(self.depth), line, "\n"]);
    }

    fn block(&mut self, head: &str, body: impl FnOnce(&mut Self)) {
        self.line(&format!("{head} {{"));
        self.depth += 1;
        body(self);
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, options: &DynamicMessage) {
        for option in assignments(options) {
            self.line(&format!("option {option};"));
        }
    }

    fn file(&mut self, file: &FileDescriptor) {
        self.line(match self.syntax {
            Syntax::Proto2 => "syntax = \"proto2\";",
            Syntax::Proto3 => "syntax = \"proto3\";",
        });
        if !file.package_name().is_empty() {
            self.line(&format!("package {};", file.package_name()));
        }
        let proto = file.file_descriptor_proto();
        let mut imports = Vec::from_iter((0..).zip(&proto.dependency).map(|(index, name)| {
            if proto.public_dependency.contains(&index) {
                ("public ", name)
            } else if proto.weak_dependency.contains(&index) {
                ("weak ", name)
            } else {
                ("", name)
            }
        }));
        match self.layout {
            Layout::Declared => {}
            Layout::Canonical => imports.sort_by_key(|(modifier, _)| *modifier),
            Layout::Normalized => imports.sort(),
        }
        for (modifier, name) in imports {
            self.line(&format!("import {modifier}{};", quoted(name)));
        }
        self.options(&file.options());
        let extensions = Vec::from_iter(file.extensions().map(Field::from));
        let scope = Scope::new(file.messages(), extensions.iter());
        self.definitions(scope, &extensions, file.enums());
        file.services().for_each(|service| self.service(&service));
    }

    /// Prints the rest of a scope. Messages come first, because kafkajs decodes with the first type.
    fn definitions(
        &mut self,
        mut scope: Scope,
        extensions: &[Field],
        enums: impl Iterator<Item = EnumDescriptor>,
    ) {
        if extensions
            .iter()
            .all(|field| field.inline_message().is_none())
        {
            self.messages(&mut scope, None);
        }
        for field in extensions {
            self.messages_before(&mut scope, std::slice::from_ref(field));
            self.block(&format!("extend {}", field.proto.extendee()), |this| {
                this.field(field, &mut scope)
            });
        }
        self.messages(&mut scope, None);
        enums.for_each(|one| self.enumeration(&one));
    }

    /// Map entries and groups have an index too, so the messages before them are printed first.
    fn messages_before(&mut self, scope: &mut Scope, fields: &[Field]) {
        if self.layout == Layout::Declared
            && let Some(inline) = fields.iter().find_map(Field::inline_message)
        {
            self.messages(scope, Some(inline));
        }
    }

    fn messages(&mut self, scope: &mut Scope, until: Option<&MessageDescriptor>) {
        let mut inline = VecDeque::new();
        while scope.pending.front() != until
            && let Some(message) = scope.pending.pop_front()
        {
            if scope.inline.contains(message.full_name()) {
                inline.push_back(message);
            } else {
                self.block(&format!("message {}", message.name()), |this| {
                    this.message(&message)
                });
            }
        }
        scope.pending.append(&mut inline);
    }

    fn message(&mut self, message: &MessageDescriptor) {
        self.options(&message.options());
        let proto = message.descriptor_proto();
        let fields = proto
            .field
            .iter()
            .filter_map(|field| message.get_field_by_name(field.name()));
        let mut fields = Vec::from_iter(fields.map(Field::from));
        if self.layout == Layout::Normalized {
            fields.sort_by_key(|field| field.proto.number);
        }
        // A plain field, or all fields of a oneof.
        let mut members: Vec<Vec<Field>> = Vec::new();
        for field in fields {
            match field.oneof().and_then(|oneof| {
                members
                    .iter()
                    .rposition(|member| member[0].oneof() == Some(oneof))
            }) {
                Some(index) => members[index].push(field),
                None => members.push(vec![field]),
            }
        }
        if self.layout != Layout::Declared {
            members.sort_by_key(|member| member[0].oneof().is_some());
        }
        let extensions = Vec::from_iter(message.child_extensions().map(Field::from));
        let mut scope = Scope::new(
            message.child_messages(),
            members.iter().flatten().chain(&extensions),
        );
        let oneofs = Vec::from_iter(message.oneofs());
        for member in &members {
            self.messages_before(&mut scope, member);
            match member[0].oneof().map(|index| &oneofs[index as usize]) {
                Some(oneof) => self.block(&format!("oneof {}", oneof.name()), |this| {
                    this.options(&oneof.options());
                    member
                        .iter()
                        .for_each(|field| this.field(field, &mut scope));
                }),
                None => self.field(&member[0], &mut scope),
            }
        }
        self.definitions(scope, &extensions, message.child_enums());
        for one in &proto.extension_range {
            self.line(&format!(
                "extensions {};",
                range(one.start(), one.end().saturating_sub(1), MAX_FIELD_NUMBER)
            ));
        }
        let reserved = proto
            .reserved_range
            .iter()
            .map(|one| range(one.start(), one.end().saturating_sub(1), MAX_FIELD_NUMBER));
        self.reserved(reserved, &proto.reserved_name);
    }

    fn field(&mut self, field: &Field, scope: &mut Scope) {
        let Field { proto, kind, .. } = field;
        let (name, number) = (proto.name(), proto.number());
        let label = match proto.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            _ if proto.proto3_optional()
                || self.syntax == Syntax::Proto2 && field.oneof().is_none() =>
            {
                "optional "
            }
            _ => "",
        };
        let mut options = assignments(&field.options);
        if proto.default_value.is_some() {
            options.extend(
                literals(&field.default, kind)
                    .iter()
                    .map(|value| format!("default = {value}")),
            );
        }
        if let Some(custom) = proto
            .json_name
            .as_ref()
            .filter(|json| **json != json_name(name))
        {
            options.push(format!("json_name = {}", quoted(custom)));
        }
        let options = bracketed(&options);
        // Taking it from the scope prints it once, even if a malformed group contains itself.
        let inline = field.inline_message().and_then(|message| {
            let index = scope.pending.iter().position(|one| one == message)?;
            scope.pending.remove(index)
        });
        match inline {
            Some(entry) if entry.is_map_entry() => {
                let types = Vec::from_iter(entry.fields().map(|field| type_name(&field.kind())));
                self.line(&format!(
                    "map<{}> {name} = {number}{options};",
                    types.join(", ")
                ));
            }
            Some(group) => self.block(
                &format!("{label}group {} = {number}{options}", group.name()),
                |this| this.message(&group),
            ),
            None => self.line(&format!(
                "{label}{} {name} = {number}{options};",
                type_name(kind)
            )),
        }
    }

    fn enumeration(&mut self, enumeration: &EnumDescriptor) {
        let proto = enumeration.enum_descriptor_proto();
        self.block(&format!("enum {}", proto.name()), |this| {
            this.options(&enumeration.options());
            // The first value is the default, so the order counts.
            for value in proto
                .value
                .iter()
                .filter_map(|value| enumeration.get_value_by_name(value.name()))
            {
                let options = bracketed(&assignments(&value.options()));
                this.line(&format!("{} = {}{options};", value.name(), value.number()));
            }
            let reserved = proto
                .reserved_range
                .iter()
                .map(|one| range(one.start(), one.end(), i32::MAX));
            this.reserved(reserved, &proto.reserved_name);
        });
    }

    fn reserved(&mut self, ranges: impl Iterator<Item = String>, names: &[String]) {
        for one in ranges.chain(names.iter().map(|name| quoted(name))) {
            self.line(&format!("reserved {one};"));
        }
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        let argument = |is_stream, message: MessageDescriptor| {
            format!(
                "{}.{}",
                if is_stream { "stream " } else { "" },
                message.full_name()
            )
        };
        self.block(&format!("service {}", service.name()), |this| {
            this.options(&service.options());
            for method in service.methods() {
                let input = argument(method.is_client_streaming(), method.input());
                let output = argument(method.is_server_streaming(), method.output());
                this.block(
                    &format!("rpc {}({input}) returns ({output})", method.name()),
                    |this| this.options(&method.options()),
                );
            }
        });
    }
}

fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(enumeration) => format!(".{}", enumeration.full_name()),
        scalar => format!("{scalar:?}"),
    }
}

/// The JSON name of a field without the option `json_name`.
fn json_name(name: &str) -> String {
    let previous = [' '].into_iter().chain(name.chars());
    name.chars()
        .zip(previous)
        .filter(|(next, _)| *next != '_')
        .map(|(next, previous)| {
            if previous == '_' {
                next.to_ascii_uppercase()
            } else {
                next
            }
        })
        .collect()
}

fn range(first: i32, last: i32, max: i32) -> String {
    if first == last {
        first.to_string()
    } else if last >= max {
        format!("{first} to max")
    } else {
        format!("{first} to {last}")
    }
}

fn bracketed(options: &[String]) -> String {
    if options.is_empty() {
        String::new()
    } else {
        format!(" [{}]", options.join(", "))
    }
}

/// Each option as `name = value`.
fn assignments(options: &DynamicMessage) -> Vec<String> {
    entries(options, " = ", ['(', ')'])
}

/// The fields of a message that are set. The brackets enclose the name of an extension.
fn entries(message: &DynamicMessage, separator: &str, [open, close]: [char; 2]) -> Vec<String> {
    let fields = message.fields().map(|(field, value)| {
        let kind = field.kind();
        let group = kind.as_message().filter(|_| field.is_group());
        (
            group
                .map_or(field.name(), MessageDescriptor::name)
                .to_owned(),
            literals(value, &kind),
        )
    });
    let extensions = message.extensions().map(|(field, value)| {
        (
            format!("{open}{}{close}", field.full_name()),
            literals(value, &field.kind()),
        )
    });
    fields
        .chain(extensions)
        .flat_map(|(name, values)| {
            values
                .into_iter()
                .map(move |value| format!("{name}{separator}{value}"))
        })
        .collect()
}

/// A value, or the elements of a list or map. The library's own text format has maps in hash order.
fn literals(value: &Value, kind: &Kind) -> Vec<String> {
    vec![match (value, kind) {
        (Value::List(items), _) => {
            return items.iter().flat_map(|item| literals(item, kind)).collect();
        }
        (Value::Map(map), Kind::Message(entry)) => {
            let kind = entry.map_entry_value_field().kind();
            let mut pairs = Vec::from_iter(map.iter().map(|(key, value)| {
                let [key, value] =
                    [&key.clone().into(), value].map(|one| literals(one, &kind).concat());
                format!("{{ key: {key}, value: {value} }}")
            }));
            pairs.sort();
            return pairs;
        }
        (Value::Message(message), _) => {
            format!("{{ {} }}", entries(message, ": ", ['[', ']']).join(", "))
        }
        (Value::EnumNumber(number), Kind::Enum(values)) => values
            .get_value(*number)
            .map_or(number.to_string(), |value| value.name().into()),
        (Value::String(text), _) => quoted(text),
        (Value::F32(_) | Value::F64(_), _) => value.to_string().to_lowercase(),
        _ => value.to_string(),
    }]
}

/// A string literal. Non-ASCII text is not escaped, because protobuf.js reads no octal escapes.
fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|next| match next {
        '"' | '\\' | '\n' | '\r' | '\t' => next.escape_default().to_string(),
        _ if next.is_ascii_control() => format!("\\{:03o}", next as u8),
        _ => next.into(),
    });
    format!("\"{}\"", String::from_iter(escaped))
}

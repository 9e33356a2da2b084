//! The kinds of constraint, and DynamoDB's messages about their violations.

use std::fmt::{self, Display};

use serde_json::Value as Json;

use crate::error::{Result, reject};

const MAX_REPORTED: usize = 10;
const MAX_ECHOED_CHARS: usize = 2048;
const NAME_RULE: &str = "Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+";

pub type Member = (&'static str, Shape);

/// The constraints on a value. Pairs of numbers are inclusive bounds.
pub enum Shape {
    Any,
    Required(&'static Shape),
    /// Checked only under strict validation.
    Strict(&'static Shape),
    Text(usize, usize),
    /// The name of a table or an index.
    Name,
    NameOrArn,
    Integer(i64, i64),
    Enum(&'static [&'static str]),
    List(&'static Shape, usize, usize),
    Map(&'static Shape),
    /// A map that has one or more tables as its keys.
    ByTable(&'static Shape),
    Struct(&'static [Member]),
}

/// The table's name in a name or an ARN.
pub fn name_in_arn(given: &str) -> &str {
    let parts = given
        .strip_prefix("arn:")
        .and_then(|arn| arn.split_once(":table/"));
    parts.map_or(given, |(_, name)| name)
}

fn matches_name_pattern(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte);
    !name.is_empty() && name.bytes().all(is_allowed)
}

/// The violations of one request. Paths are formatted only for those.
pub struct Violations {
    is_strict: bool,
    messages: Vec<String>,
}

impl Violations {
    pub fn new(is_strict: bool) -> Self {
        Self {
            is_strict,
            messages: Vec::new(),
        }
    }

    pub fn into_result(self) -> Result<()> {
        match self.messages.as_slice() {
            [] => Ok(()),
            [message] => reject!("1 validation error detected: {message}"),
            all => reject!(
                "{} validation errors detected: {}",
                all.len(),
                all.join("; ")
            ),
        }
    }

    pub fn check_members(&mut self, members: &[Member], object: &Json, prefix: &dyn Display) {
        for (name, shape) in members {
            let initial = char::from(name.as_bytes()[0].to_ascii_lowercase());
            self.check(
                shape,
                &object[name],
                &format_args!("{prefix}{initial}{}", &name[1..]),
            );
        }
    }

    fn check(&mut self, shape: &Shape, value: &Json, path: &dyn Display) {
        match (shape, value) {
            (Shape::Required(_), Json::Null) => self.add(value, path, "Member must not be null"),
            (Shape::Required(shape), _) => self.check(shape, value, path),
            (Shape::Strict(shape), _) if self.is_strict => self.check(shape, value, path),
            (Shape::Text(min, max), Json::String(text)) => {
                self.check_bounds(value, path, "length", text.chars().count(), [*min, *max]);
            }
            (Shape::Name, Json::String(name)) => self.check_name(value, path, name),
            (Shape::NameOrArn, Json::String(text)) if (1..=1024).contains(&text.len()) => {
                self.check_name(value, path, name_in_arn(text));
            }
            (Shape::NameOrArn, Json::String(text)) => {
                self.check_bounds(value, path, "length", text.len(), [1, 1024])
            }
            (Shape::Integer(min, max), _) => {
                if let Some(number) = value.as_i64() {
                    self.check_bounds(value, path, "value", number, [*min, *max]);
                }
            }
            (Shape::Enum(choices), Json::String(text)) if !choices.contains(&text.as_str()) => {
                let rule = format!(
                    "Member must satisfy enum value set: [{}]",
                    choices.join(", ")
                );
                self.add(value, path, &rule);
            }
            (Shape::List(shape, min, max), Json::Array(elements)) => {
                self.check_bounds(value, path, "length", elements.len(), [*min, *max]);
                for (element, position) in elements.iter().zip(1_usize..) {
                    self.check(shape, element, &format_args!("{path}.{position}.member"));
                }
            }
            (Shape::Map(shape), Json::Object(entries)) => {
                for (key, entry) in entries {
                    self.check(shape, entry, &format_args!("{path}.{key:.1024}.member"));
                }
            }
            (Shape::ByTable(shape), Json::Object(entries)) => {
                self.check_bounds(value, path, "length", entries.len(), [1, usize::MAX]);
                for table in entries.keys() {
                    self.check_table_entry(shape, value, table, path);
                }
            }
            (Shape::Struct(members), Json::Object(_)) => {
                self.check_members(members, value, &format_args!("{path}."));
            }
            // A value of the wrong type gets a `SerializationException` when it is read.
            _ => {}
        }
    }

    /// DynamoDB reports the lengths of keys and lists as violations of the whole map.
    fn check_table_entry(&mut self, shape: &Shape, map: &Json, table: &str, path: &dyn Display) {
        let lengths = |min: usize, max: usize| {
            format!(
                "Member must have length less than or equal to {max}, \
                 Member must have length greater than or equal to {min}"
            )
        };
        let name = name_in_arn(table);
        if !(3..=255).contains(&name.len()) || !matches_name_pattern(name) {
            let rule = format!(
                "Map keys must satisfy constraint: [{}, {NAME_RULE}]",
                lengths(3, 255)
            );
            self.add(map, path, &rule);
        }
        match (shape, &map[table]) {
            (Shape::List(_, min, max), Json::Array(list))
                if !(*min..=*max).contains(&list.len()) =>
            {
                let rule = format!(
                    "Map value must satisfy constraint: [{}]",
                    lengths(*min, *max)
                );
                self.add(map, path, &rule);
            }
            (_, entry) => self.check(shape, entry, &format_args!("{path}.{table:.1024}.member")),
        }
    }

    fn check_name(&mut self, value: &Json, path: &dyn Display, name: &str) {
        if !matches_name_pattern(name) {
            self.add(value, path, NAME_RULE);
        }
        self.check_bounds(value, path, "length", name.len(), [3, 255]);
    }

    fn check_bounds<T: Ord + Display>(
        &mut self,
        value: &Json,
        path: &dyn Display,
        noun: &str,
        actual: T,
        [min, max]: [T; 2],
    ) {
        let rule = if actual < min {
            format!("Member must have {noun} greater than or equal to {min}")
        } else if actual > max {
            format!("Member must have {noun} less than or equal to {max}")
        } else {
            return;
        };
        self.add(value, path, &rule);
    }

    fn add(&mut self, value: &Json, path: &dyn Display, rule: &str) {
        if self.messages.len() < MAX_REPORTED {
            let value = Echo(value);
            self.messages.push(format!(
                "Value {value} at '{path}' failed to satisfy constraint: {rule}"
            ));
        }
    }
}

/// A value in a message.
struct Echo<'a>(&'a Json);

impl Display for Echo<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Json::Null => out.write_str("null"),
            Json::String(text) => write!(out, "'{text:.MAX_ECHOED_CHARS$}'"),
            // Collections can hold megabytes of items, and clients log their errors.
            Json::Array(list) if !list.is_empty() => write!(out, "'[{} elements]'", list.len()),
            Json::Object(map) if !map.is_empty() => out.write_str("'{...}'"),
            other => write!(out, "'{other}'"),
        }
    }
}

//! Typed access to the members of a JSON request.

use std::fmt::Display;
use std::ops::RangeInclusive;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value as Json};

use crate::error::{Error, Result, reject};
use crate::value::{Item, item_from_json};

/// A JSON object of a request. Reading a member removes it, and [`Self::finish`] refuses the rest.
#[derive(Clone)]
pub struct Params {
    members: Map<String, Json>,
    /// The object's position in error messages, such as `keySchema.2.member.`.
    path: String,
}

impl Params {
    pub fn new(json: Json) -> Result<Self> {
        Self::at(json, String::new())
    }

    fn at(json: Json, path: String) -> Result<Self> {
        let Json::Object(mut members) = json else {
            return Err(Error::serialization(format!(
                "Expected a JSON object at '{path}'"
            )));
        };
        members.retain(|_, value| !value.is_null());
        Ok(Self { members, path })
    }

    pub fn has(&self, name: &str) -> bool {
        self.members.contains_key(name)
    }

    pub fn peek(&self, name: &str) -> Option<&Json> {
        self.members.get(name)
    }

    pub fn names(&self) -> Vec<String> {
        self.members.keys().cloned().collect()
    }

    pub fn optional<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>> {
        let parsed = self
            .members
            .remove(name)
            .map(serde_json::from_value)
            .transpose();
        parsed.map_err(|error| Error::serialization(format!("{name}: {error}")))
    }

    /// Reads a member that must be present, with one of the other methods.
    pub fn required<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&mut Self, &str) -> Result<Option<T>>,
    ) -> Result<T> {
        read(self, name)?.ok_or_else(|| self.violation(name, "null", "not be null"))
    }

    pub fn string(&mut self, name: &str, length: RangeInclusive<usize>) -> Result<Option<String>> {
        let text: Option<String> = self.optional(name)?;
        if let Some(text) = &text {
            self.check_length(name, text.chars().count(), length)?;
        }
        Ok(text)
    }

    pub fn attribute_name(&mut self) -> Result<String> {
        self.required("AttributeName", |params, name| params.string(name, 1..=255))
    }

    pub fn integer(&mut self, name: &str, range: RangeInclusive<u32>) -> Result<Option<u32>> {
        let Some(given) = self.optional::<i64>(name)? else {
            return Ok(None);
        };
        let rule = match u32::try_from(given) {
            Ok(value) if range.contains(&value) => return Ok(Some(value)),
            _ if given < i64::from(*range.start()) => {
                format!("have value greater than or equal to {}", range.start())
            }
            _ => format!("have value less than or equal to {}", range.end()),
        };
        Err(self.violation(name, format!("'{given}'"), rule))
    }

    /// Reads an enumeration.
    pub fn choice(&mut self, name: &str, choices: &[&'static str]) -> Result<Option<&'static str>> {
        let Some(given) = self.optional::<String>(name)? else {
            return Ok(None);
        };
        match choices.iter().find(|choice| **choice == given) {
            Some(choice) => Ok(Some(choice)),
            None => Err(self.violation(
                name,
                format!("'{given}'"),
                format!("satisfy enum value set: [{}]", choices.join(", ")),
            )),
        }
    }

    pub fn required_choice(
        &mut self,
        name: &str,
        choices: &[&'static str],
    ) -> Result<&'static str> {
        self.required(name, |params, name| params.choice(name, choices))
    }

    pub fn item(&mut self, name: &str) -> Result<Option<Item>> {
        self.members.remove(name).map(item_from_json).transpose()
    }

    pub fn into_item(self) -> Result<Item> {
        item_from_json(Json::Object(self.members))
    }

    pub fn object(&mut self, name: &str) -> Result<Option<Self>> {
        let member = self.members.remove(name);
        member
            .map(|json| Self::at(json, self.path_of(name) + "."))
            .transpose()
    }

    /// Reads a list of objects. A missing list counts as empty.
    pub fn objects(&mut self, name: &str, length: RangeInclusive<usize>) -> Result<Vec<Self>> {
        let list = match self.members.remove(name) {
            None => Vec::new(),
            Some(Json::Array(list)) => list,
            Some(_) => return Err(Error::serialization(format!("{name}: expected a list"))),
        };
        self.check_length(name, list.len(), length)?;
        let path = self.path_of(name);
        list.into_iter()
            .zip(1..)
            .map(|(json, position)| Self::at(json, format!("{path}.{position}.member.")))
            .collect()
    }

    /// Reads a map of objects. A missing map counts as empty.
    pub fn entries(&mut self, name: &str) -> Result<Vec<(String, Self)>> {
        let Some(map) = self.object(name)? else {
            return Ok(Vec::new());
        };
        let entry = |(key, json)| {
            let value = Self::at(json, format!("{}{key}.member.", map.path))?;
            Ok((key, value))
        };
        map.members.into_iter().map(entry).collect()
    }

    /// Reads an object that has exactly one of these members.
    pub fn variant(mut self, names: &[&'static str]) -> Result<(&'static str, Self)> {
        match names.iter().find(|name| self.has(name)) {
            Some(name) if self.members.len() == 1 => Ok((name, self.required(name, Self::object)?)),
            _ => reject!(
                "'{}' must contain exactly one of {}",
                self.path.trim_end_matches('.'),
                names.join(", ")
            ),
        }
    }

    /// Refuses the members that were not read.
    pub fn finish(&self) -> Result<()> {
        match self.members.keys().next() {
            Some(name) => reject!(
                "KvStore does not support the parameter {}{name} in this request",
                self.path
            ),
            None => Ok(()),
        }
    }

    fn check_length(&self, name: &str, length: usize, range: RangeInclusive<usize>) -> Result<()> {
        let rule = if length < *range.start() {
            format!("have length greater than or equal to {}", range.start())
        } else if length > *range.end() {
            format!("have length less than or equal to {}", range.end())
        } else {
            return Ok(());
        };
        Err(self.violation(name, format!("of length {length}"), rule))
    }

    fn violation(&self, name: &str, value: impl Display, rule: impl Display) -> Error {
        let path = self.path_of(name);
        Error::validation(format!(
            "Value {value} at '{path}' failed to satisfy constraint: Member must {rule}"
        ))
        .counted()
    }

    fn path_of(&self, name: &str) -> String {
        let (first, rest) = name.split_at_checked(1).unwrap_or(("", name));
        format!("{}{}{rest}", self.path, first.to_ascii_lowercase())
    }
}

//! Typed access to the members of a JSON request, whose shape has been checked.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value as Json};

use crate::error::{Error, Result, reject};
use crate::shape::name_in_arn;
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
        read(self, name)?.ok_or_else(|| {
            Error::validation(format!(
                "The parameter '{name}' is required but was not present in the request"
            ))
        })
    }

    /// Reads a string that must be present.
    pub fn text(&mut self, name: &str) -> Result<String> {
        self.required(name, Self::optional)
    }

    /// Reads an enumeration, and returns whether it has this value.
    pub fn equals(&mut self, name: &str, value: &str) -> Result<bool> {
        Ok(self
            .optional::<String>(name)?
            .is_some_and(|given| given == value))
    }

    /// Reads `TableName`, which may be an ARN.
    pub fn table_name(&mut self) -> Result<String> {
        Ok(name_in_arn(&self.text("TableName")?).into())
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
    pub fn objects(&mut self, name: &str) -> Result<Vec<Self>> {
        let list = match self.members.remove(name) {
            None => Vec::new(),
            Some(Json::Array(list)) => list,
            Some(_) => return Err(Error::serialization(format!("{name}: expected a list"))),
        };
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

    fn path_of(&self, name: &str) -> String {
        let (first, rest) = name.split_at_checked(1).unwrap_or(("", name));
        format!("{}{}{rest}", self.path, first.to_ascii_lowercase())
    }
}

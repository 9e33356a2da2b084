//! The schema registry's state, and the JSON records of `_schemas` that define it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::error::{Code, Result};
use super::formats::Format;

/// A schema as clients send it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schema {
    #[serde(rename = "schemaType", default)]
    pub format: Format,
    #[serde(rename = "schema")]
    pub text: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
}

/// The registered schema that a name or an import stands for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    pub name: String,
    pub subject: String,
    pub version: i32,
}

/// One version of a subject.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Version {
    pub subject: String,
    pub version: i32,
    pub id: i32,
    #[serde(flatten)]
    pub schema: Schema,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
}

/// A compatibility level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Level {
    None,
    #[default]
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

/// The key of a record.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "keytype", rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Key {
    Schema {
        subject: String,
        version: i32,
    },
    /// The level of a subject, or the global one.
    Config {
        subject: Option<String>,
    },
    /// Holds the highest id, which a permanent deletion must not free.
    LastId,
}

/// A key and a value. A null value is a tombstone.
pub type Record = (Key, Value);

impl Version {
    pub fn key(&self) -> Key {
        Key::Schema {
            subject: self.subject.clone(),
            version: self.version,
        }
    }

    pub fn record(&self) -> Record {
        (self.key(), json!(self))
    }
}

/// All subjects and levels.
#[derive(Default)]
pub struct State {
    pub subjects: BTreeMap<String, BTreeMap<i32, Version>>,
    pub levels: BTreeMap<Option<String>, Level>,
    pub last_id: i32,
    /// The versions that have had each id.
    by_id: BTreeMap<i32, BTreeSet<(String, i32)>>,
}

impl State {
    /// Applies a record; `None` if it is not understood.
    pub fn apply(&mut self, (key, value): Record) -> Option<()> {
        match (key, value) {
            (Key::Schema { subject, version }, Value::Null) => {
                drop(self.subjects.get_mut(&subject)?.remove(&version))
            }
            (Key::Schema { subject, version }, value) => {
                let new = Version::deserialize(value).ok()?;
                self.last_id = self.last_id.max(new.id);
                self.by_id
                    .entry(new.id)
                    .or_default()
                    .insert((subject.clone(), version));
                self.subjects
                    .entry(subject)
                    .or_default()
                    .insert(version, new);
            }
            (Key::Config { subject }, Value::Null) => drop(self.levels.remove(&subject)),
            (Key::Config { subject }, value) => drop(self.levels.insert(
                subject,
                Level::deserialize(&value["compatibilityLevel"]).ok()?,
            )),
            (Key::LastId, value) => self.last_id = self.last_id.max(i32::deserialize(value).ok()?),
        }
        Some(())
    }

    /// All versions, including soft-deleted ones.
    pub fn all(&self) -> impl Iterator<Item = &Version> {
        self.subjects.values().flat_map(BTreeMap::values)
    }

    /// The versions with an id.
    pub fn with_id(&self, id: i32) -> impl Iterator<Item = &Version> {
        let known = self.by_id.get(&id).into_iter().flatten();
        known
            .filter_map(|(subject, version)| self.subjects.get(subject)?.get(version))
            .filter(move |one| one.id == id)
    }

    /// A subject's versions, oldest first. There is at least one.
    pub fn versions(&self, subject: &str, with_deleted: bool) -> Result<Vec<&Version>> {
        let all = self
            .subjects
            .get(subject)
            .into_iter()
            .flat_map(BTreeMap::values);
        let found: Vec<_> = all.filter(|one| with_deleted || !one.deleted).collect();
        Code::SubjectNotFound.unless(
            !found.is_empty(),
            &format!("Subject '{subject}' not found."),
        )?;
        Ok(found)
    }

    /// One version, by number or as `latest`.
    pub fn version(&self, subject: &str, version: &str, with_deleted: bool) -> Result<&Version> {
        let number = match (version, version.parse::<i32>()) {
            ("latest" | "-1", _) => None,
            (_, Ok(number @ 1..)) => Some(number),
            _ => {
                return Err(
                    Code::InvalidVersion.with("A version is a positive number or 'latest'.")
                );
            }
        };
        let found = self
            .versions(subject, with_deleted)?
            .into_iter()
            .rfind(|one| number.is_none_or(|number| one.version == number));
        found.ok_or_else(|| Code::VersionNotFound.with(format!("Version {version} not found.")))
    }

    /// The level in effect for a subject, or globally.
    pub fn level(&self, subject: Option<&str>) -> Level {
        self.levels
            .get(&subject.map(Into::into))
            .or(self.levels.get(&None))
            .copied()
            .unwrap_or_default()
    }

    /// The versions that refer to a subject, each with the version that it refers to.
    pub fn referrers(&self, subject: &str) -> impl Iterator<Item = (&Version, i32)> {
        self.all().flat_map(move |one| {
            one.schema
                .references
                .iter()
                .filter(move |to| to.subject == subject)
                .map(move |to| (one, to.version))
        })
    }
}

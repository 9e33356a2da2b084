//! The schema registry's operations on subjects. They read the state and return the records to append.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::error::{Code, Result};
use super::formats::{Imports, Parsed};
use super::state::{Key, Level, Record, Schema, State, Version};

/// Limits on all stored versions, which every broker holds in memory.
const MAX_VERSIONS: usize = 100_000;
const MAX_BYTES: usize = 64 << 20;
/// Limit on a schema's direct and indirect references.
const MAX_REFERENCES: usize = 256;

impl State {
    /// Parses a schema. References resolve only to registered versions.
    pub fn parse(&self, schema: &Schema) -> Result<Parsed> {
        let (mut imports, mut open) = (Imports::new(), Vec::from_iter(&schema.references));
        while let Some(to) = open.pop() {
            let found = self
                .subjects
                .get(&to.subject)
                .and_then(|versions| versions.get(&to.version))
                .filter(|one| one.schema.format == schema.format);
            let found = found.ok_or_else(|| {
                Code::InvalidSchema.with(format!("The reference {} is not registered.", to.name))
            })?;
            if !imports.contains_key(&to.name) {
                imports.insert(to.name.clone(), found.schema.text.clone());
                // A direct reference takes precedence over an indirect one of the same name.
                open.splice(..0, &found.schema.references);
            }
            Code::InvalidSchema.unless(
                imports.len() <= MAX_REFERENCES,
                "A schema has at most 256 references.",
            )?;
        }
        Parsed::new(schema.format, &schema.text, imports)
            .map_err(|why| Code::InvalidSchema.with(format!("Invalid schema: {why}")))
    }

    /// The version of a subject that has this schema, however it is formatted.
    pub fn look_up(&self, subject: &str, schema: &Schema, with_deleted: bool) -> Result<&Version> {
        let mut versions = self.versions(subject, with_deleted)?.into_iter();
        if let Some(same) = versions.clone().rfind(|one| one.schema == *schema) {
            return Ok(same);
        }
        let parsed = self.parse(schema)?;
        let same = versions.rfind(|one| {
            one.schema.references == schema.references
                && self
                    .parse(&one.schema)
                    .is_ok_and(|other| parsed.is_same(&other))
        });
        same.ok_or_else(|| Code::SchemaNotFound.with("Schema not found."))
    }

    /// Why a schema may not follow these versions at the subject's level.
    pub fn incompatibility(
        &self,
        subject: &str,
        schema: &Schema,
        versions: &[&Version],
    ) -> Result<Option<String>> {
        let (new, level) = (self.parse(schema)?, self.level(Some(subject)));
        let checked = match level {
            Level::None => 0,
            Level::Backward | Level::Forward | Level::Full => 1,
            _ => usize::MAX,
        };
        for Version {
            version, schema, ..
        } in versions.iter().rev().take(checked)
        {
            let old = self.parse(schema)?;
            if !matches!(level, Level::Forward | Level::ForwardTransitive)
                && let Err(why) = new.can_read(&old)
            {
                return Ok(Some(format!(
                    "The schema cannot read the data of version {version}: {why}"
                )));
            }
            if !matches!(level, Level::Backward | Level::BackwardTransitive)
                && let Err(why) = old.can_read(&new)
            {
                return Ok(Some(format!(
                    "Version {version} cannot read the data of the schema: {why}"
                )));
            }
        }
        Ok(None)
    }

    /// Registers a schema unless the subject has it. The same text has the same id in all subjects.
    pub fn register(&self, subject: &str, schema: &Schema) -> Result<(Value, Vec<Record>)> {
        Code::InvalidSubject.unless(
            subject.len() <= 1024
                && !subject.starts_with(":.")
                && !subject.contains(char::is_control),
            "A subject has at most 1024 bytes, no control character and no context.",
        )?;
        if let Ok(known) = self.look_up(subject, schema, false) {
            return Ok((json!(known), Vec::new()));
        }
        if let Some(why) = self.incompatibility(
            subject,
            schema,
            &self.versions(subject, false).unwrap_or_default(),
        )? {
            return Err(Code::Incompatible.with(why));
        }
        let size = |one: &Version| {
            one.schema.text.len()
                + one
                    .schema
                    .references
                    .iter()
                    .map(|to| size_of_val(to) + to.name.len() + to.subject.len())
                    .sum::<usize>()
        };
        let has_room =
            self.all().count() < MAX_VERSIONS && self.all().map(size).sum::<usize>() < MAX_BYTES;
        Code::NotPermitted.unless(
            has_room,
            "The registry is full. Delete versions permanently.",
        )?;
        let new = Version {
            subject: subject.into(),
            version: self
                .version(subject, "latest", true)
                .map_or(1, |last| last.version + 1),
            id: self
                .all()
                .find(|one| one.schema == *schema)
                .map_or(self.last_id + 1, |same| same.id),
            schema: schema.clone(),
            deleted: false,
        };
        Ok((json!(new), vec![new.record()]))
    }

    /// Deletes one version or all. A soft-deleted schema can still be read by id, and only such a one can be deleted permanently.
    pub fn delete(
        &self,
        subject: &str,
        version: Option<&str>,
        is_permanent: bool,
    ) -> Result<(Value, Vec<Record>)> {
        let (mut chosen, already, not_yet) = match version {
            Some(version) => (
                vec![
                    self.version(subject, version, is_permanent)
                        .or_else(|_| self.version(subject, version, true))?,
                ],
                Code::VersionSoftDeleted,
                Code::VersionNotSoftDeleted,
            ),
            None => (
                self.versions(subject, true)?,
                Code::SubjectSoftDeleted,
                Code::SubjectNotSoftDeleted,
            ),
        };
        not_yet.unless(
            !is_permanent || chosen.iter().all(|one| one.deleted),
            "It must be soft-deleted first.",
        )?;
        chosen.retain(|one| one.deleted == is_permanent);
        already.unless(
            !chosen.is_empty(),
            "It is soft-deleted. Set permanent=true to delete it permanently.",
        )?;
        let numbers: BTreeSet<_> = chosen.iter().map(|one| one.version).collect();
        let is_used = self
            .referrers(subject)
            .any(|(from, to)| (is_permanent || !from.deleted) && numbers.contains(&to));
        Code::Referenced.unless(!is_used, "Another schema refers to it.")?;
        let records = chosen.iter().map(|one| match is_permanent {
            true => (one.key(), Value::Null),
            false => Version {
                deleted: true,
                ..(*one).clone()
            }
            .record(),
        });
        let level = version.is_none().then(|| {
            (
                Key::Config {
                    subject: Some(subject.into()),
                },
                Value::Null,
            )
        });
        let records = records
            .chain(level)
            .chain([(Key::LastId, json!(self.last_id))]);
        Ok((
            version.map_or(json!(numbers), |_| json!(numbers.first())),
            records.collect(),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::formats::Format;
    use super::*;

    fn avro(text: &str) -> Schema {
        Schema {
            format: Format::Avro,
            text: format!("\"{text}\""),
            references: Vec::new(),
        }
    }

    #[test]
    fn each_level_checks_its_directions_and_versions() {
        use Level::*;
        // A long can read an int, and neither can read a string.
        for (history, new, accepted) in [
            (
                &["int"][..],
                "long",
                &[None, Backward, BackwardTransitive][..],
            ),
            (&["long"], "int", &[None, Forward, ForwardTransitive]),
            (
                &["int", "string"],
                "bytes",
                &[None, Backward, Forward, Full],
            ),
        ] {
            let mut state = State::default();
            state.levels.insert(Option::None, None);
            for old in history {
                state
                    .register("s", &avro(old))
                    .unwrap()
                    .1
                    .into_iter()
                    .for_each(|record| state.apply(record).unwrap());
            }
            for level in [
                None,
                Backward,
                BackwardTransitive,
                Forward,
                ForwardTransitive,
                Full,
                FullTransitive,
            ] {
                state.levels.insert(Some("s".into()), level);
                assert_eq!(
                    state.register("s", &avro(new)).is_ok(),
                    accepted.contains(&level),
                    "{new} {level:?}"
                );
            }
        }
    }
}

//! The schema registry's operations on subjects. They read the state and return the records to append.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::error::{Code, Error, Result};
use super::formats::{Encoding, Equality, Format, Imports, Parsed};
use super::state::{Key, Level, Origin, Record, Schema, State, Version};

/// Limits on all stored versions, which every broker holds in memory.
const MAX_VERSIONS: usize = 100_000;
const MAX_BYTES: usize = 64 << 20;
/// Limit on a schema's direct and indirect references.
const MAX_REFERENCES: usize = 256;

fn invalid(why: anyhow::Error) -> Error {
    Code::InvalidSchema.with(format!("Invalid schema: {why}"))
}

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
        Parsed::new(schema.format, &schema.text, imports).map_err(invalid)
    }

    /// A version with its text in an encoding.
    pub fn encoded(&self, version: &Version, encoding: Encoding) -> Result<Version> {
        let mut version = version.clone();
        let Schema { format, text, .. } = &version.schema;
        // A descriptor is always encoded again, which gives it the file name that clients expect.
        if *format == Format::Protobuf
            && [encoding, Encoding::of(*format, text)].contains(&Encoding::Serialized)
            && let Some(text) = self.parse(&version.schema)?.encode(encoding)
        {
            version.schema.text = text;
        }
        Ok(version)
    }

    /// The version of a subject that equals a schema. Of several, the closest match wins, so a
    /// client keeps the id that it got under a stricter equality.
    pub fn look_up(
        &self,
        subject: &str,
        schema: &Schema,
        equality: Equality,
        with_deleted: bool,
    ) -> Result<&Version> {
        let versions = self.versions(subject, with_deleted)?.into_iter().rev();
        if let Some(same) = versions.clone().find(|one| one.schema == *schema) {
            return Ok(same);
        }
        let parsed = self.parse(schema)?;
        let equalities = [Equality::Literal, Equality::Canonical, Equality::Normalized];
        let keys = equalities.into_iter().filter(|one| *one <= equality);
        let keys = Vec::from_iter(keys.map(|one| (one, parsed.comparison_key(one))));
        let references = BTreeSet::from_iter(&schema.references);
        // Java's generated classes send an Avro schema with its references inlined.
        let may_be_inlined = schema.format == Format::Avro && references.is_empty();
        let candidates = versions.filter(|one| {
            one.schema.format == schema.format
                && (may_be_inlined || BTreeSet::from_iter(&one.schema.references) == references)
        });
        let matches = candidates.filter_map(|one| {
            let other = self.parse(&one.schema).ok()?;
            let distance = keys
                .iter()
                .position(|(equality, key)| other.comparison_key(*equality) == *key)?;
            Some(((distance, one.schema.references != schema.references), one))
        });
        let closest = matches.min_by_key(|(distance, _)| *distance);
        closest
            .map(|(_, one)| one)
            .ok_or_else(|| Code::SchemaNotFound.with("Schema not found."))
    }

    /// Why a schema may not follow these versions at the subject's level.
    pub fn incompatibility(
        &self,
        subject: &str,
        schema: &Schema,
        versions: &[&Version],
    ) -> Result<Option<String>> {
        let new = self.parse(schema)?;
        // A schema that an earlier release accepted stays valid, also for another subject.
        if let Err(why) = new.validate()
            && !self.all().any(|one| one.schema == *schema)
        {
            return Err(invalid(why));
        }
        let level = self.config(Some(subject)).level.unwrap_or_default();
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
    pub fn register(
        &self,
        subject: &str,
        schema: &Schema,
        equality: Equality,
    ) -> Result<(Version, Vec<Record>)> {
        Code::InvalidSubject.unless(
            subject.len() <= 1024
                && !subject.starts_with(":.")
                && !subject.contains(char::is_control),
            "A subject has at most 1024 bytes, no control character and no context.",
        )?;
        if let Ok(known) = self.look_up(subject, schema, equality, false) {
            return Ok((known.clone(), Vec::new()));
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
            origin: Origin::Local,
        };
        let records = vec![new.record()];
        Ok((new, records))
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
        let records = chosen.iter().flat_map(|one| {
            if is_permanent {
                return self.tombstones(one);
            }
            let deleted = Version {
                deleted: true,
                origin: Origin::Local,
                ..(*one).clone()
            };
            vec![deleted.record()]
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
            state.configs.entry(Option::None).or_default().level = Some(None);
            for old in history {
                state
                    .register("s", &avro(old), Equality::Canonical)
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
                state.configs.entry(Some("s".into())).or_default().level = Some(level);
                assert_eq!(
                    state.register("s", &avro(new), Equality::Canonical).is_ok(),
                    accepted.contains(&level),
                    "{new} {level:?}"
                );
            }
        }
    }
}

//! Reads a resource's spec, and refuses the fields that a simulation has not read.

use std::fmt::Debug;
use std::ops::RangeInclusive;

use anyhow::{Context, Result, bail, ensure};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The unread part of a spec. Paths have dots, as in `regions.0.name`.
pub struct Spec(pub Value);

impl Spec {
    /// Removes a field.
    pub fn take<T: DeserializeOwned>(&mut self, path: &str) -> Result<Option<T>> {
        let value = self
            .0
            .pointer_mut(&format!("/{}", path.replace('.', "/")))
            .map_or(Value::Null, Value::take);
        serde_json::from_value(value).with_context(|| format!("target.spec.{path}"))
    }

    /// Removes a number, which must be in the range that the simulation has.
    pub fn count(
        &mut self,
        path: &str,
        default: usize,
        range: RangeInclusive<usize>,
    ) -> Result<usize> {
        let count = self.take(path)?.unwrap_or(default);
        ensure!(
            range.contains(&count),
            "target.spec.{path}: the simulator needs {} to {}, not {count}",
            range.start(),
            range.end()
        );
        Ok(count)
    }

    /// Removes a field for which the simulation has one value, which is not the default.
    pub fn require(&mut self, path: &str, value: &str) -> Result<()> {
        let found: Option<String> = self.take(path)?;
        ensure!(
            found.as_deref() == Some(value),
            "target.spec.{path}: the simulator has only `{value}`; set that, or run without --sim"
        );
        Ok(())
    }

    /// Removes the name of one of these variants. The first is the default.
    pub fn variant<T: Copy + Debug>(&mut self, path: &str, variants: &[T]) -> Result<T> {
        let name: Option<String> = self.take(path)?;
        let found = variants
            .iter()
            .find(|it| name.as_ref().is_none_or(|name| *name == format!("{it:?}")));
        found
            .copied()
            .with_context(|| format!("target.spec.{path}: the simulator has only {variants:?}"))
    }

    /// The length of a top-level list.
    pub fn length(&self, field: &str) -> usize {
        self.0[field].as_array().map_or(0, Vec::len)
    }

    /// Fails if a field is left.
    pub fn finish(self) -> Result<()> {
        refuse_fields("target.spec", &self.0)
    }
}

fn refuse_fields(path: &str, value: &Value) -> Result<()> {
    match value {
        Value::Null => Ok(()),
        Value::Object(fields) if !fields.is_empty() || path == "target.spec" => fields
            .iter()
            .try_for_each(|(name, field)| refuse_fields(&format!("{path}.{name}"), field)),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .try_for_each(|(index, item)| refuse_fields(&format!("{path}.{index}"), item)),
        _ => bail!("{path}: the simulator does not model this field; remove it"),
    }
}

//! Reads the fields of a nemesis, which depend on its fault. Serde cannot both flatten an enum and
//! refuse unknown fields.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::{duration, size};

pub(crate) struct Parameters {
    unread: Map<String, Value>,
    known: Vec<&'static str>,
}

impl Parameters {
    pub fn new(value: Value) -> Result<Self> {
        let unread = match value {
            Value::String(_) => Map::from_iter([("fault".to_owned(), value)]),
            Value::Object(fields) => fields,
            _ => bail!("write the name of a fault, or a map with `fault` or `combine`"),
        };
        Ok(Self {
            unread,
            known: Vec::new(),
        })
    }

    pub fn has(&self, name: &str) -> bool {
        self.unread.contains_key(name)
    }

    pub fn take<T: DeserializeOwned>(&mut self, name: &'static str) -> Result<Option<T>> {
        self.known.push(name);
        self.unread
            .remove(name)
            .map(serde_json::from_value)
            .transpose()
            .context(name)
    }

    pub fn number<T>(
        &mut self,
        name: &'static str,
        default: T,
        range: RangeInclusive<T>,
    ) -> Result<T>
    where
        T: DeserializeOwned + PartialOrd + Display,
    {
        let number = self.take(name)?.unwrap_or(default);
        ensure!(
            range.contains(&number),
            "{name}: must be from {} to {}",
            range.start(),
            range.end()
        );
        Ok(number)
    }

    fn text(&mut self, name: &'static str, default: &str) -> Result<String> {
        Ok(match self.take(name)? {
            Some(Value::String(text)) => text,
            Some(other) => other.to_string(),
            None => default.to_owned(),
        })
    }

    pub fn duration(&mut self, name: &'static str, default: &str) -> Result<Duration> {
        duration::parse(&self.text(name, default)?).map_err(|error| anyhow!("{name}: {error}"))
    }

    pub fn positive_duration(&mut self, name: &'static str, default: &str) -> Result<Duration> {
        let duration = self.duration(name, default)?;
        ensure!(duration.as_millis() > 0, "{name}: must be at least 1ms");
        Ok(duration)
    }

    pub fn offset_ms(&mut self) -> Result<i64> {
        let offset = duration::parse_signed(&self.text("offset", "10s")?);
        let offset = offset
            .map_err(|error| anyhow!("offset: {error}"))?
            .as_millis();
        ensure!(
            offset != 0,
            "offset: must be at least 1ms in either direction"
        );
        Ok(offset.try_into()?)
    }

    pub fn bytes(&mut self, name: &'static str, default: &str) -> Result<u64> {
        size::parse(&self.text(name, default)?).map_err(|error| anyhow!("{name}: {error}"))
    }

    /// Refuses the fields that were not read.
    pub fn finish(self) -> Result<()> {
        match self.unread.keys().next() {
            Some(name) => bail!(
                "{name}: unknown field `{name}`, expected one of {}",
                self.known.join(", ")
            ),
            None => Ok(()),
        }
    }
}

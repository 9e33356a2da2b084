//! Reads `WITH` options and `SET` statements. An option that is never read is an error.

use std::str::FromStr;

use crate::error::{Position, Result};
use crate::limits::MAX_DURATION_MS;
use crate::syntax::Property;

pub(super) struct Options {
    /// The position of the table.
    pub position: Position,
    unread: Vec<Property>,
    /// The keys that were asked for, to suggest one for a typo.
    known: Vec<String>,
}

impl Options {
    pub fn new(position: Position, properties: &[Property]) -> Result<Self> {
        let mut keys = std::collections::BTreeSet::new();
        match properties.iter().find(|option| !keys.insert(&option.key)) {
            Some(option) => option.invalid("is set twice"),
            None => Ok(Self {
                position,
                unread: properties.to_vec(),
                known: Vec::new(),
            }),
        }
    }

    pub fn take(&mut self, key: &str) -> Option<Property> {
        self.known.push(key.to_owned());
        let index = self.unread.iter().position(|option| option.key == key)?;
        Some(self.unread.remove(index))
    }

    pub fn required(&mut self, key: &str) -> Result<Property> {
        self.take(key).ok_or_else(|| {
            self.position
                .error(format!("the table needs the option '{key}'"))
        })
    }

    pub fn text(&mut self, key: &str) -> Result<Option<String>> {
        match self.take(key) {
            Some(option) if !(1..=1024).contains(&option.value.len()) => {
                option.invalid("must have 1 to 1024 bytes")
            }
            option => Ok(option.map(|option| option.value)),
        }
    }

    pub fn choice(&mut self, key: &str, values: &[&'static str]) -> Result<Option<&'static str>> {
        self.take(key)
            .map(|option| option.choice(values))
            .transpose()
    }

    /// Whether an option with two values has the one that is not its default.
    pub fn is(&mut self, key: &str, value: &'static str, default: &'static str) -> Result<bool> {
        Ok(self.choice(key, &[default, value])? == Some(value))
    }

    pub fn flag(&mut self, key: &str) -> Result<bool> {
        self.is(key, "true", "false")
    }

    pub fn number<T: FromStr + PartialOrd + std::fmt::Debug>(
        &mut self,
        key: &str,
        min: T,
        max: T,
    ) -> Result<Option<T>> {
        self.take(key)
            .map(|option| option.number(min, max))
            .transpose()
    }

    pub fn duration_ms(&mut self, key: &str) -> Result<Option<i64>> {
        self.take(key)
            .map(|option| option.duration_ms())
            .transpose()
    }

    pub fn finish(self) -> Result<()> {
        let Some(option) = self.unread.first() else {
            return Ok(());
        };
        let similar = |key: &&String| {
            key.len() < 100
                && key.len().abs_diff(option.key.len()) <= 2
                && strsim::levenshtein(key, &option.key) <= 2
        };
        let advice = self
            .known
            .iter()
            .find(similar)
            .map_or("remove it".to_owned(), |key| {
                format!("did you mean '{key}'?")
            });
        option.invalid(&format!(
            "is not supported with this table's connector, format and modes; {advice}"
        ))
    }
}

impl Property {
    pub fn invalid<T>(&self, problem: &str) -> Result<T> {
        self.position.fail(format!("'{}' {problem}", self.key))
    }

    pub fn choice(&self, values: &[&'static str]) -> Result<&'static str> {
        match values
            .iter()
            .find(|value| value.eq_ignore_ascii_case(&self.value))
        {
            Some(value) => Ok(value),
            None => self.invalid(&format!("must be '{}'", values.join("' or '"))),
        }
    }

    pub fn number<T: FromStr + PartialOrd + std::fmt::Debug>(&self, min: T, max: T) -> Result<T> {
        match self.value.parse() {
            Ok(number) if min <= number && number <= max => Ok(number),
            _ => self.invalid(&format!("must be a number from {min:?} to {max:?}")),
        }
    }

    pub fn duration_ms(&self) -> Result<i64> {
        let number = self.value.trim_end_matches(char::is_alphabetic);
        let unit = match self.value[number.len()..].to_ascii_lowercase().as_str() {
            "" | "ms" | "milli" | "millis" | "millisecond" | "milliseconds" => Some(1),
            "s" | "sec" | "secs" | "second" | "seconds" => Some(1000),
            "m" | "min" | "minute" | "minutes" => Some(60_000),
            "h" | "hour" | "hours" => Some(3_600_000),
            "d" | "day" | "days" => Some(86_400_000),
            _ => None,
        };
        match unit.and_then(|unit| number.trim().parse::<i64>().ok()?.checked_mul(unit)) {
            Some(millis @ 0..=MAX_DURATION_MS) => Ok(millis),
            _ => self.invalid("must be a duration, such as '30 s', '12 h' or '7 d'"),
        }
    }
}

/// The `SET` statements so far. They apply to the `INSERT`s that follow.
#[derive(Clone, Copy, Default)]
pub(crate) struct Settings {
    pub state_ttl_ms: Option<i64>,
    pub idle_timeout_ms: Option<i64>,
}

impl Settings {
    pub fn set(&mut self, property: &Property) -> Result<()> {
        match property.key.as_str() {
            "table.exec.state.ttl" => self.state_ttl_ms = Some(property.duration_ms()?),
            "table.exec.source.idle-timeout" => self.idle_timeout_ms = Some(property.duration_ms()?),
            "table.local-time-zone" => _ = property.choice(&["UTC"])?,
            "execution.runtime-mode" => _ = property.choice(&["streaming"])?,
            _ => return property.invalid("is not supported; SET accepts 'table.exec.state.ttl' and 'table.exec.source.idle-timeout', and the resource configures checkpoints and parallelism"),
        }
        Ok(())
    }
}

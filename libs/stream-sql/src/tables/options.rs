//! Reads `WITH` options. An option that is never read is an error.

use std::str::FromStr;

use crate::error::{Position, Result};
use crate::limits::MAX_DURATION_MS;
use crate::session;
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
        let mut values = std::collections::BTreeMap::new();
        let mut unread = Vec::new();
        for option in properties {
            match values.insert(&option.key, &option.value) {
                None => unread.push(option.clone()),
                Some(earlier) if *earlier == option.value => {}
                Some(_) => return option.invalid("is set twice"),
            }
        }
        Ok(Self {
            position,
            unread,
            known: Vec::new(),
        })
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

    /// Accepts the unread options that match one of the patterns, and lists them as without effect.
    pub fn ignore(&mut self, patterns: &[&str]) {
        for option in self.unread.extract_if(.., |it| it.matches(patterns)) {
            option.ignore();
        }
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
    /// Whether the key equals a pattern, or starts with what precedes a final `*`.
    pub fn matches(&self, patterns: &[&str]) -> bool {
        patterns
            .iter()
            .any(|pattern| match pattern.strip_suffix('*') {
                Some(prefix) => self.key.starts_with(prefix),
                None => self.key == *pattern,
            })
    }

    pub fn ignore(&self) {
        session::ignore(self.position, format!("'{}'", self.key.escape_debug()));
    }

    pub fn invalid<T>(&self, problem: &str) -> Result<T> {
        self.position.fail(format!("'{}' {problem}", self.key))
    }

    pub fn choice(&self, values: &[&'static str]) -> Result<&'static str> {
        match values
            .iter()
            .find(|value| value.eq_ignore_ascii_case(&self.value))
        {
            Some(value) => Ok(value),
            None => self.invalid(&format!(
                "= '{:.60}' is not supported; use '{}'",
                self.value,
                values.join("' or '")
            )),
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

pub(super) fn is_name(text: &str, punctuation: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || punctuation.contains(letter))
}

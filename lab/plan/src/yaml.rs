//! Parses a plan's YAML, and finds the line of a field for an error message.

use std::fmt;

use anyhow::{Result, anyhow};
use serde::de::{DeserializeOwned, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_saphyr::{MessageFormatter, Spanned, UserMessageFormatter};

/// An error starts with `LINE:COLUMN:`. It does not quote the source, which may hold a password.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T> {
    let options = serde_saphyr::options! {
        // The parser buffers only about 30 consecutive comments.
        emit_comments: false,
        with_snippet: false,
    };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        let (line, column) = error
            .location()
            .map_or((1, 1), |at| (at.line(), at.column()));
        let cause = UserMessageFormatter.format_message(&error);
        anyhow!("{line}:{column}: invalid YAML: {cause}")
    })
}

/// The keys or indices of a YAML value, each with its line and its own outline.
#[derive(Default)]
pub struct Outline(Vec<(String, u64, Outline)>);

impl Outline {
    /// The outline of a document. It is empty if the text is not YAML.
    pub fn of(text: &str) -> Self {
        parse(text).unwrap_or_default()
    }

    /// The line of a path such as `nemeses[1].delay`, or of its nearest parent that is written.
    pub fn line(&self, path: &str) -> Option<u64> {
        let names = path.split(['.', '[', ']']).filter(|name| !name.is_empty());
        let mut parent = self;
        let lines = names.map_while(|name| {
            let (_, line, child) = parent.0.iter().find(|(key, ..)| key == name)?;
            parent = child;
            Some(*line)
        });
        lines.last()
    }
}

impl<'de> Deserialize<'de> for Outline {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::default())
    }
}

impl<'de> Visitor<'de> for Outline {
    type Value = Self;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("any value")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = map.next_entry::<Spanned<String>, Self>()? {
            self.0.push((key.value, key.referenced.line(), value));
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(item) = items.next_element::<Spanned<Self>>()? {
            let index = self.0.len().to_string();
            self.0.push((index, item.referenced.line(), item.value));
        }
        Ok(self)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_unit<E: Error>(self) -> Result<Self, E> {
        Ok(self)
    }
}

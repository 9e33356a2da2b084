//! Parses HTTP query parameters: arbitrary bytes, percent-encoded.

use bytes::Bytes;
use http::Uri;
use percent_encoding::percent_decode;

use super::problem::{ApiError, bad_request};

/// The parameters after the `?`. In them, as in forms, `+` is a space.
#[derive(Debug, Default)]
pub struct Parameters(Vec<(String, Bytes)>);

impl Parameters {
    /// Parses the query. Unknown and repeated parameters are rejected, so that a typo does not silently select the default.
    pub fn of(uri: &Uri, known: &[&str]) -> Result<Self, ApiError> {
        Self::with_repeated(uri, known, &[])
    }

    /// Like [`Parameters::of`], but the known parameters that are also in `repeatable` may be given several times.
    pub fn with_repeated(uri: &Uri, known: &[&str], repeatable: &[&str]) -> Result<Self, ApiError> {
        let mut parameters = Self::default();
        for pair in uri
            .query()
            .unwrap_or_default()
            .split('&')
            .filter(|pair| !pair.is_empty())
        {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            if !known.contains(&name) {
                let known = if known.is_empty() {
                    "none".to_owned()
                } else {
                    known.join(", ")
                };
                return Err(bad_request(
                    name,
                    format!("Unknown parameter. Supported: {known}."),
                ));
            }
            let value = decode(&value.replace('+', " "), name)?;
            if !repeatable.contains(&name) && parameters.value(name).is_some() {
                return Err(bad_request(
                    name,
                    "The parameter is given twice. Give it once.",
                ));
            }
            parameters.0.push((name.to_owned(), value));
        }
        Ok(parameters)
    }

    /// The decoded values of a parameter, in order.
    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Bytes> {
        let named = self.0.iter().filter(move |(given, _)| given == name);
        named.map(|(_, value)| value)
    }

    /// The decoded value of a parameter.
    pub fn bytes(&self, name: &str) -> Option<Bytes> {
        self.all(name).next().cloned()
    }

    /// The decoded value of a parameter, borrowed.
    pub fn value(&self, name: &str) -> Option<&[u8]> {
        self.all(name).next().map(|value| &value[..])
    }

    /// A parameter that is a number.
    pub fn number(&self, name: &str) -> Result<Option<usize>, ApiError> {
        let read = |value: &[u8]| {
            std::str::from_utf8(value)
                .ok()
                .and_then(|text| text.parse().ok())
        };
        match self.value(name) {
            None => Ok(None),
            Some(value) => match read(value) {
                Some(number) => Ok(Some(number)),
                None => Err(bad_request(name, "It is not a number, or it is too large.")),
            },
        }
    }
}

/// Percent-decodes. A `%` without two hexadecimal digits is rejected, since other parsers may read it differently.
pub fn decode(raw: &str, field: &str) -> Result<Bytes, ApiError> {
    let hex = |at: usize| raw.as_bytes().get(at).is_some_and(u8::is_ascii_hexdigit);
    let whole = raw
        .match_indices('%')
        .all(|(at, _)| hex(at + 1) && hex(at + 2));
    if !whole {
        return Err(bad_request(
            field,
            "A `%` must be followed by two hexadecimal digits; a percent sign itself is `%25`.",
        ));
    }
    Ok(percent_decode(raw.as_bytes()).collect::<Vec<u8>>().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uri(text: &str) -> Uri {
        text.parse().unwrap()
    }

    #[test]
    fn bad_parameters_are_named() {
        for (query, field) in [
            ("?colour=red", "colour"),
            ("?limit=1&limit=2", "limit"),
            ("?prefix=%", "prefix"),
        ] {
            let refusal =
                Parameters::of(&uri(&format!("/kv{query}")), &["limit", "prefix"]).unwrap_err();
            assert_eq!(
                (refusal.problem.status, refusal.problem.field.as_deref()),
                (400, Some(field)),
                "{query}"
            );
        }
        let parameters = Parameters::of(&uri("/kv?limit=many"), &["limit"]).unwrap();
        assert_eq!(
            parameters
                .number("limit")
                .unwrap_err()
                .problem
                .field
                .as_deref(),
            Some("limit")
        );
    }
}

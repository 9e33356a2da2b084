//! JSON request bodies. A handler takes the fields that it knows, and any other field is refused by name.

use std::fmt;
use std::marker::PhantomData;

use bytes::Bytes;
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::body::object;
use quorate_server_base::http::problem::{ApiError, bad_request};
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// More than any operation has.
const MAX_OBJECT_FIELDS: usize = 16;

/// A JSON object whose values are not yet parsed.
#[derive(Default)]
pub struct Fields {
    given: Vec<(String, Box<RawValue>)>,
    known: Vec<&'static str>,
}

impl Fields {
    /// Parses a body. An empty one has no fields.
    pub fn parse(body: &[u8]) -> Result<Self, ApiError> {
        match body.trim_ascii() {
            [] => Ok(Self::default()),
            body => object(body),
        }
    }

    /// Takes a field. `null` counts as absent.
    pub fn optional<T: DeserializeOwned>(
        &mut self,
        name: &'static str,
    ) -> Result<Option<T>, ApiError> {
        Ok(self.take(name)?.flatten())
    }

    /// Takes a field that must be given.
    pub fn required<T: DeserializeOwned>(&mut self, name: &'static str) -> Result<T, ApiError> {
        self.take(name)?
            .ok_or_else(|| bad_request(name, "The field is required."))
    }

    /// Refuses a field that has not been taken.
    pub fn finish(self) -> Result<(), ApiError> {
        let Some((name, _)) = self.given.first() else {
            return Ok(());
        };
        let known = if self.known.is_empty() {
            "none".into()
        } else {
            self.known.join(", ")
        };
        Err(bad_request(
            name,
            format!("There is no such field here. Known: {known}."),
        ))
    }

    fn take<T: DeserializeOwned>(&mut self, name: &'static str) -> Result<Option<T>, ApiError> {
        self.known.push(name);
        let Some(at) = self.given.iter().position(|(given, _)| given == name) else {
            return Ok(None);
        };
        let value = serde_json::from_str(self.given.remove(at).1.get());
        value.map(Some).map_err(|error| {
            // The position is relative to the field's value, and would mislead.
            let message = error.to_string();
            let cause = message
                .rsplit_once(" at line ")
                .map_or(&*message, |it| it.0);
            bad_request(name, format!("{cause}."))
        })
    }
}

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Object;

        impl<'de> Visitor<'de> for Object {
            type Value = Fields;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields, A::Error> {
                let mut fields = Fields::default();
                while let Some((name, value)) = map.next_entry::<String, _>()? {
                    if fields.given.iter().any(|(given, _)| *given == name) {
                        return Err(A::Error::custom(format!("duplicate field `{name}`")));
                    }
                    if fields.given.len() == MAX_OBJECT_FIELDS {
                        return Err(A::Error::custom("too many fields"));
                    }
                    fields.given.push((name, value));
                }
                Ok(fields)
            }
        }

        deserializer.deserialize_map(Object)
    }
}

/// An array of at most `MAX` entries. A longer one is refused before it takes memory.
pub struct List<T, const MAX: usize>(pub Vec<T>);

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for List<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Array<T, const MAX: usize>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for Array<T, MAX> {
            type Value = List<T, MAX>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an array")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Self::Value, A::Error> {
                let mut entries = Vec::new();
                while let Some(entry) = array.next_element()? {
                    if entries.len() == MAX {
                        return Err(A::Error::custom(format!("more than {MAX} entries")));
                    }
                    entries.push(entry);
                }
                Ok(List(entries))
            }
        }

        deserializer.deserialize_seq(Array(PhantomData))
    }
}

/// Bytes, given as a string or as `{"base64": "..."}`.
pub struct Text(pub Bytes);

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Binary {
            base64: Base64,
        }

        struct StringOrBinary;

        impl<'de> Visitor<'de> for StringOrBinary {
            type Value = Text;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(r#"a string or {"base64": "..."}"#)
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Text, E> {
                Ok(Text(Bytes::copy_from_slice(text.as_bytes())))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Text, A::Error> {
                Binary::deserialize(MapAccessDeserializer::new(map)).map(|it| Text(it.base64.0))
            }
        }

        deserializer.deserialize_any(StringOrBinary)
    }
}

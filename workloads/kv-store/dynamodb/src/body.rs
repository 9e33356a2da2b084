//! The JSON bodies of requests and responses.
//!
//! Every attribute value is a JSON object, which is far larger as a [`Json`] than as text. So the
//! listener counts a request's tree before it is built, and pages of items are printed without a tree.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value as Json;

use crate::error::{Error, Result};

/// One node of a B-tree.
const OBJECT_BYTES: usize = 640;
const ARRAY_BYTES: usize = 128;
const ELEMENT_BYTES: usize = 64;

pub fn parse(body: &[u8]) -> Result<Json> {
    serde_json::from_slice(body).map_err(Error::serialization)
}

/// Estimates the memory that a request takes once it is parsed.
pub fn parsed_bytes(body: &[u8]) -> usize {
    let (mut bytes, mut is_in_string, mut total) = (body.iter(), false, body.len());
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            _ if is_in_string => {}
            b'{' => total += OBJECT_BYTES,
            b'[' => total += ARRAY_BYTES,
            b',' => total += ELEMENT_BYTES,
            _ => {}
        }
    }
    total
}

pub fn print(response: impl Serialize) -> Vec<u8> {
    serde_json::to_vec(&response).expect("a response is representable as JSON")
}

/// Prints the object `rest`, with `items` as its member `name`.
pub fn print_with(name: &'static str, items: Option<impl Serialize>, rest: Json) -> Vec<u8> {
    #[derive(Serialize)]
    struct Merged<T> {
        #[serde(flatten)]
        items: BTreeMap<&'static str, T>,
        #[serde(flatten)]
        rest: Json,
    }
    print(Merged {
        items: BTreeMap::from_iter(items.map(|items| (name, items))),
        rest,
    })
}

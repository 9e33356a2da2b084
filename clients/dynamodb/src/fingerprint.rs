//! What a comparison keeps of an item: its key, a digest and its expiry time.
//!
//! Endpoints may spell a number differently, and return a set in any order. So keys and digests
//! are taken from a canonical form.

use bigdecimal::BigDecimal;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// DynamoDB ignores older expiry times, so that 0 can mean "never".
const MAX_EXPIRY_AGE_SECONDS: i64 = 5 * 365 * 24 * 3600;
/// How far an endpoint's clock may be ahead.
const MAX_CLOCK_SKEW_SECONDS: i64 = 60;
/// Beyond that of any valid number. It bounds the length of a number without an exponent.
const MAX_SCALE: u64 = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    pub digest: u64,
    /// When the TTL of the comparison's other side deletes the item, in Unix seconds.
    pub expires_at: Option<i64>,
}

impl Fingerprint {
    pub fn of(mut item: Json, ttl_attribute: Option<&str>) -> Self {
        let expires_at = ttl_attribute
            .and_then(|name| item[name]["N"].as_str()?.parse::<f64>().ok())
            .map(|seconds| seconds as i64);
        canonicalize_map(&mut item);
        let digest = u128::from_be_bytes(Md5::digest(item.to_string()).into());
        Self {
            digest: digest as u64,
            expires_at,
        }
    }

    /// Whether the other side's TTL explains why it lacks the item.
    pub fn has_expired(&self, now: i64) -> bool {
        let expired = now - MAX_EXPIRY_AGE_SECONDS..=now + MAX_CLOCK_SKEW_SECONDS;
        self.expires_at.is_some_and(|at| expired.contains(&at))
    }
}

/// An item's key as canonical JSON text. A missing attribute is null.
pub fn key_of(item: &Json, attributes: &[String]) -> String {
    let mut key = Json::from_iter(attributes.iter().map(|name| (name, item[name].clone())));
    canonicalize_map(&mut key);
    key.to_string()
}

/// `Json` prints an object's members in sorted order, so their order needs no change.
fn canonicalize_map(map: &mut Json) {
    let members = map.as_object_mut().into_iter().flatten();
    members.for_each(|(_, value)| canonicalize(value));
}

fn canonicalize(value: &mut Json) {
    for (kind, content) in value.as_object_mut().into_iter().flatten() {
        match (kind.as_str(), content) {
            ("N", number) => canonicalize_number(number),
            ("M", map) => canonicalize_map(map),
            ("L", Json::Array(elements)) => elements.iter_mut().for_each(canonicalize),
            ("SS" | "NS" | "BS", Json::Array(elements)) => {
                if kind == "NS" {
                    elements.iter_mut().for_each(canonicalize_number);
                }
                elements.sort_by(|one, other| one.as_str().cmp(&other.as_str()));
            }
            _ => {}
        }
    }
}

fn canonicalize_number(number: &mut Json) {
    let parsed = number.as_str().and_then(|it| it.parse::<BigDecimal>().ok());
    if let Some(parsed) = parsed.filter(|it| it.fractional_digit_count().unsigned_abs() < MAX_SCALE)
    {
        *number = parsed.normalized().to_plain_string().into();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn digest(value: Json) -> u64 {
        Fingerprint::of(json!({ "v": { "L": [{ "M": { "N": value } }] } }), None).digest
    }

    #[test]
    fn only_the_spelling_of_numbers_and_the_order_of_sets_do_not_count() {
        for (one, other) in [
            (json!({ "N": "1.50E2" }), json!({ "N": "150" })),
            (json!({ "N": "-0.0" }), json!({ "N": "0" })),
            (
                json!({ "NS": ["2.0", "10"] }),
                json!({ "NS": ["1e1", "2"] }),
            ),
            (json!({ "SS": ["b", "a"] }), json!({ "SS": ["a", "b"] })),
        ] {
            assert_eq!(digest(one), digest(other));
        }
        let long = |last: u8| json!({ "N": format!("{}{last}", "9".repeat(37)) });
        let list = |first: u8, second: u8| json!({ "L": [long(first), long(second)] });
        for (one, other) in [
            (long(1), long(2)),
            (list(1, 2), list(2, 1)),
            (json!({ "S": "1.0" }), json!({ "S": "1" })),
            (json!({ "SS": ["1.0"] }), json!({ "SS": ["1"] })),
            (json!({ "S": "1" }), json!({ "N": "1" })),
            (json!({ "N": "1e999999999999" }), json!({ "N": "x" })),
        ] {
            assert_ne!(digest(one), digest(other));
        }
        let item = json!({ "id": { "N": "1E+2" }, "v": { "S": "x" } });
        assert_eq!(key_of(&item, &["id".into()]), r#"{"id":{"N":"100"}}"#);
    }
}

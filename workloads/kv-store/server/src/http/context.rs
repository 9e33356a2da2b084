//! The `Quorate-Context` header: a stamp in hexadecimal, with a checksum.
//!
//! A write is stamped above its context. The checksum keeps a mistyped context from moving a key
//! far into the future, where writes without a context would lose.

use http::{HeaderMap, HeaderName};
use quorate_kv_store_core::api::Stamp;
use quorate_server_base::http::problem::{ApiError, bad_request};

pub const HEADER: HeaderName = HeaderName::from_static("quorate-context");
/// The largest 32-bit prime.
const CHECKSUM_MODULUS: u128 = 0xffff_fffb;
/// Keeps the stamps of later writes from overflowing.
const MAX_TIME: u64 = 1 << 62;

pub fn encode(stamp: Stamp) -> String {
    let number = u128::from(stamp.time) << 64 | u128::from(stamp.origin);
    format!("{number:032x}{:08x}", number % CHECKSUM_MODULUS)
}

fn decode(text: &str) -> Option<Stamp> {
    let word = |at: usize| u64::from_str_radix(text.get(at..at + 16)?, 16).ok();
    let stamp = Stamp {
        time: word(0)?,
        origin: word(16)?,
    };
    (stamp.time < MAX_TIME && encode(stamp) == text).then_some(stamp)
}

/// The context of a write. Of several, the highest supersedes them all.
pub fn of(headers: &HeaderMap) -> Result<Option<Stamp>, ApiError> {
    let invalid = || {
        bad_request(
            "quorate-context",
            "It is not a context. Send the value from an earlier response unchanged.",
        )
    };
    let mut highest = None;
    for line in headers.get_all(HEADER) {
        for text in line.to_str().map_err(|_| invalid())?.split(',') {
            highest = highest.max(Some(decode(text.trim()).ok_or_else(invalid)?));
        }
    }
    Ok(highest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_or_truncated_context_is_refused() {
        let stamp = Stamp {
            time: 1_800_000_000_000_000,
            origin: u64::MAX - 7,
        };
        let text = encode(stamp);
        assert_eq!(decode(&text), Some(stamp));
        for at in 0..text.len() {
            assert_eq!(decode(&text[..at]), None);
            for other in ["0", "7", "f", "+", "é"] {
                let changed = [&text[..at], other, &text[at + 1..]].concat();
                assert_eq!(decode(&changed).is_some(), changed == text, "{changed}");
            }
        }
        assert_eq!(
            decode(&encode(Stamp {
                time: u64::MAX,
                origin: 0
            })),
            None
        );
    }
}

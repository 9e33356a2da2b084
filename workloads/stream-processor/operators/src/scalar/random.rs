//! `UUID()` and `RAND()`.
//!
//! A row that is processed again after a failure draws other values. Output stays exactly-once,
//! because it is published from the same checkpoint as the state that saw the values.

use std::hash::{BuildHasher, RandomState};

use quorate_stream_sql::Value;

use super::string;

/// Each `RandomState` has another key, derived from the system's entropy. A seed from the job or
/// the clock could repeat the UUIDs of another worker, or those from before a restore.
fn bits() -> u64 {
    RandomState::new().hash_one(())
}

pub(super) fn fraction() -> Value {
    Value::Double((bits() >> 11) as f64 / (1_u64 << 53) as f64)
}

pub(super) fn uuid() -> Value {
    let with_version = (bits() & !0xf000) | 0x4000;
    let with_variant = (bits() >> 2) | (1 << 63);
    let mut text = format!("{with_version:016x}{with_variant:016x}");
    for index in [20, 16, 12, 8] {
        text.insert(index, '-');
    }
    string(text)
}

//! Strips constantly changing fields, such as counters, from a resource's status, so that the operator can rate-limit status
//! writes.

use serde_json::Value;

/// The volatile field that every kind has, in `status.recovery`.
const RECOVERY_AMOUNT: &str = "amountDone";

fn is_volatile(name: &str, volatile: &[&str]) -> bool {
    name == RECOVERY_AMOUNT || volatile.contains(&name)
}

/// A status without its volatile fields.
pub(crate) fn without_volatile(status: &Value, volatile: &[&str]) -> Value {
    match status {
        Value::Object(fields) => fields
            .iter()
            .filter(|(name, _)| !is_volatile(name, volatile))
            .map(|(name, value)| (name.clone(), without_volatile(value, volatile)))
            .collect(),
        Value::Array(items) => items
            .iter()
            .map(|item| without_volatile(item, volatile))
            .collect(),
        other => other.clone(),
    }
}

/// Whether two statuses differ at most in volatile fields.
pub(crate) fn is_equivalent(old: &Value, new: &Value, volatile: &[&str]) -> bool {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            let is_stable = |name: &&String| !is_volatile(name, volatile);
            old.keys().filter(is_stable).count() == new.keys().filter(is_stable).count()
                && old
                    .iter()
                    .filter(|(name, _)| is_stable(name))
                    .all(|(name, old)| {
                        new.get(name)
                            .is_some_and(|new| is_equivalent(old, new, volatile))
                    })
        }
        (Value::Array(old), Value::Array(new)) => {
            old.len() == new.len()
                && old
                    .iter()
                    .zip(new)
                    .all(|(old, new)| is_equivalent(old, new, volatile))
        }
        _ => old == new,
    }
}

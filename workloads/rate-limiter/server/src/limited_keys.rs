//! The counters that refused the most requests on this member, found with Space-Saving (Metwally et
//! al., ICDT 2005). Allowed requests do not reach this module.

pub mod http;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quorate_rate_limiter_core::{Descriptor, Rule};
use serde::Serialize;
use utoipa::ToSchema;

use crate::rules::OVERRIDE_NAME;

/// The tracked keys of a window. A key with 1 % of all refusals is always among them.
const MAX_KEYS: usize = 128;
/// A report covers the current window and the previous one.
const WINDOW: Duration = Duration::from_secs(60);
/// Later refusals of a window are sampled, so that a flood rarely takes the lock.
const MAX_EXACT_REFUSALS: u64 = 4096;
const SAMPLE_INTERVAL: u64 = 32;
const MAX_ENTRIES: usize = 8;
const MAX_CHARS: usize = 128;
/// The values of descriptor keys with these words in their names are masked.
const CREDENTIAL_WORDS: [&str; 7] = [
    "apikey",
    "authorization",
    "cookie",
    "password",
    "secret",
    "session",
    "token",
];
/// A masked value of at least this length keeps its last characters, to tell it from others.
const MIN_CHARS_FOR_SUFFIX: usize = 16;
const SUFFIX_CHARS: usize = 4;

/// The response of `GET /api/v1/limited-keys`.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LimitedKeyList {
    /// The time that the counts cover: one to two minutes.
    period_ms: u64,
    /// The most limited key comes first.
    keys: Vec<LimitedKey>,
}

/// A counter that refused requests.
#[derive(Clone, Serialize, ToSchema)]
pub struct LimitedKey {
    rule: String,
    /// The values that select the counter. Long ones are truncated, and credentials are masked.
    descriptor: BTreeMap<String, String>,
    /// Requests over the limit, also in shadow mode. An estimate under heavy load.
    refused: u64,
}

impl LimitedKey {
    /// The counter of a descriptor under a rule, or under its own limit.
    pub fn new(rule: Option<&Rule>, descriptor: &Descriptor<'_>) -> Self {
        let selects = |key: &str| rule.is_none_or(|rule| rule.by.iter().any(|it| it == key));
        let mut values = BTreeMap::new();
        let entries = descriptor.entries.iter().filter(|(key, _)| selects(key));
        for (key, value) in entries.take(MAX_ENTRIES) {
            let network = rule
                .and_then(|rule| rule.by_network.as_ref())
                .filter(|network| network.key == *key)
                .and_then(|network| network.of(value));
            // The first value of a repeated key selects the counter.
            values
                .entry(truncate(key))
                .or_insert_with(|| match network {
                    Some(network) => network.to_string(),
                    None if is_credential(key) => mask(value),
                    None => truncate(value),
                });
        }
        Self {
            rule: rule.map_or(OVERRIDE_NAME, |rule| &rule.name).to_owned(),
            descriptor: values,
            refused: 0,
        }
    }
}

fn is_credential(key: &str) -> bool {
    let name = key.to_ascii_lowercase().replace(['-', '_'], "");
    CREDENTIAL_WORDS.iter().any(|word| name.contains(word))
}

fn mask(value: &str) -> String {
    let length = value.chars().count();
    let kept = if length < MIN_CHARS_FOR_SUFFIX {
        0
    } else {
        SUFFIX_CHARS
    };
    "****"
        .chars()
        .chain(value.chars().skip(length - kept))
        .collect()
}

/// A long text ends with its hash, so that clients which add up the members' lists keep it apart
/// from others with the same start.
fn truncate(text: &str) -> String {
    if text.chars().nth(MAX_CHARS).is_none() {
        return text.to_owned();
    }
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(text);
    let suffix = format!("… {:08x}", hash >> 32);
    let start = text.chars().take(MAX_CHARS - suffix.chars().count());
    start.chain(suffix.chars()).collect()
}

struct Entry {
    counter: u128,
    key: LimitedKey,
    /// The count of the key that this one replaced.
    inherited: u64,
}

struct Window {
    start: Instant,
    refusals: u64,
    entries: Vec<Entry>,
}

impl Window {
    fn new(start: Instant) -> Self {
        Self {
            start,
            refusals: 0,
            entries: Vec::new(),
        }
    }

    fn add(&mut self, counter: u128, weight: u64, describe: impl FnOnce() -> LimitedKey) {
        self.refusals += weight;
        if let Some(entry) = self.entries.iter_mut().find(|it| it.counter == counter) {
            entry.key.refused += weight;
            return;
        }
        let mut inherited = 0;
        if self.entries.len() == MAX_KEYS {
            let counts = self.entries.iter().map(|it| it.inherited + it.key.refused);
            let (lowest, index) = counts.zip(0..).min().expect("the window is full");
            self.entries.swap_remove(index);
            inherited = lowest;
        }
        let key = LimitedKey {
            refused: weight,
            ..describe()
        };
        self.entries.push(Entry {
            counter,
            key,
            inherited,
        });
    }
}

/// The refusals of the last one to two minutes.
pub struct LimitedKeys {
    /// The previous window and the current one.
    windows: Mutex<[Window; 2]>,
    is_sampling: AtomicBool,
}

impl LimitedKeys {
    /// Starts the first window.
    pub fn new(now: Instant) -> Self {
        Self {
            windows: Mutex::new([Window::new(now), Window::new(now)]),
            is_sampling: AtomicBool::new(false),
        }
    }

    /// Counts a refusal. `describe` runs only for a counter that is not tracked yet.
    pub fn record(&self, counter: u128, describe: impl FnOnce() -> LimitedKey) {
        let weight = if self.is_sampling.load(Ordering::Relaxed) {
            SAMPLE_INTERVAL
        } else {
            1
        };
        if fastrand::u64(..weight) != 0 {
            return;
        }
        let [_, current] = &mut *self.lock();
        current.add(counter, weight, describe);
        self.is_sampling
            .store(current.refusals >= MAX_EXACT_REFUSALS, Ordering::Relaxed);
    }

    /// Ends the current window if it is due.
    pub fn rotate(&self, now: Instant) {
        let [previous, current] = &mut *self.lock();
        if now.duration_since(current.start) >= WINDOW {
            *previous = std::mem::replace(current, Window::new(now));
            self.is_sampling.store(false, Ordering::Relaxed);
        }
    }

    /// The keys of both windows.
    pub fn list(&self, now: Instant) -> LimitedKeyList {
        let windows = self.lock();
        let mut merged = BTreeMap::<u128, LimitedKey>::new();
        for entry in windows.iter().flat_map(|window| &window.entries) {
            merged
                .entry(entry.counter)
                .and_modify(|key| key.refused += entry.key.refused)
                .or_insert_with(|| entry.key.clone());
        }
        let period_ms = now.duration_since(windows[0].start).as_millis() as u64;
        drop(windows);
        let mut keys: Vec<_> = merged.into_values().collect();
        keys.sort_by_key(|key| std::cmp::Reverse(key.refused));
        LimitedKeyList { period_ms, keys }
    }

    fn lock(&self) -> MutexGuard<'_, [Window; 2]> {
        self.windows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use quorate_rate_limiter_core::Action;

    use super::*;

    fn key(entries: &[(&str, &str)]) -> LimitedKey {
        let descriptor = Descriptor {
            domain: "",
            entries,
            cost: 1,
            action: Action::Consume,
            limit_override: None,
        };
        LimitedKey::new(None, &descriptor)
    }

    fn refuse(keys: &LimitedKeys, user: u32) {
        keys.record(user.into(), || key(&[("user", &user.to_string())]));
    }

    #[test]
    fn a_frequent_key_is_found_in_a_flood_of_others() {
        fastrand::seed(7);
        let now = Instant::now();
        let keys = LimitedKeys::new(now);
        for user in 1..=200_000 {
            refuse(&keys, if user % 10 == 0 { 0 } else { user });
        }
        let found = keys.list(now).keys;
        assert_eq!(
            (found.len(), &*found[0].descriptor["user"]),
            (MAX_KEYS, "0")
        );
        assert!((16_000..24_000).contains(&found[0].refused));
        assert!(found[1].refused < 100);
    }

    #[test]
    fn refusals_are_reported_for_two_windows() {
        let start = Instant::now();
        let keys = LimitedKeys::new(start);
        refuse(&keys, 1);
        keys.rotate(start + WINDOW);
        refuse(&keys, 1);
        let refused_after = |windows| {
            keys.rotate(start + WINDOW * windows);
            keys.list(start).keys.first().map(|key| key.refused)
        };
        assert_eq!([1, 2, 3].map(refused_after), [Some(2), Some(1), None]);
    }

    #[test]
    fn credentials_are_masked_and_long_values_are_truncated() {
        let long = "é".repeat(MAX_CHARS + 1);
        let values = key(&[
            ("X-API-Key", "0123456789abcdef"),
            ("session_id", "short"),
            ("user", &long),
        ]);
        let values: Vec<_> = values.descriptor.into_values().collect();
        assert_eq!(values, ["****cdef", "****", &truncate(&long)]);
        assert_eq!(truncate(&long).chars().count(), MAX_CHARS);
        assert_ne!(truncate(&long), truncate(&(long + "x")));
    }
}

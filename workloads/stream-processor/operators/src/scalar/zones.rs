//! Time zones by name, and `CONVERT_TZ`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use quorate_stream_sql::time::{DEFAULT_PATTERN, Pattern, Zone};

/// Names can come from rows, so the cache is emptied at this size.
const MAX_ZONES: usize = 1024;

thread_local! {
    static ZONES: RefCell<BTreeMap<String, Zone>> = RefCell::default();
}

static PATTERN: LazyLock<Pattern> =
    LazyLock::new(|| Pattern::new(DEFAULT_PATTERN).expect("a valid pattern"));

pub(super) fn find(name: &str) -> Option<Zone> {
    ZONES.with_borrow_mut(|cache| {
        if let Some(zone) = cache.get(name) {
            return Some(zone.clone());
        }
        if cache.len() == MAX_ZONES {
            cache.clear();
        }
        let zone = Zone::find(name)?;
        cache.insert(name.to_owned(), zone.clone());
        Some(zone)
    })
}

pub(super) fn convert(text: &str, from: &str, to: &str) -> Option<String> {
    let (local, _) = PATTERN.parse_prefix(text)?;
    Some(PATTERN.format_in(find(from)?.later_instant(local), Some(&find(to)?)))
}

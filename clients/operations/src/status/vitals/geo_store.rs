//! The vital figures of a GeoStore: its size, and the updates that await replication.

use super::{KindVitals, Sources};
use crate::status::format::{bytes, counted};

pub(super) const VITALS: KindVitals = KindVitals {
    kind: "GeoStore",
    free_bytes: Some("quorate_geo_store_free_bytes"),
    read: |sources| vec![("Data", data(sources)), ("Hints", hints(sources))],
};

fn data(sources: &Sources<'_>) -> Option<String> {
    let (size, name) = sources.max("quorate_geo_store_stored_bytes")?;
    let (keys, _) = sources.max("quorate_geo_store_keys")?;
    let (tombstones, _) = sources.max("quorate_geo_store_tombstones")?;
    Some(format!(
        "at most {} ({name}), {} and {} on a member",
        bytes(size),
        counted(keys, "key"),
        counted(tombstones, "tombstone")
    ))
}

fn hints(sources: &Sources<'_>) -> Option<String> {
    let (size, name) = sources.max("quorate_geo_store_hint_bytes")?;
    Some(format!(
        "at most {} of unacknowledged updates ({name})",
        bytes(size)
    ))
}

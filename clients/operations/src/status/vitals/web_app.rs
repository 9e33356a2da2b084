//! The vital figures of a WebApp: its pods, because it has no members to ask.

use super::{KindVitals, Sources};
use crate::status::format::counted;

pub(super) const VITALS: KindVitals = KindVitals {
    kind: "WebApp",
    free_bytes: None,
    read: |sources| vec![("Pods", pods(sources))],
};

fn pods(sources: &Sources<'_>) -> Option<String> {
    let rows = sources.rows;
    let ready = rows.iter().filter(|row| row.ready).count();
    let restarts: u64 = rows.iter().filter_map(|row| row.restarts).sum();
    let restarts = counted(restarts, "restart");
    (!rows.is_empty()).then(|| format!("{ready} of {} ready, {restarts}", rows.len()))
}

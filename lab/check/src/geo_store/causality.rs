//! The causal order of a history: session order, and the order from a write to the session reads that returned it.

use std::collections::BTreeMap;

use super::history::{Operation, Tag};
use crate::budget::{Exhausted, Meter};

/// The operations before an operation, as a vector clock: for each session, when the last of them ended.
#[derive(Clone, Debug, Default)]
pub(super) struct Past(BTreeMap<u64, u64>);

impl Past {
    /// Whether the operation is included. One with an unknown outcome is not, because it did not extend its session's token.
    pub fn includes(&self, operation: &Operation) -> bool {
        let latest = operation.session.and_then(|session| self.0.get(&session));
        operation
            .end()
            .zip(latest)
            .is_some_and(|(end, latest)| end <= *latest)
    }

    fn join(&mut self, other: &Self) {
        for (session, end) in &other.0 {
            let latest = self.0.entry(*session).or_default();
            *latest = (*latest).max(*end);
        }
    }
}

/// The past of each operation at its start. `writers` has the index of the write of each key and tag.
pub(super) fn pasts(
    history: &[Operation],
    writers: &BTreeMap<(u64, Tag), usize>,
    meter: &Meter,
) -> Result<Vec<Past>, Exhausted> {
    let mut events = Vec::new();
    for (index, operation) in history.iter().enumerate() {
        if let Some(session) = operation.session {
            events.push((operation.start, false, index, session));
            events.extend(operation.end().map(|end| (end, true, index, session)));
        }
    }
    events.sort_unstable();
    let mut pasts = vec![Past::default(); history.len()];
    let mut sessions = BTreeMap::<u64, Past>::new();
    for (time, is_end, index, session) in events {
        let (operation, past) = (&history[index], sessions.entry(session).or_default());
        if !is_end {
            meter.retain::<(u64, u64)>(past.0.len())?;
            pasts[index] = past.clone();
            continue;
        }
        past.0.insert(session, time);
        let tags = operation.read.iter().flatten();
        for writer in tags.filter_map(|tag| writers.get(&(operation.key, *tag))) {
            past.join(&pasts[*writer]);
        }
    }
    Ok(pasts)
}

//! Reads past changes from the stored history, for watches that are behind.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_store::StateError;

use crate::change::Change;
use crate::header::Header;
use crate::history::HistoryRow;
use crate::layout::{HISTORY, numbered_key, split_numbered_key};
use crate::planted::planted;
use crate::table::{Rows, corrupt};
use crate::versions;

/// Changes in order, and the revision up to which they are complete.
pub type ChangePage = (Vec<Change>, u64);

/// The next changes after a revision whose keys match.
pub(crate) fn page(
    rows: &dyn Rows,
    header: &Header,
    after: u64,
    matches: &dyn Fn(&[u8]) -> bool,
) -> Result<ChangePage, StateError> {
    if after >= header.revision {
        return Ok((Vec::new(), after));
    }
    let limits = rows.limits();
    let (mut found, mut reached, mut count, mut bytes) = (Vec::new(), after, 0, 0);
    let start = numbered_key(HISTORY, after + 1, &[]);
    let is_last = rows.try_scan(&start, &[HISTORY + 1], &mut |key, value| {
        let (revision, key) = split_numbered_key(key)?;
        if revision > reached && (count >= limits.max_page_rows || bytes >= limits.max_page_bytes) {
            return Ok(false);
        }
        (reached, count, bytes) = (revision, count + 1, bytes + key.len() + value.len());
        if matches(key) {
            let row = HistoryRow::decode(value)?;
            let change = Change {
                revision,
                key: Bytes::copy_from_slice(key),
                stored: None,
                previous: row.previous.map(Bytes::copy_from_slice),
            };
            found.push((change, row.position, row.is_delete));
        }
        Ok(true)
    })?;
    if !planted!(HistoryInKeyOrder) {
        found.sort_by_key(|(change, position, _)| (change.revision, *position));
    }
    // A put wrote the record that the key's next change replaced. This saves hot keys a lookup.
    let mut replaced = BTreeMap::new();
    for (change, ..) in found.iter_mut().rev() {
        change.stored = replaced
            .insert(change.key.clone(), change.previous.clone())
            .flatten();
    }
    let (mut changes, mut bytes) = (Vec::<Change>::with_capacity(found.len()), 0);
    for (mut change, _, is_delete) in found {
        let revision = change.revision;
        if bytes >= limits.max_page_bytes
            && changes.last().is_some_and(|last| last.revision < revision)
        {
            return Ok((changes, revision - 1));
        }
        if !is_delete && change.stored.is_none() {
            let stored = versions::get_past(rows, &change.key, revision)?;
            let missing = || corrupt(format!("revision {revision} lacks a record"));
            change.stored = Some(stored.ok_or_else(missing)?);
        }
        bytes += change.size();
        changes.push(change);
    }
    Ok((changes, if is_last { header.revision } else { reached }))
}

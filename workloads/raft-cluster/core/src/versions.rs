//! Reads records at the current revision, or at a past one by undoing the later changes.

use bytes::Bytes;
use quorate_store::StateError;

use crate::header::Header;
use crate::history::HistoryRow;
use crate::key_range::KeyRange;
use crate::layout::{
    HISTORY, RECORDS, VERSIONS, numbered_key, record_key, split_version_key, version_key,
};
use crate::record::RecordMeta;
use crate::table::{Rows, TryVisit, corrupt};

/// Visits the keys of a range with their encoded records, as of a readable revision.
pub(crate) fn scan(
    rows: &dyn Rows,
    header: &Header,
    range: &KeyRange<'_>,
    revision: u64,
    visit: TryVisit<'_>,
) -> Result<bool, StateError> {
    assert!((header.compacted..=header.revision).contains(&revision));
    let is_current = revision == header.revision;
    match *range {
        KeyRange::Key(key) => {
            let stored = if is_current {
                rows.get(&record_key(key))?
            } else {
                get_past(rows, key, revision)?
            };
            stored.map_or(Ok(true), |stored| visit(key, &stored))
        }
        KeyRange::Span(start, end) if is_current => scan_current(rows, start, end, visit),
        KeyRange::Span(start, end) => scan_past(rows, start, end, revision, visit),
    }
}

/// The encoded record of a key at a readable revision.
pub(crate) fn get_past(
    rows: &dyn Rows,
    key: &[u8],
    revision: u64,
) -> Result<Option<Bytes>, StateError> {
    let current = rows.get(&record_key(key))?;
    let meta = current.as_deref().map(RecordMeta::of).transpose()?;
    let mut changed = meta.map(|meta| meta.mod_revision);
    if changed.is_some_and(|changed| changed <= revision) {
        return Ok(current);
    }
    rows.try_scan(
        &version_key(key, revision + 1),
        &version_key(key, u64::MAX),
        &mut |entry, _| {
            changed = Some(split_version_key(entry)?.1);
            Ok(false)
        },
    )?;
    changed.map_or(Ok(None), |changed| undo(rows, key, changed, revision))
}

/// Follows a key's chain from its change at `changed` back to `revision`. No delete lies between.
fn undo(
    rows: &dyn Rows,
    key: &[u8],
    mut changed: u64,
    revision: u64,
) -> Result<Option<Bytes>, StateError> {
    loop {
        let row = rows.get(&numbered_key(HISTORY, changed, key))?;
        let row = row.ok_or_else(|| corrupt(format!("revision {changed} lacks a change")))?;
        let Some(previous) = HistoryRow::decode(&row)?.previous else {
            return Ok(None);
        };
        match RecordMeta::of(previous)?.mod_revision {
            earlier if earlier <= revision => return Ok(Some(row.slice_ref(previous))),
            earlier if earlier < changed => changed = earlier,
            _ => return Err(corrupt(format!("revision {changed} replaces a later one"))),
        }
    }
}

fn scan_current(
    rows: &dyn Rows,
    start: &[u8],
    end: Option<&[u8]>,
    visit: TryVisit<'_>,
) -> Result<bool, StateError> {
    let end = end.map_or(Bytes::from_static(&[RECORDS + 1]), record_key);
    rows.try_scan(&record_key(start), &end, &mut |key, stored| {
        visit(&key[1..], stored)
    })
}

fn scan_past(
    rows: &dyn Rows,
    start: &[u8],
    end: Option<&[u8]>,
    revision: u64,
    visit: TryVisit<'_>,
) -> Result<bool, StateError> {
    let index_end = end.map_or(vec![VERSIONS + 1], |end| version_key(end, 0));
    let mut next_page = Some(start.to_vec());
    while let Some(start) = next_page.take() {
        // Each key's first entry point after the revision.
        let mut indexed: Vec<(Vec<u8>, u64)> = Vec::new();
        rows.try_scan(&version_key(&start, 0), &index_end, &mut |entry, _| {
            let (key, changed) = split_version_key(entry)?;
            if changed > revision && indexed.last().is_none_or(|(last, _)| *last != key) {
                if indexed.len() == rows.limits().index_page_keys {
                    next_page = Some(key);
                    return Ok(false);
                }
                indexed.push((key, changed));
            }
            Ok(true)
        })?;
        let visit_undone = |key: &[u8], changed, visit: TryVisit<'_>| {
            undo(rows, key, changed, revision)?.map_or(Ok(true), |stored| visit(key, &stored))
        };
        let page_end = next_page.as_deref().or(end);
        let is_complete = merge(
            |visit| scan_current(rows, &start, page_end, visit),
            indexed.iter().map(|(key, changed)| (&key[..], *changed)),
            |key, source| match source {
                Source::Override(changed) => visit_undone(key, changed, visit),
                Source::Stored(stored) => match RecordMeta::of(stored)?.mod_revision {
                    changed if changed > revision => visit_undone(key, changed, visit),
                    _ => visit(key, stored),
                },
            },
        )?;
        if !is_complete {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Where [`merge`] found a key.
pub(crate) enum Source<'a, T> {
    Stored(&'a [u8]),
    Override(T),
}

/// Merges sorted overrides into a scan. An override hides the stored row of its key.
pub(crate) fn merge<'a, T>(
    scan: impl FnOnce(TryVisit<'_>) -> Result<bool, StateError>,
    overrides: impl Iterator<Item = (&'a [u8], T)>,
    mut visit: impl FnMut(&[u8], Source<'_, T>) -> Result<bool, StateError>,
) -> Result<bool, StateError> {
    let mut overrides = overrides.peekable();
    let mut continues = scan(&mut |key, stored| {
        while let Some((overridden, value)) = overrides.next_if(|(next, _)| *next <= key) {
            let continues = visit(overridden, Source::Override(value))?;
            if !continues || overridden == key {
                return Ok(continues);
            }
        }
        visit(key, Source::Stored(stored))
    })?;
    while continues && let Some((key, value)) = overrides.next() {
        continues = visit(key, Source::Override(value))?;
    }
    Ok(continues)
}

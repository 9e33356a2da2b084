//! Reopens event time after the watermark was lowered.
//!
//! A key group treats everything up to its last fired timer as final, so one timer in 2036 makes
//! all later rows late. It therefore remembers the long gaps between the timers that it fires.
//! Lowering returns to the start of a gap. The times at which timers fired beyond it stay closed.
//!
//! # Invariants
//! - No timer has fired strictly inside a gap since the gap began.
//! - Every timer that has fired is at or before `Timers::fired`, or in a closed range.
//! - A row of a window that ends in a closed range is late, so no window is emitted twice.

use super::{CLOSED, GAPS, Result, Space, Store};
use crate::codec::{decode_int, with_ints};
use crate::timers::TimeRange;

/// Shorter gaps are not stored. A stream that is no further ahead recovers by itself.
const MIN_GAP_MS: i64 = 3_600_000;
const MAX_GAPS: usize = 16;

fn read(id: &[u8], store: &mut Store<'_>) -> Result<Vec<TimeRange>> {
    let Some(stored) = store.get(Space::Meta, id)? else {
        return Ok(Vec::new());
    };
    let mut rest = &stored[..];
    let mut ranges = Vec::new();
    while !rest.is_empty() {
        ranges.push([decode_int(&mut rest)?, decode_int(&mut rest)?]);
    }
    Ok(ranges)
}

fn write(id: &[u8], ranges: &[TimeRange], store: &mut Store<'_>) {
    store.put(Space::Meta, id, &with_ints(&[], ranges.as_flattened()));
}

/// Records the gap between the last fired timer and the next one, which fires at `time`.
pub(super) fn record_gap(fired: i64, time: i64, store: &mut Store<'_>) -> Result {
    if time.saturating_sub(fired) <= MIN_GAP_MS {
        return Ok(());
    }
    let mut gaps = read(GAPS, store)?;
    gaps.push([fired, time]);
    if gaps.len() > MAX_GAPS {
        // Gaps in the past go first. The earliest other one leads back to the present, so it stays.
        let shortest = (1..gaps.len()).min_by_key(|it| gaps[*it][1].saturating_sub(gaps[*it][0]));
        let is_past = gaps[0][1] <= store.now;
        gaps.remove(shortest.filter(|_| !is_past).unwrap_or(0));
    }
    write(GAPS, &gaps, store);
    Ok(())
}

/// Returns to the start of the first gap that ends later than `after`.
pub(crate) fn lower(after: i64, store: &mut Store<'_>) -> Result {
    let mut gaps = read(GAPS, store)?;
    let reopened = gaps.split_off(gaps.partition_point(|[_, end]| *end <= after));
    let Some(&[start, _]) = reopened.first() else {
        return Ok(());
    };
    let next_starts = reopened[1..].iter().map(|[start, _]| *start);
    let ends = next_starts.chain([store.rewind(start)]);
    let mut closed = read(CLOSED, store)?;
    closed.extend(reopened.iter().zip(ends).map(|(gap, end)| [gap[1], end]));
    write(GAPS, &gaps, store);
    write(CLOSED, &closed, store);
    store.timers.closed = Some(closed);
    Ok(())
}

/// The times after the last fired timer at which timers fired before the watermark was lowered.
pub(crate) fn closed_ranges<'a>(store: &'a mut Store<'_>) -> Result<&'a [TimeRange]> {
    if store.timers.closed.is_none() {
        store.timers.closed = Some(read(CLOSED, store)?);
    }
    Ok(store.timers.closed.as_deref().expect("it was just read"))
}

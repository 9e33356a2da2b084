//! Sets of integers as sorted inclusive intervals. nftables refuses overlapping ones in a set.

/// The first and the last member.
pub type Interval = (u32, u32);

/// Sorts the intervals and joins those that overlap or touch.
pub fn merge(mut intervals: Vec<Interval>) -> Vec<Interval> {
    intervals.sort_unstable();
    let mut merged: Vec<Interval> = Vec::new();
    for (first, last) in intervals {
        match merged.last_mut() {
            Some((_, end)) if first <= end.saturating_add(1) => *end = last.max(*end),
            _ => merged.push((first, last)),
        }
    }
    merged
}

/// What remains of `whole` without the `holes`, which must lie inside it.
pub fn subtract(whole: Interval, holes: Vec<Interval>) -> Vec<Interval> {
    let mut remaining = Vec::new();
    let mut next = whole.0;
    for (first, last) in merge(holes) {
        if next < first {
            remaining.push((next, first - 1));
        }
        if last == whole.1 {
            return remaining;
        }
        next = last + 1;
    }
    remaining.push((next, whole.1));
    remaining
}

/// Whether the result of [`merge`] contains a value.
pub fn contains(merged: &[Interval], value: u32) -> bool {
    let index = merged.partition_point(|&(_, last)| last < value);
    merged.get(index).is_some_and(|&(first, _)| first <= value)
}

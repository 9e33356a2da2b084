//! Decides when deltas are merged and when bases are rewritten. That bounds the size of a checkpoint
//! and its number of files.
//!
//! A base is rewritten once the deltas are larger than it, so its cost follows the changes. Until
//! then, deltas of similar size are merged, which rewrites a change a logarithmic number of times.

use crate::config::Config;
use crate::group_set::GroupSet;
use crate::metadata::{Metadata, Segment};

/// Deltas smaller than this many files cause no base by their size.
const MIN_REWRITE_FILES: u64 = 32;
/// The memory for the inputs of a merge, in files.
const MAX_MERGE_FILES: u64 = 8;
const MAX_MERGE_INPUTS: usize = 64;

/// The next background work on a checkpoint's files.
#[derive(Debug, PartialEq)]
pub enum Compaction {
    /// New bases for these key groups, the most urgent first.
    Rewrite(Vec<usize>),
    /// One delta instead of these, which are limited to the worker's key groups.
    Merge(Vec<Segment>),
}

/// What the key groups in `owned` need. A new base makes a lagging copy start over, so the limits
/// are higher while key groups move.
pub fn due(
    metadata: &Metadata,
    owned: GroupSet,
    is_moving: bool,
    config: &Config,
) -> Option<Compaction> {
    let relevant = (metadata.segments.iter()).filter(|segment| segment.groups.intersects(owned));
    let obsolete = relevant
        .clone()
        .filter(|it| it.files > 0 && it.epoch < metadata.obsolete_before);
    let obsolete: Vec<_> = obsolete.collect();
    // A base has the epoch of the last checkpoint, and must not be obsolete itself.
    if !obsolete.is_empty() && metadata.checkpoint.epoch >= metadata.obsolete_before {
        return Some(rewrite(&obsolete, owned));
    }
    let (bases, deltas): (Vec<_>, Vec<_>) = relevant.partition(|segment| segment.is_base);
    let [base_bytes, delta_bytes] =
        [&bases, &deltas].map(|segments| segments.iter().map(|it| it.bytes).sum::<u64>());
    let file_bytes = config.file_bytes as u64;
    let slack = if is_moving { 3 } else { 1 };
    let max_length = config.min_chain_length as u64;
    if delta_bytes > base_bytes.max(MIN_REWRITE_FILES * file_bytes) * slack {
        Some(rewrite(&deltas, owned))
    } else if deltas.len() as u64 <= max_length * slack {
        None
    } else if delta_bytes > base_bytes * slack {
        Some(rewrite(&deltas, owned))
    } else {
        let inputs = most_even_run(&deltas, file_bytes)?
            .iter()
            .map(|delta| Segment {
                groups: delta.groups & owned,
                ..Segment::clone(delta)
            });
        Some(Compaction::Merge(inputs.collect()))
    }
}

/// Starts with the key groups of the oldest segments, whose files can then be deleted.
fn rewrite(segments: &[&Segment], mut remaining: GroupSet) -> Compaction {
    let mut order = Vec::new();
    for segment in segments {
        order.extend((segment.groups & remaining).iter());
        remaining -= segment.groups;
    }
    Compaction::Rewrite(order)
}

/// The consecutive deltas in which the largest has the smallest share. Adding small deltas to a
/// large one would rewrite the large one each time.
fn most_even_run<'a, 'b>(deltas: &'a [&'b Segment], file_bytes: u64) -> Option<&'a [&'b Segment]> {
    let mut best: Option<(f64, &[&Segment])> = None;
    for first in 0..deltas.len() {
        let (mut total, mut largest, mut memory) = (0, 0, 0);
        for (last, delta) in deltas.iter().enumerate().skip(first).take(MAX_MERGE_INPUTS) {
            total += delta.bytes;
            largest = delta.bytes.max(largest);
            memory += delta.bytes.min(file_bytes);
            if memory > MAX_MERGE_FILES * file_bytes {
                break;
            }
            // A copy that has loaded the merged delta skips all others of that epoch, so a key
            // group must not have two.
            let groups: GroupSet = deltas[first..=last].iter().map(|it| it.groups).collect();
            let mut same_epoch =
                (deltas[last + 1..].iter()).take_while(|it| it.epoch == delta.epoch);
            if last == first || same_epoch.any(|it| it.groups.intersects(groups)) {
                continue;
            }
            let share = largest as f64 / total.max(1) as f64;
            if best.is_none_or(|(lowest, _)| share < lowest) {
                best = Some((share, &deltas[first..=last]));
            }
        }
    }
    best.map(|(_, run)| run)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Merge;

    fn segment(epoch: u64, groups: GroupSet, bytes: u64) -> Segment {
        Segment {
            name: format!("{epoch}-{bytes}"),
            epoch,
            groups,
            files: 1,
            bytes,
            ..Segment::default()
        }
    }

    #[test]
    fn merges_rewrite_each_change_a_few_times_and_keep_the_chain_short() {
        let config = Config::new(String::new(), String::new(), 0);
        for delta_bytes in [10 << 10, 4 << 20] {
            let mut metadata = Metadata::default();
            metadata.segments.push(Segment {
                is_base: true,
                ..segment(0, GroupSet::ALL, 20 << 30)
            });
            let (checkpoints, mut written) = (4000, 0);
            for epoch in 1..=checkpoints {
                metadata
                    .segments
                    .push(segment(epoch, GroupSet::ALL, delta_bytes));
                match due(&metadata, GroupSet::ALL, false, &config) {
                    Some(Compaction::Merge(inputs)) => {
                        let bytes = inputs.iter().map(|it| it.bytes).sum();
                        let delta = segment(inputs.last().unwrap().epoch, GroupSet::ALL, bytes);
                        written += bytes;
                        metadata.add_merge(Merge { delta, inputs });
                    }
                    other => assert_eq!(other, None),
                }
                assert!(metadata.segments.len() <= 1 + config.min_chain_length);
            }
            assert!(written <= 5 * checkpoints * delta_bytes, "{written}");
        }
    }

    #[test]
    fn a_merge_leaves_no_key_group_with_two_deltas_of_one_epoch() {
        let [a, b] = [0, 1].map(GroupSet::of);
        let deltas = [
            segment(1, a | b, 10),
            segment(2, a, 10),
            segment(2, b, 1000),
        ];
        let deltas = deltas.each_ref();
        assert_eq!(most_even_run(&deltas, 1 << 20), Some(&deltas[..]));
    }
}

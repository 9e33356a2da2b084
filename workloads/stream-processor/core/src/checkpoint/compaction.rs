//! Decides when bases are rewritten. That bounds the size of a checkpoint and its number of files.

use crate::config::Config;
use crate::group_set::GroupSet;
use crate::metadata::Segment;

/// Bounds the metadata, which lists every segment.
const MAX_CHAIN_LENGTH: u64 = 256;

/// The key groups among `owned` that need a new base, with the oldest deltas first.
///
/// A new base makes a lagging copy start over, so the limits are higher while key groups move.
pub fn due(segments: &[Segment], owned: GroupSet, is_moving: bool, config: &Config) -> Vec<usize> {
    let relevant = segments
        .iter()
        .filter(|segment| segment.groups.intersects(owned));
    let (bases, deltas): (Vec<_>, Vec<_>) = relevant.partition(|segment| segment.is_base);
    let bytes = |segments: &[&Segment]| segments.iter().map(|it| it.bytes).sum::<u64>();
    let (file_bytes, slack) = (config.file_bytes as u64, if is_moving { 3 } else { 1 });
    let max_length = config.min_chain_length as u64 + bytes(&bases) * 4 / file_bytes;
    let max_bytes = bytes(&bases).max(32 * file_bytes);
    let mut order = Vec::new();
    if deltas.len() as u64 > max_length.min(MAX_CHAIN_LENGTH) * slack
        || bytes(&deltas) > max_bytes * slack
    {
        let mut remaining = owned;
        for delta in deltas {
            order.extend((delta.groups & remaining).iter());
            remaining -= delta.groups;
        }
    }
    order
}

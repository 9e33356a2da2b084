//! Delta debugging over the operations of a proof.

use crate::budget::Meter;

/// Removes ever smaller runs of operations while the rest `is_proof`, until time runs out.
pub(crate) fn minimize(
    mut kept: Vec<usize>,
    meter: &Meter,
    is_proof: impl Fn(&[usize]) -> bool,
) -> Vec<usize> {
    let mut run = kept.len();
    while run > 1 {
        run = run.div_ceil(2);
        let mut start = 0;
        while start < kept.len() && meter.check_time().is_ok() {
            let rest = [&kept[..start], &kept[kept.len().min(start + run)..]].concat();
            if is_proof(&rest) {
                kept = rest
            } else {
                start += run
            }
        }
    }
    kept
}

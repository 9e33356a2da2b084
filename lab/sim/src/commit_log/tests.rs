//! A smoke test of the CommitLog simulation.

use std::time::Duration;

use super::*;
use crate::run_seeds;

/// Runs a few seeds in every test run. `quorate-sim logs` runs thousands.
#[test]
fn some_seeds_hold() {
    let report = run_seeds::<CommitLog>(0..12, 2, Duration::MAX, &|_| ());
    let report = report.unwrap_or_else(|failure| panic!("seed {}: {}", failure.seed, failure.what));
    assert_eq!((report.seeds, report.twice), (12, 1));
}

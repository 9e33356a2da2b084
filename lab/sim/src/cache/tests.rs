//! Runs a few seeds of the cache simulation.

use std::time::Duration;

use super::*;
use crate::run_seeds;

/// A few seeds in every test run; the thousands are `quorate-sim cache`.
#[test]
fn some_seeds_hold() {
    let report = run_seeds::<Cache>(0..10, 2, Duration::MAX, &|_| ());
    let report = report.unwrap_or_else(|failure| panic!("seed {}: {}", failure.seed, failure.what));
    assert_eq!((report.seeds, report.twice), (10, 1));
}

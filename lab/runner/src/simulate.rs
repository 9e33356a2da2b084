//! `quorate lab run --sim`.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::Result;
use quorate_lab_plan::Plan;
use quorate_sim::Simulated;

use crate::output::progress;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Runs a plan in the simulator, and reports a long run on standard error.
pub(crate) fn simulate(plan: &Plan, seed: u64) -> Result<Simulated> {
    let (_running, finished) = channel::<()>();
    std::thread::spawn(move || {
        while finished.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            progress("still simulating; a lower rate or duration takes less time");
        }
    });
    quorate_sim::simulate(plan, seed)
}

//! What the operator remembers of a reconcile that had nothing to do, to skip the next ones.

use jiff::Timestamp;
use quorate_plan::{Dependencies, StatusResponse};

#[derive(Clone, Debug)]
pub(crate) struct SteadyState {
    /// When a reconcile is due although no input has changed.
    pub until: Timestamp,
    /// The responses that the last decision read, ordered by pod name.
    pub members: Vec<StatusResponse>,
    /// Present if that decision was idle. Otherwise it may be waiting for a counter.
    pub idle: Option<IdleState>,
}

#[derive(Clone, Debug)]
pub(crate) struct IdleState {
    /// The dependencies that the decision read.
    pub dependencies: Dependencies,
    /// Whether the stored status has the counters of [`SteadyState::members`].
    pub is_status_current: bool,
    /// From when on changed counters are copied to the status.
    pub refresh_at: Timestamp,
}

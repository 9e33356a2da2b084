//! The reasons for which a job waits.

use serde::Serialize;
use utoipa::ToSchema;

/// What keeps a job from starting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Blocker {
    /// The limit of its queue or tenant.
    Quota,
    /// No node has enough free resources.
    Capacity,
    /// Not all of its ranks fit at once.
    Gang,
    /// Every matching node has a taint that it does not tolerate.
    Taint,
    /// No node matches its selector.
    Selector,
    /// Its affinity or anti-affinity excludes the nodes with room.
    Affinity,
    /// The free resources are reserved for an earlier job.
    Reservation,
    /// Its victims are still stopping.
    Preemption,
    /// Its queue is not configured, or the scheduler has not reached it there.
    Queue,
    /// A task, job or workflow that it depends on has not finished.
    Dependency,
    /// It waits for its next retry.
    Backoff,
    /// It is suspended.
    Suspended,
    /// Its workflow or task is at its parallelism limit.
    Parallelism,
}

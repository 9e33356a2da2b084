//! The scheduler: a pure function from a [`Snapshot`] to a [`Plan`].
//!
//! One round visits pending jobs in weighted hierarchical DRF order (Ghodsi and others, NSDI 2011): the tenant with the lowest
//! share, its queue with the lowest share, and that queue's highest priority. A job starts if it fits. Otherwise it preempts if
//! it may, or gets a reservation that later jobs must not delay (EASY backfilling).
//!
//! Jobs with equal requirements form a [`Class`]. When one is blocked, the rest of its class is
//! skipped, and so are the classes that exceed what is free. The cost of a round therefore does not
//! depend on the depth of the backlog.
//!
//! # Invariants
//! A job is guaranteed if its tenant's quota covers it. With preemption enabled:
//! - A guaranteed job that fits beside the other guaranteed jobs starts within the minimum run time
//!   and the time that victims take to stop. No reservation of another tenant binds it.
//! - A guaranteed gang does not starve: it waits for no job that overtook it while it was starving.

mod accounts;
mod autoscale;
mod blocker;
mod class;
mod explain;
mod feasibility;
mod ledger;
mod lower_bound;
mod node;
mod order;
mod placement;
mod pod_waits;
mod preemption;
mod queue;
mod reservation;
mod round;
mod scoring;
mod snapshot;
#[cfg(test)]
mod tests;
mod victims;

pub use accounts::{Account, AccountId};
pub use autoscale::workers_needed;
pub use blocker::Blocker;
pub use class::{Class, JobId, Millis, Slot};
pub use explain::{Explanation, explain};
pub use feasibility::check_feasible;
pub use node::{
    Backend, Expression, Node, Operator, Requirements, Taint, Toleration, UNBOUND_NODE,
};
pub use pod_waits::{Wait, pod_waits};
pub use queue::Queue;
pub use round::{Decision, Plan, schedule};
pub use snapshot::{Running, Snapshot};

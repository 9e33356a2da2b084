//! The scheduler: a pure function from a [`Snapshot`] to a [`Plan`].
//!
//! One round visits pending jobs in weighted hierarchical DRF order (Ghodsi and others, NSDI 2011): the tenant with the lowest
//! share, its queue with the lowest share, and that queue's highest priority. A job starts if it fits. Otherwise it preempts if
//! it may, or gets a reservation that later jobs must not delay (EASY backfilling).
//!
//! Jobs with equal requirements form a [`Class`]. When one is blocked, the rest of its class is skipped, so the cost of a round
//! does not depend on the depth of the backlog.

mod accounts;
mod autoscale;
mod class;
mod explain;
mod ledger;
mod node;
mod order;
mod placement;
mod preemption;
mod reservation;
mod round;
mod scoring;
mod snapshot;
#[cfg(test)]
mod tests;

pub use accounts::{Account, AccountId};
pub use autoscale::workers_needed;
pub use class::{Class, JobId, Millis, Slot};
pub use explain::{Blocker, Explanation, check_feasible, explain};
pub use node::{Backend, Expression, Node, Operator, Requirements, Taint, Toleration};
pub use round::{Decision, Plan, schedule};
pub use snapshot::{Queue, Running, Snapshot};

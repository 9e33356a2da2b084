//! Scheduling equivalence classes, and the scheduler's basic types.

use super::accounts::AccountId;
use super::node::{Backend, Requirements};
use crate::resources::Resources;

/// Job IDs grow in the order of submission.
pub type JobId = u64;
/// Milliseconds: a duration, or a time since the Unix epoch.
pub type Millis = u64;
/// The end time of a job without a timeout.
pub(super) const NEVER: Millis = Millis::MAX;

/// Everything about a job that placement depends on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Class {
    /// The tenant and the queue.
    pub accounts: [AccountId; 2],
    /// Orders the jobs of a queue.
    pub priority: i32,
    /// See [`Class::after_preemptions`].
    pub may_preempt: bool,
    /// The longest that an attempt may run.
    pub timeout: Option<Millis>,
    /// The sum over all ranks.
    pub total: Resources,
    /// The ranks (the processes of a gang) in order, as runs of equal requirements.
    pub ranks: Vec<(Requirements, u32)>,
    /// The nodes on which attempts failed or were lost, oldest first. They are the last choice.
    pub avoided_nodes: Vec<usize>,
    /// Whether outdated nodes are excluded, because a rollout has interrupted the job already.
    pub needs_upgraded_node: bool,
}

impl Class {
    /// Computes the total.
    pub fn new(
        accounts: [AccountId; 2],
        priority: i32,
        timeout: Option<Millis>,
        ranks: Vec<(Requirements, u32)>,
    ) -> Self {
        let mut total = Resources::default();
        for (requirements, count) in &ranks {
            total.add_times(&requirements.resources, u64::from(*count));
        }
        Self {
            may_preempt: true,
            accounts,
            priority,
            timeout,
            total,
            ranks,
            avoided_nodes: Vec::new(),
            needs_upgraded_node: false,
        }
    }

    /// The class of a job that was preempted this often. After the second time it preempts only to
    /// reclaim its tenant's quota, which ends cycles of preemptions.
    #[must_use]
    pub fn after_preemptions(self, count: u32) -> Self {
        Self {
            may_preempt: count < 2,
            ..self
        }
    }

    /// The queue's account.
    pub fn queue(&self) -> AccountId {
        self.accounts[1]
    }

    /// The requirements of each rank.
    pub fn each_rank(&self) -> impl Iterator<Item = &Requirements> {
        self.ranks
            .iter()
            .flat_map(|(requirements, count)| std::iter::repeat_n(requirements, *count as usize))
    }

    pub(super) fn tenant(&self) -> AccountId {
        self.accounts[0]
    }

    pub(super) fn first_rank(&self) -> &Requirements {
        &self.ranks[0].0
    }

    pub(super) fn runs_pods(&self) -> bool {
        self.first_rank().backend == Backend::Kubernetes
    }

    pub(super) fn is_delegated(&self) -> bool {
        self.ranks.iter().all(|(rank, _)| rank.is_delegated)
    }

    pub(super) fn is_gang(&self) -> bool {
        self.each_rank().nth(1).is_some()
    }

    pub(super) fn latest_end(&self, start: Millis) -> Millis {
        start.saturating_add(self.timeout.unwrap_or(NEVER))
    }
}

/// Where one rank runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    /// An index into the snapshot's nodes.
    pub node: usize,
    /// A bit for each GPU of a worker that the rank uses.
    pub gpus: u16,
}

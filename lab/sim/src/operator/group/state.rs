//! The state of the operator simulation's Raft group model: its members and its safety checker.

use quorate_plan::testing::group::Id;

use super::checker::{Checker, ClusterState};
use super::nodes::Nodes;
use crate::operator::cluster::Cluster;

/// How the user recovers from a disaster at the end of a run.
#[derive(Clone, Copy, Debug)]
pub(super) enum Recovery {
    Adoption,
    Rebuild,
}

/// The member from which the user rebuilds the group.
#[derive(Clone, Debug)]
pub(super) struct Survivor {
    pub pod: String,
    pub id: Id,
    /// The cluster ID before the rebuild.
    pub old_cluster: String,
}

#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Group {
    pub(super) nodes: Nodes,
    pub(super) checker: Checker,
    /// Whether faults are aimed at each step of a rollout.
    pub(super) disturbs_rollouts: bool,
    /// Whether the status was ever lost. A group that also lost its only disk then leaves no trace.
    pub(super) status_lost: bool,
    /// An external change has made a broken revision the StatefulSet's current one.
    pub(super) lost_good_revision: bool,
    pub(super) planned_recovery: Option<Recovery>,
    /// Set until the rebuild is complete.
    pub(super) survivor: Option<Survivor>,
}

impl Group {
    /// Runs a check. The first violation ends the seed.
    pub(super) fn check(
        &mut self,
        cluster: &mut Cluster,
        check: impl FnOnce(&mut Checker, &ClusterState<'_>) -> Result<(), String>,
    ) {
        let result = check(&mut self.checker, &ClusterState::of(cluster, &self.nodes));
        cluster.check(result);
    }
}

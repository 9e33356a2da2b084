//! The trait by which the operator simulation drives a model of the workload's pods. The model supplies their behaviour, their
//! faults and the safety checks.

use fastrand::Rng;
use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_engine::Snapshot;
use quorate_plan::testing::group::FakeGroup;
use quorate_plan::{Action, AnalysisRun};
use quorate_wire::{MemberRequest, MemberStatus};
use serde_json::Value;

use super::cluster::Cluster;
use super::user::Edit;

pub(super) type Fault<M> = fn(&mut M, &mut Cluster);

/// The scenarios that a member model's checks are written for. Lists of pairs are weighted.
pub(super) struct Scenarios<M: 'static> {
    pub faults: &'static [(u32, Fault<M>)],
    /// Whether observations and status responses are replayed, and requests are delivered twice.
    pub replays: bool,
    pub edits: &'static [(u32, Edit)],
    /// The initial and the later sizes of a pool, instead of those of the kind's example.
    pub sizes: Option<(&'static [i32], &'static [i32])>,
    /// Whether the user recreates a deleted resource.
    pub recreates: bool,
    /// Whether the user also edits TLS, authentication and what else `settings` has.
    pub edits_settings: bool,
}

/// A model of the members: what they do, and what the operator must not do to them. Violations go to [`Cluster::check`].
pub(super) trait Members: Clone + Send + 'static {
    const SCENARIOS: Scenarios<Self>;

    fn new(cluster: &mut Cluster) -> Self;

    /// Draws the model's own parameters for a seed.
    fn draw(&mut self, rng: &mut Rng);

    /// The true state of the Raft group. It has no configuration if the members form none.
    fn group(&self) -> &FakeGroup;

    /// Starts a pod's process. Returns whether it keeps running.
    fn start(&mut self, cluster: &mut Cluster, pod: &str) -> bool;

    /// Handles SIGTERM: a leader transfers leadership.
    fn hand_over(&mut self, cluster: &Cluster, pod: &str);

    /// A process has exited or crashed. Its disk stays.
    fn stop(&mut self, cluster: &Cluster, pod: &str);

    /// The claim with this UID is gone.
    fn lose_disk(&mut self, disk: &str);

    /// Advances by one tick.
    fn step(&mut self, cluster: &mut Cluster);

    /// The readiness probe.
    fn is_ready(&self, cluster: &Cluster, pod: &str) -> bool;

    /// The pod that serves this member's requests, if it is in a group.
    fn leader_of<'c>(&self, cluster: &'c Cluster, pod: &str) -> Option<&'c str>;

    /// The status of a running member.
    fn status(&self, cluster: &Cluster, pod: &str) -> Option<MemberStatus>;

    /// Handles an admin request at a running member.
    fn handle(
        &mut self,
        cluster: &mut Cluster,
        pod: &str,
        request: &MemberRequest,
    ) -> Result<(), String>;

    /// Calls [`Cluster::run_controller`], and checks and deletes the pods that it returns.
    fn sync(&mut self, cluster: &mut Cluster);

    /// Updates the checker in every tick, before the operator runs.
    fn track(&mut self, cluster: &Cluster);

    /// Completes and records the operator's observation, whose objects were current at `at`.
    fn observe(&mut self, cluster: &mut Cluster, seen: &mut Snapshot, at: i64);

    /// Checks a StatefulSet before it is applied. `changes_spec` is false for a no-op and for a conflict.
    fn check_apply(&mut self, cluster: &mut Cluster, set: &StatefulSet, changes_spec: bool);

    /// Checks an action before it is executed.
    fn check_action(&mut self, cluster: &mut Cluster, action: &Action);

    /// Records a status before it is written.
    fn record_status(&mut self, _: &Cluster, _status: &Value) {}

    fn create_analysis_run(&mut self, _: &mut Cluster, _: &AnalysisRun) {}

    /// Injects events between two effects of the operator.
    fn interfere(&mut self, _: &mut Cluster) {}

    /// An edit that would hit a short, risky window now.
    fn risky_edit(&self, _: &Cluster) -> Option<Edit> {
        None
    }

    /// The resource was deleted and created again.
    fn on_recreate(&mut self) {}

    /// The operator deletes a StatefulSet, and with it the pods.
    fn on_delete_set(&mut self, _: &Cluster, _set: &str) {}

    /// May begin a disaster and the user's recovery from it, once the cluster has converged.
    fn begin_recovery(&mut self, _: &mut Cluster) -> bool {
        false
    }

    /// How the members differ from the spec, beyond their pods and the resource's conditions.
    fn divergence(&self, _: &Cluster) -> Option<String> {
        None
    }

    /// Whether the faults exceeded what the members survive. They must stay safe, but need not recover.
    fn is_lost(&self, _: &Cluster) -> bool {
        false
    }

    /// The members' state, for a failed trace.
    fn describe(&self) -> String;

    /// Deletes a pod gracefully.
    fn terminate(&mut self, cluster: &mut Cluster, pod: &str) {
        self.hand_over(cluster, pod);
        cluster.delete_pod(pod);
    }
}

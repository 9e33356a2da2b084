//! Plugs the Raft group model (its members, faults and safety checks) into the operator simulation.

use fastrand::Rng;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use quorate_engine::Snapshot;
use quorate_plan::testing::group::{FakeGroup, format_id};
use quorate_plan::{Action, GROUP_MARK, INCARNATION, StoredObjects};
use quorate_statefulset_model::{is_synced, ordinal, pod_name};
use quorate_wire::{MemberRequest, MemberState, MemberStatus, Suffrage};

use super::checker::ClusterState;
use super::faults::{self, FAULTS};
use super::nodes::SET;
use super::recovery;
use super::state::{Group, Recovery};
use crate::operator::cluster::{Cluster, is_owned_by};
use crate::operator::members::{Members, Scenarios};
use crate::operator::rollout::BROKEN;
use crate::operator::user::Edit;

impl Members for Group {
    const SCENARIOS: Scenarios<Self> = Scenarios {
        faults: FAULTS,
        replays: true,
        edits: &[
            (6, Edit::Scale),
            (6, Edit::Upgrade),
            (3, Edit::BrokenUpgrade),
            (2, Edit::FaultyUpgrade),
            (1, Edit::Pause),
            (1, Edit::ChangeRetention),
            (3, Edit::GrowVolumes),
            (1, Edit::Delete),
        ],
        sizes: Some((&[1, 3, 3, 3, 5], &[1, 1, 1, 3, 3, 3, 5, 5, 5, 7])),
        recreates: true,
        edits_settings: false,
    };

    fn new(_: &mut Cluster) -> Self {
        let mut group = Group::default();
        group.nodes.group = FakeGroup::in_namespace("default");
        group
    }

    fn draw(&mut self, rng: &mut Rng) {
        self.disturbs_rollouts = rng.u8(..3) == 0;
        self.planned_recovery = [Recovery::Adoption, Recovery::Rebuild]
            .get(rng.usize(..6))
            .copied();
    }

    fn group(&self) -> &FakeGroup {
        &self.nodes.group
    }

    fn start(&mut self, cluster: &mut Cluster, pod: &str) -> bool {
        self.nodes.open(cluster, pod)
    }

    fn hand_over(&mut self, cluster: &Cluster, pod: &str) {
        let Some(own) = self.nodes.disk_of(cluster, pod).map(|disk| disk.id) else {
            return;
        };
        let (alive, group) = (self.nodes.alive(cluster), &mut self.nodes.group);
        let mut others = alive.iter().copied().filter(|id| *id != own);
        if let Some(successor) = others.find(|id| group.is_caught_up(*id)) {
            // A member that is not the leader is refused.
            let _ = group.transfer(own, successor, &alive);
        }
    }

    fn stop(&mut self, cluster: &Cluster, pod: &str) {
        self.nodes.stop(pod, cluster.now);
    }

    fn lose_disk(&mut self, disk: &str) {
        self.nodes.lose_disk(disk);
    }

    fn step(&mut self, cluster: &mut Cluster) {
        self.nodes.step(cluster);
        let result = recovery::follow_rebuild(self, cluster);
        cluster.check(result.map_err(|why| format!("status.rebuild: {why}")));
    }

    fn is_ready(&self, cluster: &Cluster, pod: &str) -> bool {
        self.nodes.is_ready(cluster, pod)
    }

    fn leader_of<'c>(&self, cluster: &'c Cluster, _: &str) -> Option<&'c str> {
        self.nodes.pod_of(cluster, self.nodes.group.leader?)
    }

    fn status(&self, cluster: &Cluster, pod: &str) -> Option<MemberStatus> {
        self.nodes.status(cluster, pod)
    }

    fn handle(
        &mut self,
        cluster: &mut Cluster,
        pod: &str,
        request: &MemberRequest,
    ) -> Result<(), String> {
        self.handle_request(cluster, pod, request)
    }

    fn sync(&mut self, cluster: &mut Cluster) {
        let granted = self
            .checker
            .granted(&ClusterState::of(cluster, &self.nodes));
        for pod in cluster.run_controller() {
            cluster.delete_pod(&pod);
        }
        self.checker
            .use_grants(&ClusterState::of(cluster, &self.nodes), &granted);
    }

    fn track(&mut self, cluster: &Cluster) {
        self.checker
            .record_health(&ClusterState::of(cluster, &self.nodes));
    }

    fn observe(&mut self, cluster: &mut Cluster, seen: &mut Snapshot, at: i64) {
        // As in the real hosts, an adopted or rebuilt cluster's ID comes from its claims.
        let stored = StoredObjects {
            stateful_sets: &seen.observed.stateful_sets,
            claims: &seen.observed.claims,
        };
        cluster.kind.migrate(&mut seen.resource, stored);
        self.checker
            .on_observe(&ClusterState::of(cluster, &self.nodes), seen, at);
        let is_formed = self.nodes.group.configuration().is_some();
        if is_formed && !seen.observed.stateful_sets.values().all(is_synced) {
            cluster
                .counters
                .add("StatefulSet not seen by its controller, of a formed group");
        }
    }

    fn check_apply(&mut self, cluster: &mut Cluster, set: &StatefulSet, changes_spec: bool) {
        // A rebuild stops every member.
        if !changes_spec || self.survivor.is_some() {
            return;
        }
        // Orphaned pods get their StatefulSet back even while the resource is paused.
        if !cluster.has_orphaned_pods() {
            cluster.check(self.checker.check_not_paused("a StatefulSet is applied"));
        }
        self.check(cluster, |checker, state| checker.check_apply(state, set));
        // The first revision becomes current. If it is broken and status named no stable one, no good one is left.
        let mut claims = cluster.api.claims.values();
        let is_recreated = cluster.api.sets.is_empty() && claims.any(|it| cluster.is_own_claim(it));
        self.lost_good_revision |= is_recreated && faults::is_broken(set);
        faults::disturb_rollout(self, cluster, set);
    }

    fn check_action(&mut self, cluster: &mut Cluster, action: &Action) {
        let result = recovery::check_action(self, cluster, action);
        cluster.check(result.map_err(|why| format!("{}: {why}", action.name())));
        match action {
            Action::DeleteClaim { .. } if self.survivor.is_some() => {}
            Action::DeleteClaim { name, uid } if cluster.has_claim(name, uid) => {
                self.check(cluster, |checker, state| checker.check_wipe(state, name));
            }
            Action::DeletePod { name, uid } if cluster.has_pod(name, uid) => {
                self.check(cluster, |checker, state| checker.check_restart(state, name));
            }
            Action::OrphanSet { .. } => {
                self.check(cluster, |checker, state| checker.check_orphan(state));
            }
            _ => {}
        }
    }

    fn interfere(&mut self, cluster: &mut Cluster) {
        faults::interfere(self, cluster);
    }

    /// A deletion while the pods have no StatefulSet, a pause while its controller is stalled, a
    /// scale-in that removes an unreached learner, or a scale-out that brings back a member which
    /// never learned of its removal.
    fn risky_edit(&self, cluster: &Cluster) -> Option<Edit> {
        if cluster.has_orphaned_pods() {
            return Some(Edit::Delete);
        }
        if cluster.controller.is_stalled(cluster.now) && !cluster.user.paused {
            return Some(Edit::Pause);
        }
        let (group, wanted) = (&self.nodes.group, cluster.user.members[0]);
        let configuration = group.configuration()?;
        cluster.processes.keys().find_map(|pod| {
            let disk = self.nodes.disk_of(cluster, pod)?;
            if disk.content != MemberState::Empty || !group.used.contains(&disk.id) {
                return None;
            }
            // Sizes are odd. This is the largest one without the pod.
            let ordinal = ordinal(&SET, pod).filter(|ordinal| *ordinal > 0)?;
            let without = (ordinal - 1) | 1;
            let is_wanted = ordinal < wanted;
            if configuration.member(disk.id).is_some() {
                (is_wanted && self.nodes.is_isolated(pod)).then_some(Edit::ScaleTo(without))
            } else {
                (!is_wanted).then_some(Edit::ScaleTo(without + 2))
            }
        })
    }

    fn on_recreate(&mut self) {
        self.nodes.group = self.nodes.group.recreated();
        self.status_lost = false;
        self.lost_good_revision = false;
    }

    fn begin_recovery(&mut self, cluster: &mut Cluster) -> bool {
        recovery::begin(self, cluster)
    }

    fn divergence(&self, cluster: &Cluster) -> Option<String> {
        if self.survivor.is_some() {
            return Some("the rebuild is not complete".into());
        }
        let (group, wanted) = (&self.nodes.group, cluster.user.members[0]);
        let Some(configuration) = group.configuration().filter(|_| group.leader.is_some()) else {
            return Some("there is no leader".into());
        };
        let configured = configuration.members.len();
        if configuration.is_joint() || i32::try_from(configured) != Ok(wanted) {
            return Some(format!("{configured} members are configured, not {wanted}"));
        }
        for pod in (0..wanted).map(|ordinal| pod_name(&SET, ordinal)) {
            let disk = self.nodes.disk_of(cluster, &pod);
            let member = disk.and_then(|disk| configuration.member(disk.id));
            let voter = member.filter(|it| it.part == Suffrage::Voter && it.name == pod);
            if voter.is_none_or(|voter| !group.is_caught_up(voter.id)) {
                return Some(format!("{pod} is not a caught-up voter"));
            }
            let id = voter.map(|voter| format_id(voter.id));
            if cluster.mark(&pod, INCARNATION) != id.as_deref()
                || cluster.mark(&pod, GROUP_MARK).is_none()
            {
                return Some(format!("the claim of {pod} does not record its member"));
            }
        }
        volume_divergence(cluster).or_else(|| retention_divergence(cluster))
    }

    fn is_lost(&self, cluster: &Cluster) -> bool {
        let is_formed = self.nodes.group.configuration().is_some();
        let runs_broken = cluster.processes.values().any(|it| it.version == BROKEN);
        (is_formed && self.survivor.is_none() && !faults::has_quorum_of_disks(&self.nodes, None))
            || faults::founder_is_gone(&self.nodes, cluster)
            || (self.lost_good_revision && runs_broken)
    }

    fn describe(&self) -> String {
        format!("{:x?}", self.nodes)
    }
}

fn volume_divergence(cluster: &Cluster) -> Option<String> {
    let (api, size) = (
        &cluster.api,
        format!("{}Gi", cluster.user.storage?.gibibytes),
    );
    let has_size = |claim: &PersistentVolumeClaim| {
        let requests = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
        Some(requests.get("storage")?.0 == size)
    };
    let spec = api.sets.get(&*SET).and_then(|set| set.spec.as_ref());
    let template = spec.and_then(|spec| spec.volume_claim_templates.as_ref()?.first());
    let claims = api
        .pods
        .keys()
        .map(|pod| api.claims.get(&format!("data-{pod}")));
    let mut claims = claims.chain([template]);
    let have_grown = claims.all(|claim| claim.and_then(has_size) == Some(true));
    (!have_grown).then(|| "not every volume has grown".into())
}

fn retention_divergence(cluster: &Cluster) -> Option<String> {
    let (when_deleted, when_scaled) = cluster.user.storage?.deletes;
    let (name, _) = cluster.api.claims.iter().find(|(name, claim)| {
        let is_used = cluster
            .api
            .pods
            .contains_key(name.trim_start_matches("data-"));
        let is_owned = is_owned_by(&claim.metadata, cluster.resource_uid());
        let is_live = cluster.is_own_claim(claim) && claim.metadata.deletion_timestamp.is_none();
        is_live && (is_owned != when_deleted || when_scaled && !is_used)
    })?;
    Some(format!("{name} does not follow the retention policy"))
}

//! The operator simulation's generic model of a workload, built on the planner's [`FakeMembers`]. It has one or more pools (a
//! pool is the pods of one StatefulSet), the first of which may form a Raft group.

mod argo;
mod backups;
mod checker;
mod client;
mod connections;
mod drain;
mod endpoint;
mod keys;
mod mounts;
mod rebuild;

use fastrand::Rng;
use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_dry_run::set_of;
use quorate_engine::Snapshot;
use quorate_plan::testing::FakeMembers;
use quorate_plan::testing::group::FakeGroup;
use quorate_plan::{Action, AnalysisRun, ErrorBudget};
use quorate_statefulset_model::{ordinal, pod_name, revision_of};
use quorate_wire::{BACKUP_REQUEST, GroupRequest, MemberRequest, MemberStatus, RestartBlocker};
use serde_json::Value;

use super::cluster::{Cluster, NAME, Process, has_same_template, partition, replicas};
use super::faults::{
    block_last_pods, block_restart, crash, crash_all, evict, fail_calls, kill, pause, silence,
};
use super::members::{Members, Scenarios};
use super::rollout::BROKEN;
use super::settings::{is_cache, is_released};
use super::user::{Edit, FIRST_VERSION};
use argo::AnalysisRuns;
use backups::Backups;
use checker::{Checker, is_ready};
use connections::Connections;
use drain::Drain;
use keys::{Keyspace, is_staging_set};
#[cfg(feature = "planted-bugs")]
pub(super) use keys::{MEMBER_BUG, MemberBug};
use rebuild::{FORCE_QUORUM, Rebuild};

/// How long a paused member's pod stays ready, in milliseconds.
const PROBE_TIME: i64 = 4000;

#[derive(Clone, Debug)]
pub(super) struct Pool {
    pub members: FakeMembers,
    checker: Checker,
    argo: AnalysisRuns,
    backups: Backups,
    drain: Drain,
    connections: Connections,
    /// Only a Cache has one.
    keyspace: Option<Keyspace>,
    /// Whether the first member that uploads its keys then crashes.
    crashes_after_upload: bool,
    /// Whether the run ends with a rebuild, if the kind has one.
    plans_rebuild: bool,
    rebuild: Option<Rebuild>,
    /// Whether an edit finds the pods busy that it restarts or removes first.
    is_busy_at_edits: bool,
    /// The generation of the spec in the last tick.
    generation: i64,
}

impl Pool {
    /// A pod leaves only without data. A pool without a group starts afresh only if no pod works.
    fn check_scale_in(&self, cluster: &Cluster, set: &StatefulSet) -> Result<(), String> {
        let name = set.metadata.name.as_deref().unwrap_or_default();
        if !cluster.api.sets.contains_key(name) {
            let mut pods = self.members.running().filter(|pod| set_of(pod) == name);
            let is_dropped = |pod: &&String| {
                let stays = cluster.processes[*pod].ends.is_none();
                stays && self.drain.holds_data(pod) && ordinal(name, pod) >= Some(replicas(set))
            };
            if let Some(pod) = pods.find(is_dropped) {
                return Err(format!(
                    "the recreated {name} drops {pod}, which holds data"
                ));
            }
        }
        for ordinal in replicas(set)..cluster.api.sets.get(name).map_or(0, replicas) {
            let pod = pod_name(name, ordinal);
            if self.drain.holds_data(&pod) {
                return Err(format!("{pod} is scaled in while it holds data"));
            }
            let works = cluster
                .processes
                .get(&pod)
                .is_some_and(|it| it.version != BROKEN);
            if works && self.checker.is_wanted(&pod) && !self.members.is_grouped(&pod) {
                return Err(format!("{pod} is scaled in, though it is wanted and works"));
            }
        }
        Ok(())
    }

    /// Takes a member out of its group while it is paused and unready.
    fn follow_pauses(&mut self, cluster: &mut Cluster) {
        for (pod, process) in cluster.processes.iter().filter(|(_, it)| it.running) {
            let is_out =
                (process.paused.start + PROBE_TIME..process.paused.end).contains(&cluster.now);
            if is_out {
                self.members.stop(pod);
            } else if !self.members.is_running(pod) {
                let fresh = cluster.rng.u64(1..);
                self.members
                    .start(pod, &process.disk, &process.version, fresh);
            }
        }
    }

    /// Checks that the restart of a Cache's member loses no keys.
    fn check_keys(&self, cluster: &Cluster, pod: &str) -> Result<(), String> {
        let Some(keyspace) = self
            .keyspace
            .as_ref()
            .filter(|_| cluster.running(pod).is_some())
        else {
            return Ok(());
        };
        keyspace
            .check_restart(cluster, pod)
            .map_err(|why| why.to_string())
    }

    /// For tests that edit objects behind the operator's back, so that violations are not the operator's fault.
    #[cfg(test)]
    pub fn disable_checks(&mut self) {
        self.checker.is_disabled = true;
    }

    #[cfg(test)]
    pub fn install_argo(&mut self) {
        self.argo = AnalysisRuns::new(true);
    }
}

impl Members for Pool {
    const SCENARIOS: Scenarios<Self> = Scenarios {
        faults: &[
            (3, crash),
            (3, evict),
            (3, silence),
            (3, block_restart),
            (2, crash_all),
            (3, pause),
            (3, fail_calls),
        ],
        replays: false,
        edits: &[
            (9, Edit::Scale),
            (6, Edit::Upgrade),
            (3, Edit::BrokenUpgrade),
            (3, Edit::FaultyUpgrade),
            (2, Edit::Pause),
            (1, Edit::Delete),
        ],
        sizes: None,
        recreates: false,
        edits_settings: true,
    };

    fn new(cluster: &mut Cluster) -> Self {
        let (kind, uid) = (cluster.kind, cluster.resource_uid());
        Pool {
            members: FakeMembers::new(kind, kind.example().voters, "default", NAME, uid),
            checker: Checker::default(),
            argo: AnalysisRuns::new(false),
            backups: Backups::default(),
            drain: Drain::default(),
            connections: Connections::default(),
            keyspace: is_cache(kind).then(Keyspace::default),
            crashes_after_upload: false,
            plans_rebuild: false,
            rebuild: None,
            is_busy_at_edits: false,
            generation: 0,
        }
    }

    fn draw(&mut self, rng: &mut Rng) {
        self.argo = AnalysisRuns::new(rng.u8(..3) == 0);
        self.is_busy_at_edits = rng.bool();
        self.drain.is_disturbed = rng.u8(..4) > 0;
        self.crashes_after_upload = rng.u8(..3) == 0;
        self.plans_rebuild = rng.u8(..4) == 0;
    }

    fn group(&self) -> &FakeGroup {
        &self.members.group
    }

    fn start(&mut self, cluster: &mut Cluster, pod: &str) -> bool {
        if !self.connections.start(cluster, pod) {
            return false;
        }
        if let Some(keyspace) = &mut self.keyspace {
            keyspace.start(cluster, pod, &self.connections.mounts[pod]);
        }
        let Process { disk, version, .. } = &cluster.processes[pod];
        self.members.start(pod, disk, version, cluster.rng.u64(1..));
        let runs = self.members.is_running(pod);
        if !runs {
            self.stop(cluster, pod);
        }
        runs
    }

    fn hand_over(&mut self, _: &Cluster, pod: &str) {
        self.members.hand_over(pod);
    }

    fn stop(&mut self, _: &Cluster, pod: &str) {
        self.members.stop(pod);
        if let Some(keyspace) = &mut self.keyspace {
            keyspace.stop(pod);
        }
    }

    fn lose_disk(&mut self, disk: &str) {
        self.members.lose_disk(disk);
        if let Some(keyspace) = &mut self.keyspace {
            keyspace.lose_disk(disk);
        }
    }

    fn step(&mut self, cluster: &mut Cluster) {
        self.follow_pauses(cluster);
        if !cluster.delays_commit(&self.members.group, &self.members.alive()) {
            let stepped = self.members.step(&mut cluster.rng);
            cluster.check(stepped);
        }
        let generation = cluster.api.generation();
        if std::mem::replace(&mut self.generation, generation) != generation
            && self.is_busy_at_edits
        {
            block_last_pods(cluster);
        }
        self.drain.step(&mut self.members, cluster);
        self.connections.step(cluster);
        if let Some(keyspace) = &mut self.keyspace {
            let has_leader = self.members.group.leader.is_some();
            let stepped = keyspace.step(cluster, &self.connections.mounts, has_leader);
            cluster.check(stepped.map_err(|why| why.to_string()));
            if let Some(pod) = keyspace.last_upload.take()
                && std::mem::take(&mut self.crashes_after_upload)
            {
                cluster.record("crash after an upload", &pod);
                let delay = cluster.rng.i64(200..2000);
                kill(self, cluster, &pod, delay);
            }
        }
        if let Some(rebuild) = &mut self.rebuild {
            rebuild.step(&self.members, cluster);
        }
        self.argo
            .scrape(cluster, |pod| is_ready(cluster, &self.members, pod));
    }

    fn is_ready(&self, cluster: &Cluster, pod: &str) -> bool {
        is_ready(cluster, &self.members, pod)
    }

    fn leader_of<'c>(&self, cluster: &'c Cluster, pod: &str) -> Option<&'c str> {
        let members = &self.members;
        let leader = members.group.leader.filter(|_| members.is_grouped(pod))?;
        let mut pods = cluster.processes.keys().map(String::as_str);
        pods.find(|pod| members.id_of(pod) == Some(leader))
    }

    fn status(&self, cluster: &Cluster, pod: &str) -> Option<MemberStatus> {
        let is_busy = cluster.running(pod)?.busy_until > cluster.now;
        let work = RestartBlocker {
            code: "Work".into(),
            message: "it has work in progress".into(),
            blocks_rollback: !self.members.is_grouped(pod),
        };
        let mut status = match &self.keyspace {
            Some(keyspace) => {
                let mut status = self.members.status(pod)?;
                keyspace.report(pod, status.kind_status.get_or_insert_default());
                status
            }
            None => self
                .members
                .status_with_files(pod, cluster.api.objects.values())?,
        };
        let mounts = self.connections.mounts.get(pod);
        status.overlap_revision = mounts.map(|it| endpoint::overlap(it).revision);
        Some(MemberStatus {
            ready: self.is_ready(cluster, pod),
            restart_blockers: Vec::from_iter(is_busy.then_some(work)),
            backup: self.backups.status(cluster, pod),
            ..status
        })
    }

    fn handle(
        &mut self,
        cluster: &mut Cluster,
        pod: &str,
        request: &MemberRequest,
    ) -> Result<(), String> {
        if request.name == BACKUP_REQUEST {
            return self.backups.handle(pod, request);
        }
        if request.name == "Drain" {
            let process = cluster.processes.get_mut(pod).ok_or("connection refused")?;
            process.busy_until = process.busy_until.min(cluster.now + 1000);
            process.drained_until = cluster.now + 3000;
            return Ok(());
        }
        if request.name == FORCE_QUORUM {
            match &mut self.rebuild {
                Some(rebuild) => rebuild.force_quorum(&mut self.members, cluster, pod, request),
                None => cluster.check(Err("a quorum is forced without a request".into())),
            }
            return Ok(());
        }
        let Some(request) = GroupRequest::parse(&request.path, &request.body) else {
            // The `replicas` in a Cache's request are not its size.
            let is_known = if self.keyspace.is_some() {
                self.members
                    .handle_kind_request(&request.path, &request.body)
            } else {
                self.drain.handle(&mut self.members, cluster, pod, request)
            };
            return is_known.then_some(()).ok_or("no such request".into());
        };
        let done = self.members.handle_request(pod, &request);
        done.map_err(|refused| format!("{refused:?}"))
    }

    fn sync(&mut self, cluster: &mut Cluster) {
        for pod in cluster.run_controller() {
            let checked = self
                .checker
                .check_disruption(&cluster.api, &self.members, &pod);
            cluster.check(checked);
            self.terminate(cluster, &pod);
        }
    }

    fn track(&mut self, cluster: &Cluster) {
        self.checker.update_disrupted(cluster, &self.members);
    }

    fn observe(&mut self, cluster: &mut Cluster, seen: &mut Snapshot, _: i64) {
        self.checker.observe(cluster, &self.members, &seen.observed);
        // Failing requests burn the error budget. A user who moves on to another version overrides that gate.
        let burns = cluster
            .processes
            .values()
            .any(|it| it.is_faulty() && it.version == cluster.user.version);
        seen.observed.budget = Some(ErrorBudget {
            remaining: Some(0.5),
            is_burning: Some(burns),
        });
        seen.observed
            .clients
            .clone_from(&self.connections.client.reported);
        seen.observed.argo = self.argo.view(cluster);
    }

    fn check_apply(&mut self, cluster: &mut Cluster, set: &StatefulSet, _: bool) {
        let name = set.metadata.name.as_deref().unwrap_or_default();
        if is_staging_set(name) {
            return;
        }
        let voters = cluster.user.example.voters;
        if voters.is_some() && !self.members.has_group() && !cluster.api.sets.contains_key(name) {
            // A Cache gets its StatefulSet for mode `Replicated`. The old members are gone.
            let uid = cluster.resource_uid();
            self.members = FakeMembers::new(cluster.kind, voters, "default", NAME, uid);
        }
        let fenced = cluster.api.sets.get(name).map_or(0, partition);
        for pod in (partition(set)..fenced).map(|ordinal| pod_name(name, ordinal)) {
            let revision = cluster.api.pods.get(&pod).map(revision_of);
            if revision.is_some_and(|it| it != cluster.api.update_revision(set)) {
                cluster.check(self.check_keys(cluster, &pod));
            }
        }
        cluster.check(self.checker.check_apply(&cluster.api, &self.members, set));
        cluster.check(self.check_scale_in(cluster, set));
        // A first revision that is superseded while it is down looks like one that never ran.
        let live = cluster.api.sets.get(name);
        if cluster.api.resource["status"]["stable"].is_null()
            && live.is_some_and(|live| !has_same_template(live, set))
            && cluster.chance(750)
        {
            crash_all(self, cluster);
        }
    }

    /// The drain of a member that does not vote, an upgrade before any revision is stable, or a
    /// faulty one of a single pod. That canary's revision becomes the StatefulSet's current one, so
    /// its rollback looks like an upgrade.
    fn risky_edit(&self, cluster: &Cluster) -> Option<Edit> {
        let user = &cluster.user;
        if cluster.api.sets.keys().any(|it| is_staging_set(it)) {
            // The old members then stay, with their keys staged.
            Some(Edit::Pause)
        } else if user.version != FIRST_VERSION || cluster.api.pods.is_empty() {
            None
        } else if cluster.api.resource["status"]["stable"].is_null() {
            Some(Edit::Upgrade)
        } else if user.max_voters() == Some(user.members[0] - 1) && user.settings.is_empty() {
            Some(Edit::ScaleTo(user.members[0] - 1))
        } else {
            (user.members[0] == 1 && user.policy.analyses()).then_some(Edit::FaultyUpgrade)
        }
    }

    fn check_action(&mut self, cluster: &mut Cluster, action: &Action) {
        let checked = self.connections.check_action(cluster, action);
        let mut rebuild = self.rebuild.iter();
        let checked =
            checked.and(rebuild.try_for_each(|it| it.check_action(&self.members, action)));
        cluster.check(checked.map_err(|why| format!("{why:#}")));
        let checked = match action {
            // The pods of a replaced StatefulSet go together. The keyspace checks their end.
            Action::DeletePod { name, .. }
                if self.keyspace.is_some() && !cluster.api.sets.contains_key(set_of(name)) =>
            {
                Ok(())
            }
            Action::DeletePod { name, uid } if cluster.has_pod(name, uid) => {
                let restart = self.checker.check_restart(&self.members, name);
                restart
                    .and(self.check_keys(cluster, name))
                    .and(
                        self.checker
                            .check_disruption(&cluster.api, &self.members, name),
                    )
            }
            Action::DeleteClaim { name, .. }
                if self.rebuild.is_none() && self.drain.holds_data(name) =>
            {
                Err(format!("{name} is deleted while it holds data"))
            }
            // The user never expands volumes here.
            Action::GrowClaim { .. } | Action::OwnPod { .. } | Action::OrphanSet { .. } => {
                Err(format!("{} is unexpected", action.name()))
            }
            _ => Ok(()),
        };
        cluster.check(checked);
    }

    fn record_status(&mut self, cluster: &Cluster, status: &Value) {
        // The user retries a good version, so only bad ones count as rejected.
        if cluster.user.is_bad() {
            self.checker.record_rollback(&status["rollout"]);
        }
    }

    fn create_analysis_run(&mut self, cluster: &mut Cluster, run: &AnalysisRun) {
        self.argo.create(cluster, run);
    }

    fn on_delete_set(&mut self, cluster: &Cluster, set: &str) {
        if let Some(keyspace) = &mut self.keyspace {
            keyspace.delete_set(cluster, set);
        }
    }

    fn begin_recovery(&mut self, cluster: &mut Cluster) -> bool {
        let is_possible =
            is_released(cluster.kind) && !cluster.user.is_bad() && !cluster.api.is_deleting();
        if !std::mem::take(&mut self.plans_rebuild) || !is_possible {
            return false;
        }
        self.rebuild = rebuild::begin(self, cluster);
        if self.rebuild.is_some() {
            cluster.begin_recovery_faults();
        }
        self.rebuild.is_some()
    }

    fn divergence(&self, cluster: &Cluster) -> Option<String> {
        if cluster.api.pods.keys().any(|it| is_staging_set(set_of(it))) {
            return Some("the staging pod is left".into());
        }
        if self.drain.is_running() {
            return Some("a drain is running".into());
        }
        if self.rebuild.is_some() && self.members.group.leader.is_none() {
            return Some("the group has no leader".into());
        }
        // A rollback also takes back the settings that were edited with the bad version.
        if cluster.user.has_client && !cluster.user.is_bad() {
            if let Err(why) = self.connections.check_settled(cluster) {
                return Some(why.to_string());
            }
            if !self.connections.is_auth_settled() {
                return Some("the resource has not been Ready with its credentials".into());
            }
        }
        self.rebuild.as_ref()?.divergence(cluster)
    }

    fn describe(&self) -> String {
        format!("{:x?}\n{:?}", self.members.group, self.keyspace)
    }
}

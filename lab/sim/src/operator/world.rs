//! One simulated cluster: API server, nodes, Raft group, operator and invariant checker.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use fastrand::Rng;
use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_engine::{Expectations, Key, ReconcileOutcome, Snapshot, reconcile};
use quorate_forecast::block_on;
use quorate_model::FeatureGates;
use quorate_plan::StatusResponse;
use quorate_plan::testing::group::{FakeGroup, Id, RequestError};
use quorate_wire::{GroupRequest, MemberRequest, MemberState};

use super::api::Api;
use super::checker::{Checker, ClusterState};
use super::host::SimHost;
use super::nodes::{Nodes, timestamp};
use super::user::User;
use super::{KIND, NAME};
use crate::controller::Controller;
use crate::counters::Counters;

/// A duplicate of a request, delivered later.
#[derive(Clone, Debug)]
pub(super) struct DelayedRequest {
    pub due: i64,
    pub pod: String,
    pub pod_uid: String,
    pub request: MemberRequest,
}

pub(super) struct World {
    /// In milliseconds.
    pub now: i64,
    pub rng: Rng,
    pub api: Api,
    pub nodes: Nodes,
    pub group: FakeGroup,
    pub checker: Checker,
    pub counters: Counters,
    /// A stale observation to replay, with the time at which it was current.
    pub stale: Option<(i64, Snapshot)>,
    /// The members' last status responses.
    pub status_responses: BTreeMap<String, StatusResponse>,
    pub late: Vec<DelayedRequest>,
    pub user: User,
    expectations: Expectations,
    next_round: i64,
    controller: Controller,
    /// When faults begin.
    faults_start: i64,
    /// When they end.
    pub faults_end: i64,
    /// Whether the status was ever lost. A group that also lost its only disk then leaves no trace.
    pub status_lost: bool,
    /// The faults exceeded what a group survives. It must stay safe, but need not recover.
    pub beyond_survival: bool,
    /// The first violated invariant.
    pub violation: Option<String>,
    print: bool,
    hash: u64,
}

impl World {
    pub fn new(seed: u64, print: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let api = Api::new(FeatureGates {
            max_unavailable_gate: rng.bool(),
        });
        let now = 1_000_000;
        // Often delay the faults, or few seeds would get as far as a formed group.
        let faults_start = now
            + if rng.bool() {
                rng.i64(2_000..15_000)
            } else {
                0
            };
        let faults_end = faults_start + rng.i64(6_000..32_000);
        let user = User::new(&mut rng);
        let controller = Controller::any(&mut rng);
        let mut world = World {
            now,
            rng,
            api,
            nodes: Nodes::default(),
            group: FakeGroup::in_namespace("default"),
            checker: Checker::default(),
            counters: Counters::default(),
            stale: None,
            status_responses: BTreeMap::new(),
            late: Vec::new(),
            user,
            expectations: Expectations::default(),
            next_round: now,
            controller,
            faults_start,
            faults_end,
            status_lost: false,
            beyond_survival: false,
            violation: None,
            print,
            hash: 0xcbf2_9ce4_8422_2325,
        };
        let spec = world.user.spec();
        world.api.create_resource(NAME, spec, timestamp(now));
        world
    }

    pub fn faults_allowed(&self) -> bool {
        (self.faults_start..self.faults_end).contains(&self.now)
    }

    /// A line of the trace; the hash of all lines is the seed's fingerprint.
    pub fn trace(&mut self, line: impl FnOnce() -> String) {
        let mut text = String::new();
        let _ = write!(
            text,
            "{:>8.1} {}",
            (self.now - 1_000_000) as f64 / 1000.0,
            line()
        );
        for byte in text.bytes() {
            self.hash = (self.hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        }
        if self.print {
            println!("{text}");
        }
    }

    /// Adds the group's statistics to the counters.
    pub fn count_group(&mut self) {
        self.counters.add_many("election", self.group.elections);
        self.counters
            .add_many("joint configuration entered", self.group.joint_entered);
        self.counters
            .add_many("configuration rolled back", self.group.rolled_back);
        self.counters.add_many(
            "learner contacted",
            std::mem::take(&mut self.nodes.contacts),
        );
    }

    pub fn hash(&self) -> u64 {
        self.hash
    }

    pub fn trace_set(&mut self, set: &StatefulSet) {
        let Some(spec) = &set.spec else { return };
        let image = spec
            .template
            .spec
            .as_ref()
            .and_then(|spec| spec.containers.first()?.image.clone());
        let rolling = spec
            .update_strategy
            .as_ref()
            .and_then(|strategy| strategy.rolling_update.clone());
        let partition = rolling.and_then(|rolling| rolling.partition);
        let (image, replicas) = (image.unwrap_or_default(), spec.replicas.unwrap_or(0));
        self.trace(|| {
            format!(
                "apply replicas {replicas} partition {} image {image}",
                partition.unwrap_or(0)
            )
        });
    }

    /// Runs a check. The first violation ends the seed.
    pub fn check(
        &mut self,
        run_check: impl FnOnce(&mut Checker, &ClusterState<'_>) -> Result<(), String>,
    ) {
        let state = ClusterState {
            api: &self.api,
            nodes: &self.nodes,
            group: &self.group,
            now: self.now,
        };
        if let Err(verdict) = run_check(&mut self.checker, &state) {
            self.fail(verdict);
        }
    }

    pub fn fail(&mut self, what: String) {
        self.violation.get_or_insert(what);
    }

    /// Advances by 200 milliseconds.
    pub fn tick(&mut self) {
        self.now += 200;
        self.user_acts();
        if self.faults_allowed() {
            self.fault();
        }
        if let Err(lost) = self
            .nodes
            .step(&mut self.api, &mut self.group, &mut self.rng, self.now)
        {
            self.fail(lost);
        }
        self.deliver_late();
        let faults = self.faults_allowed().then_some(&mut self.rng);
        if self.controller.is_due(self.api.dirty, self.now, faults) {
            self.control();
            self.next_round = self.next_round.min(self.now + 400);
        }
        self.check(|checker, state| {
            checker.record_health(state);
            Ok(())
        });
        if self.now >= self.next_round && self.violation.is_none() {
            self.operate();
        }
    }

    /// One round of the StatefulSet's controller.
    pub fn control(&mut self) {
        self.controller.mark_reconciled();
        let mut granted = BTreeSet::new();
        self.check(|checker, state| {
            granted = checker.granted(state);
            Ok(())
        });
        if let Err(unsupported) = self.api.run_controller(timestamp(self.now)) {
            self.fail(unsupported);
        }
        self.check(|checker, state| {
            checker.use_grants(state, &granted);
            Ok(())
        });
    }

    /// Runs one reconcile.
    fn operate(&mut self) {
        let mut expectations = std::mem::take(&mut self.expectations);
        let key = Key {
            namespace: "default".into(),
            name: NAME.into(),
        };
        let mut host = SimHost::new(self);
        let round = block_on(reconcile(&mut host, *KIND, &key, &mut expectations));
        if host.killed {
            expectations = Expectations::default();
            self.stale = None;
            self.status_responses.clear();
            self.trace(|| "the operator restarts".into());
        }
        self.expectations = expectations;
        let pause = match round {
            Ok(ReconcileOutcome::Done {
                requeue_after,
                refusals,
                ..
            }) => {
                for refused in &refusals {
                    self.counters.add(refused.refusal.name());
                }
                i64::try_from(requeue_after.as_millis()).unwrap_or(1000)
            }
            Ok(ReconcileOutcome::Gone) => 1000,
            Ok(ReconcileOutcome::Rejected(why)) => {
                self.fail(format!("a valid spec was rejected: {why}"));
                1000
            }
            Err(_) => 400,
        };
        self.next_round = self.now + pause + self.rng.i64(0..200);
    }

    /// Deletes a pod. On SIGTERM, a leader transfers leadership.
    pub fn stop_pod(&mut self, pod: &str) {
        let Some(uid) = self
            .api
            .pods
            .get(pod)
            .and_then(|pod| pod.metadata.uid.clone())
        else {
            return;
        };
        self.api.delete_pod(pod, &uid, timestamp(self.now));
        let leader = self
            .nodes
            .disk_of(pod)
            .map(|disk| disk.id)
            .filter(|id| self.group.leader == Some(*id));
        if let Some(leader) = leader {
            let alive = self.nodes.alive(self.now);
            let successor = alive
                .iter()
                .copied()
                .find(|id| *id != leader && self.group.is_caught_up(*id));
            if let Some(successor) = successor {
                let _ = self.group.transfer(leader, successor, &alive);
            }
        }
    }

    fn deliver_late(&mut self) {
        let (due, later) = std::mem::take(&mut self.late)
            .into_iter()
            .partition(|late| late.due <= self.now);
        self.late = later;
        let due: Vec<DelayedRequest> = due;
        for late in due {
            let _ = self.deliver(&late.pod, &late.pod_uid, &late.request);
        }
    }

    /// A request arrives at a member.
    pub fn deliver(
        &mut self,
        pod: &str,
        pod_uid: &str,
        request: &MemberRequest,
    ) -> Result<(), String> {
        let process = self
            .nodes
            .processes
            .get(pod)
            .filter(|process| process.running && process.pod_uid == pod_uid);
        let claim = process
            .map(|process| process.claim_uid.clone())
            .ok_or("connection refused")?;
        let disk = self
            .nodes
            .disks
            .get(&claim)
            .cloned()
            .ok_or("connection refused")?;
        let id = |text: &str| Id::from_str_radix(text, 16).unwrap_or(0);
        let refuse = |refused: RequestError| format!("{refused:?}");
        self.trace(|| format!("{pod} receives {request:?}"));
        let request = GroupRequest::parse(&request.path, &request.body);
        match request.ok_or("there is no such request")? {
            GroupRequest::Bootstrap(bootstrap) => {
                if id(&bootstrap.incarnation) != disk.id {
                    return Err("another disk has come into its place".into());
                }
                if disk.content == MemberState::Empty {
                    // Unless it was lost, status records the earlier bootstrap.
                    let status_source = (!self.status_lost).then(|| "the status".to_owned());
                    let known = super::checker::evidence_of_group(&self.api, &self.nodes, disk.id);
                    let known = known.or(status_source);
                    self.group.bootstrap(disk.id, pod);
                    if let Some(disk) = self.nodes.disks.get_mut(&claim) {
                        disk.content = MemberState::Running;
                    }
                    if let Some(who) = known.filter(|_| self.group.bootstraps > 1) {
                        self.fail(format!(
                            "{pod} forms a second group, and {who} knows the first"
                        ));
                    }
                }
                Ok(())
            }
            GroupRequest::AddLearner(add) => {
                let learner = id(&add.id);
                let check = |checker: &mut Checker, state: &ClusterState<'_>| {
                    checker.check_add(state, learner)
                };
                self.change(disk.id, add.configuration_index, check, |group| {
                    group
                        .add_learner(disk.id, add.configuration_index, learner, &add.name)
                        .map_err(refuse)
                })?;
                self.isolate_learner(&add.name);
                Ok(())
            }
            GroupRequest::Promote { id: member, change } => {
                let member = id(&member);
                let check = |checker: &mut Checker, state: &ClusterState<'_>| {
                    checker.check_promote(state, member)
                };
                self.change(disk.id, change.configuration_index, check, |group| {
                    group
                        .promote(disk.id, change.configuration_index, member)
                        .map_err(refuse)
                })
            }
            GroupRequest::Remove { id: member, change } => {
                let member = id(&member);
                let check = |checker: &mut Checker, state: &ClusterState<'_>| {
                    checker.check_remove(state, member)
                };
                self.change(disk.id, change.configuration_index, check, |group| {
                    group
                        .remove(disk.id, change.configuration_index, member)
                        .map_err(refuse)
                })
            }
            GroupRequest::Quarantine(target) => {
                if id(&target.incarnation) != disk.id {
                    return Err("another disk has come into its place".into());
                }
                match disk.content {
                    MemberState::Removed => return Ok(()),
                    MemberState::Damaged if disk.can_quarantine => {}
                    _ => return Err("there is nothing damaged to quarantine".into()),
                }
                self.check(|checker, state| checker.check_quarantine(state, pod, &disk));
                let no_room = self.rng.u8(..8) == 0;
                if let Some(disk) = self.nodes.disks.get_mut(&claim) {
                    disk.can_quarantine = false;
                    if !no_room {
                        disk.content = MemberState::Removed;
                    }
                }
                match no_room {
                    true => Err("there is no room for another".into()),
                    false => Ok(()),
                }
            }
            GroupRequest::RaiseLevel(raise) => {
                self.group.raise_level(disk.id, raise.level).map_err(refuse)
            }
            GroupRequest::TransferLeader(transfer) => {
                let alive = self.nodes.alive(self.now);
                let to = transfer.to.as_deref().map_or(0, id);
                self.group.transfer(disk.id, to, &alive).map_err(refuse)
            }
        }
    }

    /// Applies a membership change, and checks it only if the group will accept it.
    fn change(
        &mut self,
        target: Id,
        index: u64,
        check: impl FnOnce(&mut Checker, &ClusterState<'_>) -> Result<(), String>,
        make: impl FnOnce(&mut FakeGroup) -> Result<(), String>,
    ) -> Result<(), String> {
        let current = self.group.configuration();
        let will = self.group.leader == Some(target)
            && current
                .is_some_and(|c| c.index == index && c.index <= self.group.commit && !c.is_joint());
        if will {
            self.check(check);
        }
        make(&mut self.group)
    }
}

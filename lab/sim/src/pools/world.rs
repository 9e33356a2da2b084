//! The simulated world: an API server, members, the operator, a user and a checker.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use fastrand::Rng;
use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_engine::{Expectations, Key, ReconcileOutcome, reconcile};
use quorate_forecast::{FakeApi, block_on, set_of};
use quorate_model::{is_ready, is_terminating};
use quorate_plan::testing;
use quorate_plan::{AnyKind, StatusResponse};
use serde_json::{Value, json};

use super::NAME;
use super::argo::Runs;
use super::checker::Checker;
use super::host::{SimHost, WriteFault};
use super::members::{Members, Process};
use super::user::User;
use crate::controller::Controller;
use crate::counters::Counters;
use crate::operator::nodes::timestamp;

#[derive(Clone)]
pub(super) struct World {
    /// In milliseconds.
    pub now: i64,
    pub rng: Rng,
    pub kind: &'static dyn AnyKind,
    pub api: FakeApi,
    pub members: Members,
    pub checker: Checker,
    pub user: User,
    pub counters: Counters,
    controller: Controller,
    /// `None` if Argo Rollouts is not installed.
    pub runs: Option<Runs>,
    /// Each member's latest status.
    pub status_responses: BTreeMap<String, StatusResponse>,
    memory: Expectations,
    pub next_reconcile: i64,
    /// The number of the operator's attempted writes, and the time of the last.
    pub writes: u32,
    pub last_write: i64,
    /// The write to fail.
    pub write_fault: Option<WriteFault>,
    /// When fault injection ends.
    pub faults_end: i64,
    /// The first violated property.
    pub violation: Option<String>,
    print: bool,
    pub hash: u64,
}

impl World {
    /// A world with faults drawn from a seed.
    pub fn new(kind: &'static dyn AnyKind, seed: u64, print: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let max_unavailable_gate = rng.bool();
        let user = User::new(kind.example(), &mut rng);
        let fault_duration = rng.i64(6_000..60_000);
        let controller = Controller::any(&mut rng);
        let mut world = World::without_faults(kind, user, rng);
        world.api.rules.max_unavailable_gate = max_unavailable_gate;
        world.faults_end += fault_duration;
        world.controller = controller;
        world.runs = (fault_duration % 3 == 0).then(Runs::new);
        world.print = print;
        world
    }

    /// A world without random faults. Tests inject their own.
    pub fn without_faults(kind: &'static dyn AnyKind, user: User, rng: Rng) -> Self {
        let (now, names, requests) = (1_000_000, kind.names(), kind.requests());
        let resource = json!({
            "apiVersion": names.api_version, "kind": names.kind,
            "metadata": { "name": NAME, "namespace": "default", "uid": "resource", "generation": 0 },
        });
        let mut api = FakeApi {
            resource,
            ..FakeApi::default()
        };
        api.edit_spec(user.spec());
        let mut checker = Checker::default();
        checker.drains = requests.contains(&"Drain");
        let members =
            testing::FakeMembers::new(kind, kind.example().voters, "default", NAME, "resource");
        World {
            now,
            kind,
            api,
            members: Members::of(members),
            checker,
            user,
            counters: Counters::default(),
            controller: Controller::default(),
            runs: None,
            status_responses: BTreeMap::new(),
            memory: Expectations::default(),
            next_reconcile: now,
            writes: 0,
            write_fault: None,
            last_write: now,
            faults_end: now,
            rng,
            violation: None,
            print: false,
            hash: 0xcbf2_9ce4_8422_2325,
        }
    }

    pub fn faults_allowed(&self) -> bool {
        self.now < self.faults_end
    }

    pub fn count(&mut self, what: &'static str) {
        self.counters.add(what);
    }

    /// A line of the trace; the hash of all lines is the seed's fingerprint.
    pub fn trace(&mut self, line: impl FnOnce() -> String) {
        let mut text = String::new();
        let seconds = (self.now - 1_000_000) as f64 / 1000.0;
        let _ = write!(text, "{seconds:>8.1} {}", line());
        for byte in text.bytes() {
            self.hash = (self.hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        }
        if self.print {
            println!("{text}");
        }
    }

    pub fn trace_set(&mut self, set: &StatefulSet) {
        let json = serde_json::to_value(set).unwrap_or_default();
        let image = json
            .pointer("/spec/template/spec/containers/0/image")
            .cloned();
        let partition = json
            .pointer("/spec/updateStrategy/rollingUpdate/partition")
            .cloned();
        let line_text = format!(
            "apply {}: replicas {}, partition {}, {}",
            json["metadata"]["name"],
            json["spec"]["replicas"],
            partition.unwrap_or_default(),
            image.unwrap_or_default(),
        );
        self.trace(|| line_text);
    }

    /// Records the first violation, which ends the seed.
    pub fn record(&mut self, result: Result<(), String>) {
        if let Err(what) = result {
            self.violation.get_or_insert(what);
        }
    }

    /// Deletes a pod on the operator's behalf.
    pub fn disrupt(&mut self, pod: &str) {
        let checked = self.checker.check_disruption(&self.api, &self.members, pod);
        self.record(checked);
        self.stop(pod);
    }

    fn stop(&mut self, pod: &str) {
        self.trace(|| format!("{pod} is stopped"));
        self.members.all.hand_over(pod);
        self.api.delete_pod(pod, timestamp(self.now));
    }

    /// Advances the world by 200 ms.
    pub fn tick(&mut self) {
        self.now += 200;
        self.step_user();
        if self.faults_allowed() {
            self.fault();
        }
        if self.api.is_deleting() {
            let stop = self.api.collect_garbage(timestamp(self.now));
            stop.iter().for_each(|pod| self.stop(pod));
        }
        let stepped = self.members.step(&mut self.api, &mut self.rng, self.now);
        self.record(stepped);
        self.scrape();
        let faults = self.faults_allowed().then_some(&mut self.rng);
        if self.controller.is_due(true, self.now, faults) {
            self.controller.mark_reconciled();
            for set in self.kind.set_names(NAME) {
                self.run_set_controller(&set);
            }
        }
        self.checker
            .update_disrupted(&self.api, &self.members, self.now);
        if self.now >= self.next_reconcile && self.violation.is_none() {
            self.reconcile_once();
        }
    }

    /// Runs the StatefulSet controller once.
    fn run_set_controller(&mut self, set: &str) {
        match self.api.run_controller(set, timestamp(self.now)) {
            Ok(deleted) => deleted.iter().for_each(|pod| self.disrupt(pod)),
            Err(unsupported) => self.record(Err(unsupported)),
        }
    }

    fn fault(&mut self) {
        if self.rng.u8(..) > 24 {
            return;
        }
        let pods: Vec<&String> = self.api.pods.keys().collect();
        let Some(pod) = self.rng.choice(pods).cloned() else {
            return;
        };
        let until = self.now + self.rng.i64(500..9000);
        let what = match self.rng.u8(0..14) {
            0..3 => {
                self.members.crash(&pod, self.now, &mut self.rng);
                "crash"
            }
            3..6 => {
                self.stop(&pod);
                "eviction"
            }
            6..9 => {
                self.degrade(&pod, |process| process.silent_until = until);
                "member silent"
            }
            9..12 => {
                self.degrade(&pod, |process| process.busy_until = until);
                "member busy"
            }
            _ => {
                for pod in self.api.pods.keys() {
                    self.members.crash(pod, self.now, &mut self.rng);
                }
                "crash of all"
            }
        };
        self.count(what);
        self.trace(|| format!("{what}: {pod}"));
    }

    fn degrade(&mut self, pod: &str, set: impl FnOnce(&mut Process)) {
        if let Some(process) = self.members.processes.get_mut(pod) {
            set(process);
        }
    }

    /// Runs one reconcile.
    pub fn reconcile_once(&mut self) {
        let mut memory = std::mem::take(&mut self.memory);
        let key = Key {
            namespace: "default".into(),
            name: NAME.into(),
        };
        let kind = self.kind;
        let mut host = SimHost::new(self);
        let round = block_on(reconcile(&mut host, kind, &key, &mut memory));
        if host.killed {
            memory = Expectations::default();
            self.status_responses.clear();
            self.trace(|| "the operator restarts".into());
        }
        self.memory = memory;
        let pause = match round {
            Ok(ReconcileOutcome::Done {
                requeue_after,
                refusals,
                ..
            }) => {
                for refused in &refusals {
                    self.count(refused.refusal.name());
                }
                // Watch events would requeue it sooner.
                i64::try_from(requeue_after.as_millis())
                    .unwrap_or(1000)
                    .min(1000)
            }
            Ok(ReconcileOutcome::Gone) => 1000,
            Ok(ReconcileOutcome::Rejected(why)) => {
                self.record(Err(format!("a valid spec was rejected: {why}")));
                1000
            }
            Err(_) => 400,
        };
        self.next_reconcile = self.now + pause + self.rng.i64(0..200);
    }

    /// The desired replicas per StatefulSet.
    pub fn wanted(&self) -> BTreeMap<String, i32> {
        let sets = self.kind.set_names(NAME).into_iter();
        sets.zip(self.user.members.iter().copied()).collect()
    }

    /// How the world differs from the spec; `None` if it matches.
    pub fn unmet(&self) -> Option<String> {
        if self.api.is_deleting() {
            let (sets, pods) = (self.api.sets.len(), self.api.pods.len());
            let left = sets + pods + self.api.objects.len();
            let is_gone = self.api.resource.is_null() && left == 0;
            return (!is_gone).then(|| format!("it is being deleted, and {left} objects are left"));
        }
        let status = &self.api.resource["status"];
        let stable = status["stable"]["image"].as_str().unwrap_or_default();
        // A bad version must end rolled back to the stable one.
        let (image, expected) = match self.user.is_bad() {
            true => (stable.to_owned(), "Degraded"),
            false => (format!("member:{}", self.user.version), "Ready"),
        };
        for (set, wanted) in self.wanted() {
            let own = self.api.pods.iter().filter(|(pod, _)| set_of(pod) == set);
            let serve = own.clone().filter(|(_, pod)| {
                let spec = pod.spec.as_ref();
                let runs = spec.and_then(|spec| spec.containers.first()?.image.as_ref());
                is_ready(pod) && !is_terminating(pod) && runs == Some(&image)
            });
            let (serve, there) = (serve.count(), own.count());
            if i32::try_from(there) != Ok(wanted) || serve != there {
                return Some(format!(
                    "{set}: {serve} of {there} serve {image}, {wanted} are wanted"
                ));
            }
        }
        let conditions = status["conditions"].as_array();
        let mut conditions = conditions.into_iter().flatten();
        let ready = conditions.find(|condition| condition["type"] == expected);
        if expected == "Degraded"
            && ready.is_none_or(|ready_condition| ready_condition["reason"] != "RolledBack")
        {
            return Some(format!("expected the reason RolledBack, found {ready:?}"));
        }
        let is_current = |ready: &&Value| {
            ready["status"] == "True" && ready["observedGeneration"] == self.api.generation()
        };
        match ready {
            Some(ready) if is_current(&ready) => None,
            ready_condition => Some(format!("Ready is {ready_condition:?}")),
        }
    }

    /// The resource's conditions.
    pub fn conditions(&self) -> String {
        self.api.resource["status"]["conditions"].to_string()
    }
}

//! Simulated kubelets and members. A member becomes ready some time after its pod is created, and may crash or be busy.

use std::collections::BTreeMap;

use fastrand::Rng;
use quorate_forecast::{FakeApi, version};
use quorate_model::is_ready;
use quorate_plan::testing;
use quorate_wire::{GroupRequest, MemberRequest, MemberStatus, RestartBlocker};

use crate::operator::nodes::{BROKEN, pod_status};
use crate::rollout::{FAULTY_SUFFIX, RequestStats};

#[derive(Clone, Debug)]
pub(super) struct Process {
    pod_uid: String,
    /// The claim's UID, or the pod's where there is none.
    disk: String,
    starts: i64,
    ends: Option<i64>,
    version: String,
    /// Until when it has a restart blocker, is unreachable for the operator, and is unready after a drain request.
    pub busy_until: i64,
    pub silent_until: i64,
    drained_until: i64,
    counts: RequestStats,
}

#[derive(Clone, Debug)]
pub(super) struct Members {
    /// The fake members and their Raft group.
    pub all: testing::FakeMembers,
    /// Processes by pod name, whether running or not.
    pub processes: BTreeMap<String, Process>,
}

impl Members {
    pub fn of(all: testing::FakeMembers) -> Self {
        Members {
            all,
            processes: BTreeMap::new(),
        }
    }

    /// Advances the kubelets, the processes and the group.
    ///
    /// # Errors
    /// The group has lost committed entries.
    pub fn step(&mut self, api: &mut FakeApi, rng: &mut Rng, now: i64) -> Result<(), String> {
        for (name, pod) in &api.pods {
            let pod_uid = pod.metadata.uid.clone().unwrap_or_default();
            let claim = api.claims.get(&format!("data-{name}"));
            let disk = claim.and_then(|claim| claim.metadata.uid.clone());
            let fresh = || Process {
                disk: disk.unwrap_or_else(|| pod_uid.clone()),
                pod_uid,
                starts: now + rng.i64(0..1200),
                ends: None,
                version: version(pod),
                busy_until: 0,
                silent_until: 0,
                drained_until: 0,
                counts: RequestStats::default(),
            };
            let process = self.processes.entry(name.clone()).or_insert_with(fresh);
            if pod.metadata.deletion_timestamp.is_some() && process.ends.is_none() {
                process.ends = Some(now + rng.i64(0..800));
            }
        }
        let over = |process: &Process| process.ends.is_some_and(|ends| ends <= now);
        for (pod, _) in self.processes.extract_if(.., |_, process| over(process)) {
            self.all.stop(&pod);
            api.pods.remove(&pod);
        }
        for claim in api.release_claims() {
            self.all.lose_disk(&claim);
        }
        self.start(rng, now);
        self.all.step(rng)?;
        self.serve_requests(now);
        self.update_pod_statuses(api, now);
        Ok(())
    }

    fn start(&mut self, rng: &mut Rng, now: i64) {
        for (pod, process) in &self.processes {
            let waits = process.starts > now || process.ends.is_some();
            if !self.all.is_running(pod) && !waits && process.version != BROKEN {
                let (disk, version) = (&process.disk, &process.version);
                self.all.start(pod, disk, version, rng.u64(1..));
            }
        }
    }

    /// Counts client requests on every ready member.
    fn serve_requests(&mut self, now: i64) {
        let leader = self.all.group.leader;
        let returns_errors = |process: &Process| process.version.ends_with(FAULTY_SUFFIX);
        let leads = |pod: &str| leader.is_some() && self.all.id_of(pod) == leader;
        let leader_is_bad = self
            .processes
            .iter()
            .any(|(pod, process)| leads(pod) && returns_errors(process));
        let serving = self.processes.keys().filter(|pod| self.is_ready(pod, now));
        for pod in serving.cloned().collect::<Vec<_>>() {
            let has_bad_leader = leader_is_bad && self.all.is_grouped(&pod);
            if let Some(process) = self.processes.get_mut(&pod) {
                let returns_errors = returns_errors(process) || has_bad_leader;
                process.counts.add_traffic(returns_errors);
            }
        }
    }

    /// A running member's request counts, if the operator can reach it.
    pub fn request_counts(&self, pod: &str, now: i64) -> Option<RequestStats> {
        let process = self.processes.get(pod).filter(|p| p.silent_until <= now)?;
        self.all.is_running(pod).then_some(process.counts)
    }

    /// Whether any running member returns errors.
    pub fn any_returns_errors(&self) -> bool {
        self.all.running().any(|pod| self.returns_errors(pod))
    }

    /// Whether a pod runs a version that returns errors.
    pub fn returns_errors(&self, pod: &str) -> bool {
        let process = self.processes.get(pod);
        process.is_some_and(|process| process.version.ends_with(FAULTY_SUFFIX))
    }

    fn update_pod_statuses(&self, api: &mut FakeApi, now: i64) {
        for (name, pod) in &mut api.pods {
            let ready = self.is_ready(name, now);
            let process = self.processes.get(name);
            let broken = process.is_some_and(|p| p.version == BROKEN && p.starts <= now);
            let status = pod.status.as_ref();
            let reported = status.map(|status| status.container_statuses.is_some());
            if reported != Some(broken) || is_ready(pod) != ready {
                pod.status = Some(pod_status(pod, ready, broken, now));
            }
        }
    }

    /// Whether a member is ready and not recently drained.
    pub fn is_ready(&self, pod: &str, now: i64) -> bool {
        let process = self.processes.get(pod);
        process.is_some_and(|process| process.drained_until <= now) && self.all.is_ready(pod)
    }

    /// The member's status, or the connection error.
    pub fn status(&self, pod: &str, now: i64) -> Result<MemberStatus, String> {
        let (process, document) = (self.processes.get(pod), self.all.status(pod));
        let (process, document) = process.zip(document).ok_or("connection refused")?;
        if process.silent_until > now {
            return Err("timed out".into());
        }
        let work = RestartBlocker {
            code: "Work".into(),
            message: "it has work in hand".into(),
            is_needed: !self.all.is_grouped(pod),
        };
        Ok(MemberStatus {
            ready: self.is_ready(pod, now),
            restart_blockers: Vec::from_iter((process.busy_until > now).then_some(work)),
            ..document
        })
    }

    /// Crashes a process. It restarts on the same disk.
    pub fn crash(&mut self, pod: &str, now: i64, rng: &mut Rng) {
        if let Some(process) = self.processes.get_mut(pod) {
            self.all.stop(pod);
            process.starts = now + rng.i64(200..5000);
            process.counts = RequestStats::default();
        }
    }

    /// Delivers an admin request to a member.
    ///
    /// # Errors
    /// The member is unreachable or refuses the request.
    pub fn deliver(
        &mut self,
        pod: &str,
        uid: &str,
        member_request: &MemberRequest,
        now: i64,
    ) -> Result<(), String> {
        let process = self.processes.get_mut(pod).filter(|p| p.pod_uid == uid);
        let process = process.filter(|_| self.all.is_running(pod));
        let process = process.ok_or("connection refused")?;
        if member_request.name == "Drain" {
            process.busy_until = process.busy_until.min(now + 1000);
            process.drained_until = now + 3000;
            return Ok(());
        }
        let Some(request) = GroupRequest::parse(&member_request.path, &member_request.body) else {
            let is_known = self
                .all
                .handle_kind_request(&member_request.path, &member_request.body);
            return is_known.then_some(()).ok_or("no such request".into());
        };
        let done = self.all.handle_request(pod, &request);
        done.map_err(|refused| format!("{refused:?}"))
    }
}

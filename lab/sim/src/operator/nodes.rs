//! Simulated nodes: kubelets, member processes, their disks and their status.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use k8s_openapi::api::core::v1::{
    ContainerState, ContainerStateWaiting, ContainerStatus, Pod, PodStatus,
};
use k8s_openapi::jiff::Timestamp;
use quorate_forecast::version;
use quorate_plan::testing::group::{FakeGroup, Id, format_id};
use quorate_plan::testing::healthy_member;
use quorate_wire::{GroupStatus, MemberState, MemberStatus, RestartBlocker, Role, Suffrage};

use super::api::Api;
use crate::rollout::{FAULTY_SUFFIX, RequestStats};

/// How long a network partition goes unnoticed, in milliseconds.
pub(super) const ELECTION_TIMEOUT: i64 = 1000;

/// Images of this version never run.
pub(crate) const BROKEN: &str = "broken";

/// The contents of a volume.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    /// The resource that it was first opened for; members of another do not start on it.
    pub cluster: String,
    pub id: Id,
    pub content: MemberState,
    /// Whether damaged data can be quarantined: its identity is readable, and the disk is still writable.
    pub can_quarantine: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Process {
    pub pod_uid: String,
    pub claim_uid: String,
    /// When it starts or restarts, in milliseconds.
    starts: i64,
    /// When it exits, if its pod is terminating.
    ends: Option<i64>,
    pub running: bool,
    version: String,
    request_stats: RequestStats,
}

/// A pod's transient faults. Each field is the time in milliseconds at which the fault ends.
#[derive(Clone, Debug, Default)]
pub(super) struct PodFaults {
    /// The operator does not reach it.
    pub silent: i64,
    /// It is partitioned from its peers.
    pub isolated: i64,
    isolated_since: i64,
    /// The group status that an isolated member keeps reporting.
    frozen_view: Option<GroupStatus>,
    /// Its disk or its network is slow.
    pub slow: i64,
    /// It reports a restart blocker.
    pub busy: i64,
}

#[derive(Debug, Default)]
pub(super) struct Nodes {
    /// By the claim's UID.
    pub disks: BTreeMap<String, Disk>,
    /// By the pod's name.
    pub processes: BTreeMap<String, Process>,
    pub faults: BTreeMap<String, PodFaults>,
    pub contacts: u32,
}

impl PodFaults {
    fn knows_it_is_isolated(&self, now: i64) -> bool {
        self.isolated > now && self.isolated_since + ELECTION_TIMEOUT <= now
    }
}

impl Nodes {
    pub fn disk_of(&self, pod: &str) -> Option<&Disk> {
        self.disks.get(&self.processes.get(pod)?.claim_uid)
    }

    /// The pod whose running process has this identity.
    pub fn pod_of(&self, id: Id) -> Option<&str> {
        self.processes
            .iter()
            .find(|(pod, process)| {
                process.running && self.disk_of(pod).is_some_and(|disk| disk.id == id)
            })
            .map(|(pod, _)| pod.as_str())
    }

    /// The identities that run, are undamaged and reach their peers.
    pub fn alive(&self, now: i64) -> BTreeSet<Id> {
        self.healthy(|faults| faults.isolated <= now)
    }

    /// Like `alive`, but includes members whose isolation is not noticed yet.
    pub fn believed_alive(&self, now: i64) -> BTreeSet<Id> {
        self.healthy(|faults| !faults.knows_it_is_isolated(now))
    }

    fn healthy(&self, reached: impl Fn(&PodFaults) -> bool) -> BTreeSet<Id> {
        self.processes
            .iter()
            .filter(|(pod, process)| process.running && self.faults.get(*pod).is_none_or(&reached))
            .filter_map(|(pod, _)| self.disk_of(pod))
            .filter(|disk| disk.content == MemberState::Running)
            .map(|disk| disk.id)
            .collect()
    }

    fn slow(&self, now: i64) -> BTreeSet<Id> {
        let slow = self.faults.iter().filter(|(_, faults)| faults.slow > now);
        slow.filter_map(|(pod, _)| self.disk_of(pod))
            .map(|disk| disk.id)
            .collect()
    }

    /// Advances kubelets, processes and the group.
    ///
    /// # Errors
    /// If committed entries are lost.
    pub fn step(
        &mut self,
        api: &mut Api,
        group: &mut FakeGroup,
        rng: &mut Rng,
        now: i64,
    ) -> Result<(), String> {
        self.admit(api, rng, now);
        self.end(api, now);
        self.start(api.resource_uid(), rng, now);
        group.step(&self.alive(now), &self.slow(now), rng)?;
        self.apply_membership(group, rng, now);
        self.serve_traffic(group);
        self.release_claims(api, group);
        self.report(api, group, now);
        Ok(())
    }

    /// Lets the kubelets notice new and terminating pods.
    fn admit(&mut self, api: &Api, rng: &mut Rng, now: i64) {
        for (name, pod) in &api.pods {
            let claim = api.claims.get(&format!("data-{name}"));
            let claim_uid = claim.and_then(|claim| claim.metadata.uid.clone());
            if let (None, Some(claim_uid)) = (self.processes.get(name), claim_uid) {
                let process = Process {
                    pod_uid: pod.metadata.uid.clone().unwrap_or_default(),
                    claim_uid,
                    starts: now + rng.i64(0..1200),
                    ends: None,
                    running: false,
                    version: version(pod),
                    request_stats: RequestStats::default(),
                };
                self.processes.insert(name.clone(), process);
            }
            if let Some(process) = self
                .processes
                .get_mut(name)
                .filter(|_| pod.metadata.deletion_timestamp.is_some())
            {
                process.ends.get_or_insert_with(|| now + rng.i64(0..800));
            }
        }
    }

    fn end(&mut self, api: &mut Api, now: i64) {
        let over = |process: &Process| process.ends.is_some_and(|ends| ends <= now);
        let ended: Vec<String> = self
            .processes
            .iter()
            .filter(|(_, process)| over(process))
            .map(|(pod, _)| pod.clone())
            .collect();
        for pod in ended {
            self.processes.remove(&pod);
            self.faults.remove(&pod);
            api.pods.remove(&pod);
            api.dirty = true;
        }
        // A pod without a claim has no process that could end.
        let orphans = |(name, pod): &(&String, &Pod)| {
            pod.metadata.deletion_timestamp.is_some() && !self.processes.contains_key(*name)
        };
        let orphans: Vec<String> = api
            .pods
            .iter()
            .filter(orphans)
            .map(|(name, _)| name.clone())
            .collect();
        for orphan in orphans {
            api.pods.remove(&orphan);
        }
    }

    /// Starts processes. An empty or removed disk gets a new identity. A process does not start on another resource's disk.
    fn start(&mut self, cluster: &str, rng: &mut Rng, now: i64) {
        for process in self.processes.values_mut() {
            if process.running
                || process.starts > now
                || process.ends.is_some()
                || process.version == BROKEN
            {
                continue;
            }
            process.running = true;
            let fresh = Disk {
                cluster: cluster.to_owned(),
                id: rng.u64(1..),
                content: MemberState::Empty,
                can_quarantine: false,
            };
            let disk = self
                .disks
                .entry(process.claim_uid.clone())
                .or_insert_with(|| fresh.clone());
            if disk.cluster != cluster {
                process.running = false;
                continue;
            }
            if disk.content == MemberState::Removed {
                *disk = fresh;
            }
        }
    }

    /// A process dies and comes back on the same disk.
    pub fn crash(&mut self, pod: &str, now: i64, rng: &mut Rng) -> bool {
        let Some(process) = self
            .processes
            .get_mut(pod)
            .filter(|process| process.running)
        else {
            return false;
        };
        process.running = false;
        process.request_stats = RequestStats::default();
        process.starts = now + rng.i64(200..5000);
        if let Some(faults) = self.faults.get_mut(pod) {
            // An isolated member restarts without a leader.
            faults.isolated_since = now - ELECTION_TIMEOUT;
        }
        true
    }

    /// Erases a disk and keeps its claim.
    pub fn wipe(&mut self, pod: &str, group: &mut FakeGroup) {
        let Some(process) = self.processes.get_mut(pod) else {
            return;
        };
        process.running = false;
        if let Some(disk) = self.disks.remove(&process.claim_uid) {
            group.forget(disk.id);
        }
    }

    /// Sends client traffic to every ready member.
    fn serve_traffic(&mut self, group: &FakeGroup) {
        let leader = group.leader.and_then(|id| self.pod_of(id));
        let leader = leader.and_then(|pod| self.processes.get(pod));
        let has_faulty_leader =
            leader.is_some_and(|process| process.version.ends_with(FAULTY_SUFFIX));
        for process in self
            .processes
            .values_mut()
            .filter(|process| process.running)
        {
            let disk = self.disks.get(&process.claim_uid);
            if disk.is_some_and(|disk| is_ready(disk, group)) {
                let returns_errors = has_faulty_leader || process.version.ends_with(FAULTY_SUFFIX);
                process.request_stats.add_traffic(returns_errors);
            }
        }
    }

    /// A running member's request counts, if the operator reaches it.
    pub fn request_stats(&self, pod: &str, now: i64) -> Option<RequestStats> {
        let process = self.processes.get(pod).filter(|process| process.running)?;
        let faults = self.faults.get(pod);
        let is_silent = faults.is_some_and(|faults| faults.silent > now);
        (!is_silent).then_some(process.request_stats)
    }

    /// Lets running members learn from the leader that they were added or removed.
    fn apply_membership(&mut self, group: &mut FakeGroup, rng: &mut Rng, now: i64) {
        let (Some(_), Some(current)) = (group.leader, group.configuration().cloned()) else {
            return;
        };
        for (pod, process) in self.processes.iter().filter(|(_, process)| process.running) {
            let cut = self
                .faults
                .get(pod)
                .is_some_and(|faults| faults.isolated > now);
            let Some(disk) = self
                .disks
                .get_mut(&process.claim_uid)
                .filter(|_| !cut && rng.u8(..) < 90)
            else {
                continue;
            };
            let knows = current.member(disk.id).is_some();
            match disk.content {
                MemberState::Empty if knows => {
                    disk.content = MemberState::Running;
                    group.held.insert(disk.id, 0);
                    self.contacts += 1;
                }
                MemberState::Running if group.removed.contains(&disk.id) => {
                    disk.content = MemberState::Removed;
                    group.forget(disk.id);
                }
                _ => {}
            }
        }
    }

    fn release_claims(&mut self, api: &mut Api, group: &mut FakeGroup) {
        let going = api
            .claims
            .iter()
            .filter(|(_, claim)| claim.metadata.deletion_timestamp.is_some());
        let free =
            going.filter(|(name, _)| !api.pods.keys().any(|pod| **name == format!("data-{pod}")));
        let gone: Vec<String> = free.map(|(name, _)| name.clone()).collect();
        for name in gone {
            let claim = api.claims.remove(&name);
            let uid = claim
                .and_then(|claim| claim.metadata.uid)
                .unwrap_or_default();
            if let Some(disk) = self.disks.remove(&uid) {
                group.forget(disk.id);
            }
            api.dirty = true;
        }
    }

    /// The kubelets' probes: Ready means a voter within its lag bound.
    fn report(&mut self, api: &mut Api, group: &FakeGroup, now: i64) {
        for (name, pod) in &mut api.pods {
            let running = self
                .processes
                .get(name)
                .is_some_and(|process| process.running);
            let cut = self.faults.get(name);
            let cut = cut.is_some_and(|faults| faults.knows_it_is_isolated(now));
            let hears = running && !cut;
            let ready = hears && self.disk_of(name).is_some_and(|disk| is_ready(disk, group));
            let was = pod
                .status
                .as_ref()
                .and_then(|status| status.phase.as_deref());
            let broken = self.processes.get(name);
            let broken = broken.is_some_and(|p| p.version == BROKEN && p.starts <= now);
            let same = quorate_model::is_ready(pod) == ready && is_waiting(pod) == broken;
            if was == Some("Failed") || (was.is_some() && same) {
                continue;
            }
            api.dirty = true;
            pod.status = Some(pod_status(pod, ready, broken, now));
        }
    }

    /// Partitions a pod from its peers. It keeps reporting its last view of the group.
    pub fn isolate(&mut self, pod: &str, group: &FakeGroup, now: i64, until: i64) {
        let heard = self.believed_alive(now);
        let running = self
            .disk_of(pod)
            .filter(|disk| disk.content == MemberState::Running);
        let view = running.and_then(|disk| group.status(disk.id, &heard));
        let faults = self.faults.entry(pod.to_owned()).or_default();
        if faults.isolated <= now {
            (faults.isolated_since, faults.frozen_view) = (now, view);
        }
        faults.isolated = until;
    }

    /// The member's status, or the error of the request.
    pub fn status(
        &mut self,
        pod: &str,
        group: &FakeGroup,
        now: i64,
    ) -> Result<MemberStatus, String> {
        let heard = self.believed_alive(now);
        let process = self
            .processes
            .get(pod)
            .filter(|process| process.running)
            .ok_or("connection refused")?;
        let disk = self
            .disks
            .get(&process.claim_uid)
            .ok_or("connection refused")?;
        let faults = self.faults.entry(pod.to_owned()).or_default();
        if faults.silent > now {
            return Err("timed out".into());
        }
        let alone = faults.knows_it_is_isolated(now);
        let mut groups = Vec::new();
        if disk.content == MemberState::Running {
            let view = group.status(disk.id, &heard);
            let frozen = faults.frozen_view.clone().filter(|_| faults.isolated > now);
            let view = frozen.or(view);
            groups.extend(view.map(|view| if alone { leaderless(view) } else { view }));
        }
        let damaged = disk.content == MemberState::Damaged;
        let is_quarantinable = damaged && disk.can_quarantine;
        let blocker = RestartBlocker {
            code: "SendingSnapshot".into(),
            message: "a snapshot is being sent".into(),
            is_needed: false,
        };
        Ok(MemberStatus {
            kind: super::KIND.names().kind.clone(),
            name: pod.to_owned(),
            version: process.version.clone(),
            cluster: disk.cluster.clone(),
            incarnation: format_id(if damaged && !is_quarantinable {
                0
            } else {
                disk.id
            }),
            state: disk.content,
            reason: damaged.then(|| "a checksum does not hold".into()),
            ready: !alone && is_ready(disk, group),
            can_quarantine: is_quarantinable,
            restart_blockers: Vec::from_iter((faults.busy > now).then_some(blocker)),
            groups,
            ..healthy_member()
        })
    }
}

fn is_ready(disk: &Disk, group: &FakeGroup) -> bool {
    let votes = group
        .configuration()
        .and_then(|configuration| configuration.member(disk.id))
        .is_some_and(|group_member| group_member.part != Suffrage::Learner);
    disk.content == MemberState::Running
        && votes
        && group.leader.is_some()
        && group.is_caught_up(disk.id)
}

pub(crate) fn pod_status(pod: &Pod, ready: bool, broken: bool, now: i64) -> PodStatus {
    PodStatus {
        container_statuses: broken.then(|| vec![crash_loop()]),
        ..quorate_forecast::pod_status(pod, ready, timestamp(now))
    }
}

fn crash_loop() -> ContainerStatus {
    let waiting = ContainerStateWaiting {
        reason: Some("CrashLoopBackOff".into()),
        message: None,
    };
    ContainerStatus {
        name: "member".into(),
        state: Some(ContainerState {
            waiting: Some(waiting),
            ..ContainerState::default()
        }),
        ..ContainerStatus::default()
    }
}

fn is_waiting(pod: &Pod) -> bool {
    let status = pod.status.as_ref();
    status.is_some_and(|status| status.container_statuses.is_some())
}

/// A member that has heard none of its peers for an election timeout: a leader steps down, a follower asks for votes.
fn leaderless(mut view: GroupStatus) -> GroupStatus {
    if view.role != Role::Learner {
        view.role = Role::PreCandidate;
    }
    view.leader = None;
    for member in &mut view.configuration.members {
        (member.match_index, member.caught_up) = (None, None);
    }
    view
}

/// Converts simulated milliseconds to a timestamp.
pub(crate) fn timestamp(now: i64) -> Timestamp {
    Timestamp::from_millisecond(now).unwrap_or(Timestamp::UNIX_EPOCH)
}

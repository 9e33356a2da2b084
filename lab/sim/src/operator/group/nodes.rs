//! The Raft members in the operator simulation: their disks, their connectivity, and the status that they report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use quorate_plan::testing::group::{FakeGroup, Id, format_id};
use quorate_plan::testing::healthy_member;
use quorate_plan::{AnyKind, Object, Voters, kinds};
use quorate_wire::{GroupStatus, MemberState, MemberStatus, RestartBlocker, Role, Suffrage};

use crate::operator::cluster::{Cluster, NAME};

/// The kind that is simulated: the first whose members all vote in one group.
pub(in crate::operator) static KIND: LazyLock<&'static dyn AnyKind> = LazyLock::new(|| {
    let is_group = |kind: &&&dyn AnyKind| kind.example().voters == Some(Voters::All);
    *kinds()
        .iter()
        .find(is_group)
        .expect("no built-in kind runs a Raft group")
});

/// Its StatefulSet's name.
pub(super) static SET: LazyLock<String> = LazyLock::new(|| KIND.set_names(NAME).swap_remove(0));

/// How long a network partition goes unnoticed, in milliseconds.
const ELECTION_TIMEOUT: i64 = 1000;

/// The contents of a volume.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    /// The cluster ID that it was first opened with; members with another do not start on it.
    pub cluster: String,
    pub id: Id,
    pub content: MemberState,
    /// Whether damaged data can be quarantined: its identity is readable, and the disk is still writable.
    pub can_quarantine: bool,
}

/// A network partition between a pod and its peers.
#[derive(Clone, Debug)]
struct Isolation {
    /// When the member notices it.
    noticed: i64,
    until: i64,
    /// The group status that the member keeps reporting.
    frozen_view: Option<GroupStatus>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Nodes {
    pub group: FakeGroup,
    /// By the claim's UID.
    pub disks: BTreeMap<String, Disk>,
    /// The current partitions, by the pod's name.
    isolated: BTreeMap<String, Isolation>,
    /// Until when a pod's disk or network is slow.
    pub slow: BTreeMap<String, i64>,
}

impl Nodes {
    pub fn disk_of(&self, cluster: &Cluster, pod: &str) -> Option<&Disk> {
        self.disks.get(&cluster.processes.get(pod)?.disk)
    }

    pub fn disk_mut(&mut self, cluster: &Cluster, pod: &str) -> Option<&mut Disk> {
        self.disks.get_mut(&cluster.processes.get(pod)?.disk)
    }

    /// The pods with a running process, and their disks.
    fn running<'c>(&self, cluster: &'c Cluster) -> impl Iterator<Item = (&'c str, &Disk)> {
        let running = cluster
            .processes
            .iter()
            .filter(|(_, process)| process.running);
        running.filter_map(|(pod, process)| Some((pod.as_str(), self.disks.get(&process.disk)?)))
    }

    /// The pod whose running process has this identity.
    pub fn pod_of<'c>(&self, cluster: &'c Cluster, id: Id) -> Option<&'c str> {
        let found = self.running(cluster).find(|(_, disk)| disk.id == id);
        found.map(|(pod, _)| pod)
    }

    pub fn is_isolated(&self, pod: &str) -> bool {
        self.isolated.contains_key(pod)
    }

    fn knows_it_is_isolated(&self, pod: &str, now: i64) -> bool {
        let isolation = self.isolated.get(pod);
        isolation.is_some_and(|isolation| isolation.noticed <= now)
    }

    /// The identities that run, are undamaged and reach their peers.
    pub fn alive(&self, cluster: &Cluster) -> BTreeSet<Id> {
        self.healthy(cluster, |pod| !self.is_isolated(pod))
    }

    /// Like `alive`, but includes members whose isolation is not noticed yet.
    pub fn believed_alive(&self, cluster: &Cluster) -> BTreeSet<Id> {
        self.healthy(cluster, |pod| !self.knows_it_is_isolated(pod, cluster.now))
    }

    fn healthy(&self, cluster: &Cluster, is_reached: impl Fn(&str) -> bool) -> BTreeSet<Id> {
        self.running(cluster)
            .filter(|(pod, disk)| is_reached(pod) && disk.content == MemberState::Running)
            .map(|(_, disk)| disk.id)
            .collect()
    }

    /// Opens a pod's disk. An empty or removed disk gets a new identity. Returns false for another cluster's disk.
    pub fn open(&mut self, cluster: &mut Cluster, pod: &str) -> bool {
        let Some(cluster_id) = setting(cluster, "cluster") else {
            return false;
        };
        let fresh = Disk {
            cluster: cluster_id,
            id: cluster.rng.u64(1..),
            content: MemberState::Empty,
            can_quarantine: false,
        };
        let disk = self.disks.entry(cluster.processes[pod].disk.clone());
        let disk = disk.or_insert_with(|| fresh.clone());
        let is_own = disk.cluster == fresh.cluster;
        if !is_own && setting(cluster, "rebuildFrom") == Some(format_id(disk.id)) {
            *disk = Disk {
                content: MemberState::Running,
                ..fresh
            };
            self.group = self.group.recreated();
            self.group.bootstrap(disk.id, pod);
            return true;
        }
        if is_own && disk.content == MemberState::Removed {
            *disk = fresh;
        }
        is_own
    }

    /// An isolated member restarts without a leader.
    pub fn stop(&mut self, pod: &str, now: i64) {
        if let Some(isolation) = self.isolated.get_mut(pod) {
            isolation.noticed = now;
        }
    }

    pub fn lose_disk(&mut self, claim: &str) {
        if let Some(disk) = self.disks.remove(claim) {
            self.group.forget(disk.id);
        }
    }

    /// Ends transient faults and advances the group. Losing committed entries is a violation.
    pub fn step(&mut self, cluster: &mut Cluster) {
        let lasts = |pod: &str, until| until > cluster.now && cluster.processes.contains_key(pod);
        self.isolated.retain(|pod, it| lasts(pod, it.until));
        self.slow.retain(|pod, until| lasts(pod, *until));
        let slow = self
            .slow
            .keys()
            .filter_map(|pod| self.disk_of(cluster, pod));
        let slow = slow.map(|disk| disk.id).collect();
        let alive = self.alive(cluster);
        if !cluster.delays_commit(&self.group, &alive) {
            let stepped = self.group.step(&alive, &slow, &mut cluster.rng);
            cluster.check(stepped);
        }
        self.apply_membership(cluster);
        for (what, count) in [
            ("election", &mut self.group.elections),
            ("joint configuration entered", &mut self.group.joint_entered),
            ("configuration rolled back", &mut self.group.rolled_back),
        ] {
            cluster.counters.add_many(what, std::mem::take(count));
        }
    }

    /// Lets running members learn from the leader that they were added or removed.
    fn apply_membership(&mut self, cluster: &mut Cluster) {
        let group = &mut self.group;
        let (Some(_), Some(current)) = (group.leader, group.configuration().cloned()) else {
            return;
        };
        for (pod, process) in &cluster.processes {
            let is_reached = process.running && !self.isolated.contains_key(pod);
            let disk = self.disks.get_mut(&process.disk);
            let Some(disk) = disk.filter(|_| is_reached && cluster.rng.u8(..) < 90) else {
                continue;
            };
            match disk.content {
                MemberState::Empty if current.member(disk.id).is_some() => {
                    disk.content = MemberState::Running;
                    group.held.insert(disk.id, 0);
                    cluster.counters.add("learner contacted");
                }
                MemberState::Running if group.removed.contains(&disk.id) => {
                    disk.content = MemberState::Removed;
                    group.forget(disk.id);
                }
                _ => {}
            }
        }
    }

    /// Partitions a pod from its peers. It keeps reporting its last view of the group.
    pub fn isolate(&mut self, cluster: &Cluster, pod: &str, until: i64) {
        let isolation = Isolation {
            noticed: cluster.now + ELECTION_TIMEOUT,
            until,
            frozen_view: self.view(cluster, pod),
        };
        self.isolated
            .entry(pod.to_owned())
            .or_insert(isolation)
            .until = until;
    }

    /// The group status of an undamaged member.
    fn view(&self, cluster: &Cluster, pod: &str) -> Option<GroupStatus> {
        let disk = self.disk_of(cluster, pod);
        let disk = disk.filter(|disk| disk.content == MemberState::Running)?;
        let frozen = self.isolated.get(pod).and_then(|it| it.frozen_view.clone());
        frozen.or_else(|| self.group.status(disk.id, &self.believed_alive(cluster)))
    }

    /// Ready means a voter that has a leader and is within its lag bound.
    pub fn is_ready(&self, cluster: &Cluster, pod: &str) -> bool {
        let Some(disk) = cluster.running(pod).and_then(|it| self.disks.get(&it.disk)) else {
            return false;
        };
        let member = self.group.configuration().and_then(|it| it.member(disk.id));
        disk.content == MemberState::Running
            && member.is_some_and(|member| member.part != Suffrage::Learner)
            && self.group.leader.is_some()
            && self.group.is_caught_up(disk.id)
            && !self.knows_it_is_isolated(pod, cluster.now)
    }

    pub fn status(&self, cluster: &Cluster, pod: &str) -> Option<MemberStatus> {
        let (process, disk) = (cluster.running(pod)?, self.disk_of(cluster, pod)?);
        let alone = self.knows_it_is_isolated(pod, cluster.now);
        let view = self.view(cluster, pod);
        let damaged = disk.content == MemberState::Damaged;
        let can_quarantine = damaged && disk.can_quarantine;
        let blocker = RestartBlocker {
            code: "SendingSnapshot".into(),
            message: "a snapshot is being sent".into(),
            blocks_rollback: false,
        };
        Some(MemberStatus {
            kind: KIND.names().kind.clone(),
            name: pod.to_owned(),
            version: process.version.clone(),
            cluster: disk.cluster.clone(),
            incarnation: format_id(if damaged && !can_quarantine {
                0
            } else {
                disk.id
            }),
            state: disk.content,
            reason: damaged.then(|| "checksum mismatch".into()),
            ready: self.is_ready(cluster, pod),
            can_quarantine,
            restart_blockers: Vec::from_iter((process.busy_until > cluster.now).then_some(blocker)),
            groups: Vec::from_iter(view.map(|view| if alone { leaderless(view) } else { view })),
            ..healthy_member()
        })
    }
}

/// A string in the members' configuration file.
fn setting(cluster: &Cluster, key: &str) -> Option<String> {
    let file = cluster
        .api
        .objects
        .values()
        .find_map(|object| match object {
            Object::ConfigMap(map) => map.data.as_ref()?.get("config.yaml"),
            _ => None,
        })?;
    let value = file
        .lines()
        .find_map(|line| line.strip_prefix(key)?.strip_prefix(": "))?;
    Some(value.trim_matches('"').to_owned())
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

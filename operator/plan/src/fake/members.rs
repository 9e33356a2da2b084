//! Fake cluster members for dry runs and tests of the operator: their processes, disks and reported status.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use quorate_wire::{
    ConfigurationStatus, ConfiguredMember, GroupRequest, GroupStatus, MemberState, MemberStatus,
    Role, STATUS_VERSION, Suffrage,
};

use serde_json::{Value, json};

use super::group::{FakeGroup, Id, RequestError, format_id, parse_id};
use super::kind_status;
use super::{ShardAssignment, shard_assignment};
use crate::{AnyKind, Object, Voters, component};

#[derive(Clone, Debug)]
struct Disk {
    id: Id,
    state: MemberState,
}

#[derive(Clone, Debug)]
struct Process {
    /// The fields of the real process's status that say whether a restart would lose keys.
    key_status: Vec<(String, Value)>,
    disk: String,
    version: String,
}

/// The members of one resource.
#[derive(Clone, Debug)]
pub struct FakeMembers {
    /// The fields common to all members' status.
    status_template: MemberStatus,
    kind: &'static dyn AnyKind,
    /// The StatefulSet whose members form a group, and its voters.
    grouped: Option<(String, Voters)>,
    pub group: FakeGroup,
    /// The running processes, by pod name.
    running: BTreeMap<String, Process>,
    /// The disks, by any unique key.
    disks: BTreeMap<String, Disk>,
    /// The shard that each observed pod of a Cache reported. The rest of `own` is the leader's for all members.
    assignments: BTreeMap<String, ShardAssignment>,
}

impl FakeMembers {
    /// Starts without members. `voters` selects those of the first pool that will form a group.
    #[must_use]
    pub fn new(
        kind: &'static dyn AnyKind,
        voters: Option<Voters>,
        namespace: &str,
        resource: &str,
        uid: &str,
    ) -> Self {
        let first = kind.set_names(resource).swap_remove(0);
        FakeMembers {
            status_template: MemberStatus {
                kind: kind.names().kind.clone(),
                cluster: uid.to_owned(),
                kind_status: kind.fake_kind_status(None),
                ..healthy_member()
            },
            kind,
            grouped: voters.map(|voters| (first, voters)),
            group: FakeGroup::in_namespace(namespace),
            running: BTreeMap::new(),
            disks: BTreeMap::new(),
            assignments: BTreeMap::new(),
        }
    }

    /// Names the StatefulSet of the first pool, for a resource whose objects are not named as a new one's.
    #[must_use]
    pub fn with_first_set(mut self, set: String) -> Self {
        self.grouped = self.grouped.map(|(_, voters)| (set, voters));
        self
    }

    /// Whether a pod is one of the pool whose members form a group.
    #[must_use]
    pub fn is_grouped(&self, pod: &str) -> bool {
        self.group_position(pod).is_some()
    }

    /// The pod's ordinal in the group's pool, and that pool's voters.
    fn group_position(&self, pod: &str) -> Option<(i32, Voters)> {
        let (set, voters) = self.grouped.as_ref()?;
        let ordinal = pod.strip_prefix(set.as_str())?.strip_prefix('-')?;
        Some((ordinal.parse().ok()?, *voters))
    }

    /// Whether this StatefulSet's members form the group.
    #[must_use]
    pub fn is_set_of_group(&self, set: &str) -> bool {
        self.grouped.as_ref().is_some_and(|(own, _)| own == set)
    }

    /// Whether any of its members form a group.
    #[must_use]
    pub fn has_group(&self) -> bool {
        self.grouped.is_some()
    }

    /// Whether a process of this pod runs.
    #[must_use]
    pub fn is_running(&self, pod: &str) -> bool {
        self.running.contains_key(pod)
    }

    /// The pods with a running process.
    pub fn running(&self) -> impl Iterator<Item = &String> {
        self.running.keys()
    }

    fn disk(&self, pod: &str) -> Option<&Disk> {
        self.disks.get(&self.running.get(pod)?.disk)
    }

    /// The identity of a member that runs.
    #[must_use]
    pub fn id_of(&self, pod: &str) -> Option<Id> {
        self.disk(pod).map(|disk| disk.id)
    }

    /// The members of the group that run.
    #[must_use]
    pub fn alive(&self) -> BTreeSet<Id> {
        let pods = self.running.keys().filter(|pod| self.is_grouped(pod));
        pods.filter_map(|pod| self.id_of(pod)).collect()
    }

    /// The feature level of a version, which rises with every release.
    fn feature_level_of(&self, version: &str) -> u32 {
        let release = version.rsplit('.').next().unwrap_or_default();
        let digits = release
            .split(|letter: char| !letter.is_ascii_digit())
            .next();
        let release = digits.and_then(|digits| digits.parse().ok());
        release.unwrap_or(1).max(self.status_template.feature_level)
    }

    /// Starts a process. An empty or removed disk gets the identity `fresh`. A version below the group's feature level exits.
    pub fn start(&mut self, pod: &str, disk: &str, version: &str, fresh: Id) {
        if self.is_grouped(pod) && self.feature_level_of(version) < self.group.level {
            return;
        }
        let state = match self.is_grouped(pod) {
            true => MemberState::Empty,
            false => MemberState::Running,
        };
        let fresh = Disk { id: fresh, state };
        let opened = self.disks.entry(disk.to_owned());
        let opened = opened.or_insert_with(|| fresh.clone());
        if opened.state == MemberState::Removed {
            *opened = fresh;
        }
        let process = Process {
            disk: disk.to_owned(),
            version: version.to_owned(),
            key_status: Vec::new(),
        };
        self.running.insert(pod.to_owned(), process);
    }

    /// Adds a running process from a real member's status.
    pub fn restore_from(&mut self, pod: &str, disk: &str, status: &MemberStatus) {
        let id = parse_id(&status.incarnation);
        let state = status.state;
        self.disks.insert(disk.to_owned(), Disk { id, state });
        let process = Process {
            disk: disk.to_owned(),
            version: status.version.clone(),
            key_status: ["keys", "staging"]
                .into_iter()
                .filter_map(|name| {
                    Some((
                        name.to_owned(),
                        status.kind_status.as_ref()?.get(name)?.clone(),
                    ))
                })
                .collect(),
        };
        self.running.insert(pod.to_owned(), process);
        if let Some(assignment) = shard_assignment(status) {
            self.assignments.insert(pod.to_owned(), assignment);
        }
        let known = &mut self.status_template.feature_level;
        *known = status.feature_level.max(*known);
        let mut led = status.groups.iter();
        let led = led.find(|group| group.role == Role::Leader && group.term > self.group.term);
        if let Some(led) = led.filter(|_| self.is_grouped(pod)) {
            self.group.restore_from(id, led);
            self.status_template
                .kind_status
                .clone_from(&status.kind_status);
        }
    }

    /// Stops a process and keeps its disk.
    pub fn stop(&mut self, pod: &str) {
        self.running.remove(pod);
    }

    /// Deletes a disk and its log.
    pub fn lose_disk(&mut self, disk: &str) {
        if let Some(lost) = self.disks.remove(disk) {
            self.group.forget(lost.id);
        }
    }

    /// Advances the group by one tick.
    ///
    /// # Errors
    /// If committed entries are lost.
    pub fn step(&mut self, rng: &mut Rng) -> Result<(), String> {
        let alive = self.alive();
        self.group.step(&alive, &BTreeSet::new(), rng)?;
        self.apply_membership();
        Ok(())
    }

    /// Lets running members learn from the leader that they were added or removed.
    fn apply_membership(&mut self) {
        let (Some(_), Some(current)) = (self.group.leader, self.group.configuration().cloned())
        else {
            return;
        };
        let grouped = self.running.keys().filter(|pod| self.is_grouped(pod));
        for pod in grouped.cloned().collect::<Vec<_>>() {
            let disk = self.running.get(&pod).map(|process| &process.disk);
            let Some(disk) = disk.and_then(|disk| self.disks.get_mut(disk)) else {
                continue;
            };
            match disk.state {
                MemberState::Empty if current.member(disk.id).is_some() => {
                    disk.state = MemberState::Running;
                    self.group.held.insert(disk.id, 0);
                }
                MemberState::Running if self.group.removed.contains(&disk.id) => {
                    disk.state = MemberState::Removed;
                    self.group.forget(disk.id);
                }
                _ => {}
            }
        }
    }

    /// Whether it is ready. In a group, that needs a leader and a caught-up voter or a designated non-voter.
    #[must_use]
    pub fn is_ready(&self, pod: &str) -> bool {
        let Some(disk) = self.disk(pod) else {
            return false;
        };
        let Some((ordinal, voters)) = self.group_position(pod) else {
            return true;
        };
        let is_spare = matches!(voters, Voters::First(voters) if ordinal >= voters);
        let configuration = self.group.configuration();
        let in_place = match configuration.and_then(|current| current.member(disk.id)) {
            Some(config_member) => {
                config_member.part != Suffrage::Learner && self.group.is_caught_up(disk.id)
            }
            None => is_spare && disk.state == MemberState::Empty,
        };
        self.group.leader.is_some() && in_place
    }

    /// The status of a running member.
    #[must_use]
    pub fn status(&self, pod: &str) -> Option<MemberStatus> {
        let (process, disk) = (self.running.get(pod)?, self.disk(pod)?);
        let runs = self.is_grouped(pod) && disk.state == MemberState::Running;
        let group = runs.then(|| self.group.status(disk.id, &self.alive()));
        let mut own = self.status_template.kind_status.clone();
        if let Some(Value::Object(own)) = &mut own {
            own.extend(process.key_status.clone());
            if !self.assignments.is_empty() {
                // A pod that was not observed is idle.
                let assignment = self.assignments.get(pod).copied().unwrap_or_default();
                own.insert("assignment".to_owned(), serde_json::json!(assignment));
                own.insert("role".to_owned(), assignment.to_string().into());
            }
        }
        Some(MemberStatus {
            kind_status: own,
            name: pod.to_owned(),
            version: process.version.clone(),
            feature_level: self.feature_level_of(&process.version),
            incarnation: format_id(disk.id),
            state: disk.state,
            ready: self.is_ready(pod),
            groups: group.flatten().into_iter().collect(),
            ..self.status_template.clone()
        })
    }

    /// The status of a running member that has loaded the files of its ConfigMap, which is among `objects`.
    #[must_use]
    pub fn status_with_files<'o>(
        &self,
        pod: &str,
        mut objects: impl Iterator<Item = &'o Object>,
    ) -> Option<MemberStatus> {
        let mut status = self.status(pod)?;
        let name = format!("{}-config", pod.rsplit_once('-')?.0);
        if let Some(Object::ConfigMap(config)) = objects.find(|object| object.name() == name) {
            let loaded = config.data.iter().flatten().find_map(|(file, content)| {
                let body = json!({ "pool": component(&config.metadata), "content": content });
                self.kind.fake_kind_status(Some((file, &body)))
            });
            kind_status::update(&mut status.kind_status, loaded);
        }
        Some(status)
    }

    /// Transfers leadership, as a leader does on SIGTERM.
    pub fn hand_over(&mut self, pod: &str) {
        if let Some(leader) = self.id_of(pod) {
            // Without a successor, an election follows the shutdown.
            let _ = self.transfer(leader, None);
        }
    }

    fn transfer(&mut self, receiver: Id, to: Option<Id>) -> Result<(), RequestError> {
        let alive = self.alive();
        let others = alive.iter().copied().filter(|id| *id != receiver);
        let candidates = to.map_or_else(|| others.collect(), |to| vec![to]);
        let mut refused = RequestError::NoSuchMember;
        for to in candidates {
            match self.group.transfer(receiver, to, &alive) {
                Ok(()) => return Ok(()),
                Err(why) => refused = why,
            }
        }
        Err(refused)
    }

    /// Handles a kind-specific request. Returns whether the kind knows it.
    pub fn handle_kind_request(&mut self, path: &str, body: &Value) -> bool {
        let shown = self.kind.fake_kind_status(Some((path, body)));
        let is_known = shown.is_some();
        kind_status::update(&mut self.status_template.kind_status, shown);
        is_known
    }

    /// Handles a group request at the member of a pod.
    ///
    /// # Errors
    /// If the member refuses it.
    pub fn handle_request(
        &mut self,
        pod: &str,
        request: &GroupRequest,
    ) -> Result<(), RequestError> {
        let process = self.running.get(pod).ok_or(RequestError::Gone)?;
        let disk = self
            .disks
            .get_mut(&process.disk)
            .ok_or(RequestError::Gone)?;
        let (own, group) = (disk.id, &mut self.group);
        match request {
            GroupRequest::Bootstrap(bootstrap) => {
                if parse_id(&bootstrap.incarnation) != own {
                    return Err(RequestError::Gone);
                }
                if disk.state == MemberState::Empty {
                    disk.state = MemberState::Running;
                    group.bootstrap(own, pod);
                }
                Ok(())
            }
            GroupRequest::AddLearner(add) => {
                group.add_learner(own, add.configuration_index, parse_id(&add.id), &add.name)
            }
            GroupRequest::Promote {
                id: learner,
                change,
            } => group.promote(own, change.configuration_index, parse_id(learner)),
            GroupRequest::Remove { id: member, change } => {
                group.remove(own, change.configuration_index, parse_id(member))
            }
            GroupRequest::TransferLeader(transfer) => {
                self.transfer(own, transfer.to.as_deref().map(parse_id))
            }
            GroupRequest::Quarantine(_) => Err(RequestError::NotDamaged),
            GroupRequest::RaiseLevel(raise) => group.raise_level(own, raise.level),
        }
    }
}

/// The status of a healthy standalone member. The caller fills in its identity.
#[must_use]
pub fn healthy_member() -> MemberStatus {
    MemberStatus {
        schema: STATUS_VERSION.into(),
        kind: String::new(),
        name: String::new(),
        version: String::new(),
        feature_level: 1,
        cluster: String::new(),
        incarnation: String::new(),
        state: MemberState::Running,
        reason: None,
        can_quarantine: false,
        is_log_damaged: None,
        ready: true,
        insecure: true,
        problems: Vec::new(),
        leadership_deficit: None,
        overlap_revision: None,
        failed_peers: Vec::new(),
        recovery: vec![],
        is_recovering: false,
        connection_errors: vec![],
        backup: None,
        restart_blockers: Vec::new(),
        summary: Vec::new(),
        groups: Vec::new(),
        kind_status: None,
    }
}

/// A caught-up voter, as its leader reports it.
#[must_use]
pub fn healthy_voter(id: &str, name: &str, address: &str) -> ConfiguredMember {
    ConfiguredMember {
        id: id.to_owned(),
        name: name.to_owned(),
        address: address.to_owned(),
        suffrage: Suffrage::Voter,
        match_index: Some(100),
        caught_up: Some(true),
    }
}

/// A follower's status in a group of these members, led by the first.
#[must_use]
pub fn healthy_group(members: Vec<ConfiguredMember>) -> GroupStatus {
    GroupStatus {
        group: 1,
        role: Role::Follower,
        term: 3,
        leader: members.first().map(|leader| leader.id.clone()),
        last: 100,
        commit: 100,
        applied: 100,
        caught_up: true,
        level: 1,
        configuration: ConfigurationStatus {
            index: 50,
            committed: true,
            joint: false,
            members,
        },
    }
}

#[cfg(test)]
mod tests {
    use quorate_wire::{AddLearner, Bootstrap, ChangeMember};

    use super::*;
    use crate::kinds;

    fn settle(members: &mut FakeMembers) {
        let mut rng = Rng::with_seed(1);
        (0..50).for_each(|_| members.step(&mut rng).unwrap());
    }

    fn index(members: &FakeMembers) -> u64 {
        members.group.configuration().unwrap().index
    }

    #[test]
    fn a_group_is_bootstrapped_grows_shrinks_and_survives_its_leader() {
        let kind = kinds()[0];
        let set = kind.set_names("a").swap_remove(0);
        let mut members = FakeMembers::new(kind, Some(Voters::All), "default", "a", "uid");
        members.group.is_idle = true;
        let pods: Vec<String> = (0..3).map(|ordinal| format!("{set}-{ordinal}")).collect();
        for (pod, id) in pods.iter().zip(1..) {
            members.start(pod, &format!("disk-{pod}"), "1", id);
            assert_eq!(members.status(pod).unwrap().state, MemberState::Empty);
        }
        let bootstrap = |id| {
            GroupRequest::Bootstrap(Bootstrap {
                group: 1,
                incarnation: format_id(id),
            })
        };
        assert_eq!(
            members.handle_request(&pods[0], &bootstrap(9)),
            Err(RequestError::Gone)
        );
        members.handle_request(&pods[0], &bootstrap(1)).unwrap();
        for (pod, id) in pods.iter().zip(1..).skip(1) {
            let add = AddLearner {
                configuration_index: index(&members),
                id: format_id(id),
                name: pod.clone(),
                address: String::new(),
            };
            let add = GroupRequest::AddLearner(add);
            assert_eq!(
                members.handle_request(pod, &add),
                Err(RequestError::NotLeader)
            );
            members.handle_request(&pods[0], &add).unwrap();
            assert!(
                members.handle_request(&pods[0], &add).is_err(),
                "the configuration index is stale"
            );
            settle(&mut members);
            assert!(!members.is_ready(pod), "a learner");
            let promote = GroupRequest::Promote {
                id: format_id(id),
                change: ChangeMember {
                    configuration_index: index(&members),
                },
            };
            members.handle_request(&pods[0], &promote).unwrap();
            settle(&mut members);
        }
        assert!(pods.iter().all(|pod| members.is_ready(pod)));

        members.stop(&pods[0]);
        settle(&mut members);
        let leader = members.group.leader.unwrap();
        assert_ne!(leader, 1);
        members.start(&pods[0], &format!("disk-{}", pods[0]), "2", 7);
        settle(&mut members);
        assert_eq!(members.id_of(&pods[0]), Some(1), "the disk stayed");
        let remove = GroupRequest::Remove {
            id: format_id(1),
            change: ChangeMember {
                configuration_index: index(&members),
            },
        };
        let leads = pods.iter().find(|pod| members.id_of(pod) == Some(leader));
        members.handle_request(leads.unwrap(), &remove).unwrap();
        settle(&mut members);
        let document = members.status(&pods[0]).unwrap();
        assert_eq!(document.state, MemberState::Removed);
        assert!(document.groups.is_empty() && !document.ready);
    }
}

//! A fake Raft group for dry runs and tests of the operator: one log, each member's match index, the leader and the
//! configurations. It accepts unsafe requests that a real leader would refuse, so that tests check the operator's own safety.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use quorate_wire::{ConfigurationStatus, ConfiguredMember, GroupStatus, Role, Suffrage};

/// A member's ID.
pub type Id = u64;

/// A voter that lags by more entries is not caught up.
pub const LAG_BOUND: u64 = 100;

/// A member of a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigMember {
    /// Its identity.
    pub id: Id,
    pub name: String,
    /// Its role in the configuration.
    pub part: Suffrage,
}

/// A Raft configuration entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configuration {
    /// Its log index.
    pub index: u64,
    /// Voters and learners.
    pub members: Vec<ConfigMember>,
}

impl Configuration {
    /// Whether two majorities must agree.
    pub fn is_joint(&self) -> bool {
        self.members.iter().any(|config_member| {
            matches!(config_member.part, Suffrage::Incoming | Suffrage::Outgoing)
        })
    }

    /// Those that count for the quorum.
    pub fn voters(&self) -> impl Iterator<Item = &ConfigMember> {
        self.members
            .iter()
            .filter(|config_member| config_member.part != Suffrage::Learner)
    }

    /// The member with this identity.
    pub fn member(&self, id: Id) -> Option<&ConfigMember> {
        self.members
            .iter()
            .find(|config_member| config_member.id == id)
    }

    /// Whether these are a quorum, of both halves where there are two.
    pub fn is_quorum(&self, counts: impl Fn(Id) -> bool) -> bool {
        [Suffrage::Outgoing, Suffrage::Incoming]
            .into_iter()
            .all(|half| {
                let voters: Vec<Id> = self
                    .members
                    .iter()
                    .filter(|config_member| {
                        config_member.part == Suffrage::Voter || config_member.part == half
                    })
                    .map(|config_member| config_member.id)
                    .collect();
                voters.iter().filter(|id| counts(**id)).count() * 2 > voters.len()
            })
    }

    /// The highest index that a quorum holds.
    fn commit(&self, held: &BTreeMap<Id, u64>) -> u64 {
        let candidates: BTreeSet<u64> = held.values().copied().collect();
        let is_held =
            |index: &u64| self.is_quorum(|id| held.get(&id).is_some_and(|held| held >= index));
        candidates.into_iter().rev().find(is_held).unwrap_or(0)
    }
}

/// Why a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The receiver is not the leader.
    NotLeader,
    /// The request names another configuration, or a change is in progress.
    OtherConfiguration,
    /// No eligible member has that identity.
    NoSuchMember,
    /// The process is gone, or its disk was replaced.
    Gone,
    /// Nothing is damaged.
    NotDamaged,
}

/// The state of the whole group.
#[derive(Clone, Debug, Default)]
pub struct FakeGroup {
    /// The namespace in the addresses of its members.
    namespace: String,
    /// No client writes, so only control entries are appended.
    pub is_idle: bool,
    /// The current term.
    pub term: u64,
    /// The current leader.
    pub leader: Option<Id>,
    /// The last index of the leader's log.
    pub last: u64,
    /// The commit index.
    pub commit: u64,
    /// The feature level that it was raised to; 0 if it never was.
    pub level: u32,
    /// Each disk's last log index.
    pub held: BTreeMap<Id, u64>,
    /// The configurations in the log, oldest first.
    configurations: Vec<Configuration>,
    /// Identities whose removal is committed.
    pub removed: BTreeSet<Id>,
    /// Every identity that was ever in a configuration.
    pub used: BTreeSet<Id>,
    /// The number of bootstraps.
    pub bootstraps: u32,
    /// The number of joint configurations.
    pub joint_entered: u32,
    /// The number of elections that truncated a configuration entry.
    pub rolled_back: u32,
    /// The number of elections won.
    pub elections: u32,
}

impl FakeGroup {
    /// A group that is not bootstrapped yet.
    #[must_use]
    pub fn in_namespace(namespace: &str) -> Self {
        FakeGroup {
            namespace: namespace.to_owned(),
            ..FakeGroup::default()
        }
    }

    /// A new group in the same namespace.
    #[must_use]
    pub fn recreated(&self) -> Self {
        Self::in_namespace(&self.namespace)
    }

    /// Initializes the group from a real leader's status.
    pub fn restore_from(&mut self, leader: Id, status: &GroupStatus) {
        let members = &status.configuration.members;
        let config_members = members.iter().map(|member| ConfigMember {
            id: parse_id(&member.id),
            name: member.name.clone(),
            part: member.suffrage,
        });
        let config_members: Vec<_> = config_members.collect();
        let held = members.iter();
        let held = held.filter_map(|member| Some((parse_id(&member.id), member.match_index?)));
        self.held = held.collect();
        self.held.insert(leader, status.last);
        self.used = config_members
            .iter()
            .map(|config_member| config_member.id)
            .collect();
        let index = status.configuration.index;
        self.configurations = vec![Configuration {
            index,
            members: config_members,
        }];
        (self.term, self.leader) = (status.term, Some(leader));
        (self.last, self.commit) = (status.last, status.commit);
        self.level = status.level;
    }

    /// Bootstraps a group of one.
    pub fn bootstrap(&mut self, id: Id, name: &str) {
        self.bootstraps += 1;
        let config_members = vec![ConfigMember {
            id,
            name: name.to_owned(),
            part: Suffrage::Voter,
        }];
        self.configurations = vec![Configuration {
            index: 1,
            members: config_members,
        }];
        (self.term, self.leader, self.last, self.commit) = (1, Some(id), 1, 1);
        self.level = 0;
        self.held.insert(id, 1);
        self.used.insert(id);
    }

    /// The latest configuration.
    pub fn configuration(&self) -> Option<&Configuration> {
        self.configurations.last()
    }

    /// The latest configuration in a log that ends at `held`.
    pub fn configuration_at(&self, held: u64) -> Option<&Configuration> {
        self.configurations
            .iter()
            .rev()
            .find(|configuration| configuration.index <= held)
    }

    /// Whether this member is within [`LAG_BOUND`] of the commit index.
    pub fn is_caught_up(&self, id: Id) -> bool {
        self.held
            .get(&id)
            .is_some_and(|held| held + LAG_BOUND >= self.commit)
    }

    /// Advances by one tick. The `alive` members reach each other, and the `slow` ones replicate little.
    ///
    /// # Errors
    /// When committed entries are lost.
    pub fn step(
        &mut self,
        alive: &BTreeSet<Id>,
        slow: &BTreeSet<Id>,
        rng: &mut Rng,
    ) -> Result<(), String> {
        let Some(current) = self.configuration() else {
            return Ok(());
        };
        let led = self.leader.is_some_and(|leader| alive.contains(&leader));
        if !led || !current.is_quorum(|id| alive.contains(&id)) {
            self.leader = None;
        }
        match self.leader {
            Some(leader) => self.replicate(leader, alive, slow, rng),
            None if rng.u8(..) < 120 => return self.elect(alive, rng),
            None => {}
        }
        Ok(())
    }

    /// The members that could win an election, with their last index. Each uses the configuration in its own log.
    pub fn electable(&self, alive: &BTreeSet<Id>) -> Vec<(Id, u64)> {
        let held = |id: Id| self.held.get(&id).copied();
        let mut electable = Vec::new();
        for (&id, &own) in self.held.iter().filter(|(id, _)| alive.contains(id)) {
            let Some(configuration) = self.configuration_at(own) else {
                continue;
            };
            let wins = configuration.is_quorum(|voter| {
                alive.contains(&voter) && held(voter).is_some_and(|held| held <= own)
            });
            if wins && self.may_campaign(id, own) {
                electable.push((id, own));
            }
        }
        electable
    }

    /// Whether a member votes in any configuration that may be the last committed one. A removed voter campaigns until its
    /// removal commits, because it may be the only one that can replicate it. Mirrors the rule in `workloads/common/raft`.
    fn may_campaign(&self, id: Id, held: u64) -> bool {
        let committed = self.configuration_at(held.min(self.commit));
        let oldest = committed.map_or(0, |configuration| configuration.index);
        let mut known = self.configurations.iter();
        known.any(|configuration| {
            (oldest..=held).contains(&configuration.index)
                && configuration.voters().any(|voter| voter.id == id)
        })
    }

    fn elect(&mut self, alive: &BTreeSet<Id>, rng: &mut Rng) -> Result<(), String> {
        let electable = self.electable(alive);
        let Some(&(leader, own)) = rng.choice(&electable) else {
            return Ok(());
        };
        if own < self.commit {
            return Err(format!(
                "{leader:016x} leads with {own} entries, though {} were committed",
                self.commit
            ));
        }
        self.elections += 1;
        self.term += 1;
        self.leader = Some(leader);
        for held in self.held.values_mut() {
            *held = (*held).min(own);
        }
        let before = self.configurations.len();
        self.configurations
            .retain(|configuration| configuration.index <= own);
        self.forget_unknown();
        self.rolled_back += u32::from(self.configurations.len() < before);
        self.last = own;
        self.append(leader, 1);
        Ok(())
    }

    /// An identity whose addition was rolled back before its disk was reached was never in the group.
    fn forget_unknown(&mut self) {
        let (held, removed) = (&self.held, &self.removed);
        let configurations = &self.configurations;
        self.used.retain(|id| {
            let configured = configurations.iter().any(|c| c.member(*id).is_some());
            configured || held.contains_key(id) || removed.contains(id)
        });
    }

    fn append(&mut self, leader: Id, entries: u64) {
        self.last += entries;
        self.held.insert(leader, self.last);
    }

    fn replicate(&mut self, leader: Id, alive: &BTreeSet<Id>, slow: &BTreeSet<Id>, rng: &mut Rng) {
        let written = rng.u64(0..40);
        self.append(leader, if self.is_idle { 0 } else { written });
        let Some(current) = self.configurations.last() else {
            return;
        };
        for config_member in current
            .members
            .iter()
            .filter(|config_member| alive.contains(&config_member.id))
        {
            let Some(held) = self.held.get_mut(&config_member.id) else {
                continue;
            };
            let missing = self.last - *held;
            let takes = match () {
                () if slow.contains(&config_member.id) => rng.u64(0..20),
                // A snapshot takes a while.
                () if missing > 1000 && rng.u8(..) > 60 => 0,
                () if rng.u8(..) < 200 => missing,
                () => missing / 2,
            };
            *held += takes.min(missing);
        }
        self.commit = self.commit.max(current.commit(&self.held));
        self.conclude_change(leader);
    }

    /// Leaves a joint configuration once it is committed; a leader that is not in the new one steps down.
    fn conclude_change(&mut self, leader: Id) {
        let Some(current) = self
            .configurations
            .last()
            .filter(|last| last.index <= self.commit)
        else {
            return;
        };
        if current.is_joint() {
            let left = current
                .members
                .iter()
                .filter(|config_member| config_member.part != Suffrage::Outgoing)
                .cloned();
            let config_members = left
                .map(|config_member| ConfigMember {
                    part: if config_member.part == Suffrage::Incoming {
                        Suffrage::Voter
                    } else {
                        config_member.part
                    },
                    ..config_member
                })
                .collect();
            self.change(leader, config_members);
            return;
        }
        let gone: Vec<Id> = self
            .used
            .iter()
            .copied()
            .filter(|id| current.member(*id).is_none())
            .collect();
        if !gone.is_empty() {
            self.removed.extend(gone);
        }
        if current.member(leader).is_none() {
            self.leader = None;
        }
    }

    fn change(&mut self, leader: Id, config_members: Vec<ConfigMember>) {
        self.append(leader, 1);
        let configuration = Configuration {
            index: self.last,
            members: config_members,
        };
        self.joint_entered += u32::from(configuration.is_joint());
        self.configurations.push(configuration);
    }

    /// Checks that the receiver leads, and that `index` is the latest configuration, committed and not joint.
    fn may_change(&self, receiver: Id, index: u64) -> Result<Vec<ConfigMember>, RequestError> {
        if self.leader != Some(receiver) {
            return Err(RequestError::NotLeader);
        }
        let current = self.configuration().ok_or(RequestError::NotLeader)?;
        if current.index != index || current.index > self.commit || current.is_joint() {
            return Err(RequestError::OtherConfiguration);
        }
        Ok(current.members.clone())
    }

    /// Adds a learner.
    ///
    /// # Errors
    /// If the change is refused.
    pub fn add_learner(
        &mut self,
        receiver: Id,
        index: u64,
        id: Id,
        name: &str,
    ) -> Result<(), RequestError> {
        let mut config_members = self.may_change(receiver, index)?;
        config_members.push(ConfigMember {
            id,
            name: name.to_owned(),
            part: Suffrage::Learner,
        });
        self.used.insert(id);
        self.change(receiver, config_members);
        Ok(())
    }

    /// Promotes a learner through a joint configuration.
    ///
    /// # Errors
    /// If the change is refused.
    pub fn promote(&mut self, receiver: Id, index: u64, id: Id) -> Result<(), RequestError> {
        let mut config_members = self.may_change(receiver, index)?;
        let config_member = config_members
            .iter_mut()
            .find(|config_member| config_member.id == id && config_member.part == Suffrage::Learner)
            .ok_or(RequestError::NoSuchMember)?;
        config_member.part = Suffrage::Incoming;
        self.change(receiver, config_members);
        Ok(())
    }

    /// Removes a member. A voter leaves through a joint configuration.
    ///
    /// # Errors
    /// If the change is refused.
    pub fn remove(&mut self, receiver: Id, index: u64, id: Id) -> Result<(), RequestError> {
        let mut config_members = self.may_change(receiver, index)?;
        let position = config_members
            .iter()
            .position(|config_member| config_member.id == id)
            .ok_or(RequestError::NoSuchMember)?;
        if config_members[position].part == Suffrage::Learner {
            config_members.remove(position);
        } else {
            config_members[position].part = Suffrage::Outgoing;
        }
        self.change(receiver, config_members);
        Ok(())
    }

    /// Makes these members the only ones, and lets the one with the longest log lead.
    #[cfg(feature = "testing")]
    pub fn force_quorum(&mut self, survivors: &BTreeSet<Id>) {
        let logs = self.held.iter().filter(|(id, _)| survivors.contains(id));
        let Some((&leader, &own)) = logs.max_by_key(|(_, held)| **held) else {
            return;
        };
        self.configurations.retain(|it| it.index <= own);
        let old = self.configurations.last().into_iter();
        let old = old.flat_map(|it| &it.members);
        let voters = old.filter(|it| survivors.contains(&it.id)).cloned();
        let voters = voters.collect();
        self.term += 1;
        self.leader = Some(leader);
        self.last = own;
        self.commit = self.commit.min(own);
        self.change(leader, voters);
    }

    /// Raises the feature level.
    ///
    /// # Errors
    /// If the receiver is not the leader.
    pub fn raise_level(&mut self, receiver: Id, level: u32) -> Result<(), RequestError> {
        if self.leader != Some(receiver) {
            return Err(RequestError::NotLeader);
        }
        self.level = self.level.max(level);
        self.append(receiver, 1);
        Ok(())
    }

    /// Transfers leadership to a running, caught-up voter.
    ///
    /// # Errors
    /// If the receiver is not the leader, or the target is not eligible.
    pub fn transfer(
        &mut self,
        receiver: Id,
        to: Id,
        alive: &BTreeSet<Id>,
    ) -> Result<(), RequestError> {
        let current = self.configuration().ok_or(RequestError::NotLeader)?;
        if self.leader != Some(receiver) {
            return Err(RequestError::NotLeader);
        }
        let votes = current
            .member(to)
            .is_some_and(|config_member| config_member.part != Suffrage::Learner);
        if !votes || !alive.contains(&to) || !self.is_caught_up(to) {
            return Err(RequestError::NoSuchMember);
        }
        self.term += 1;
        self.leader = Some(to);
        self.append(to, 1);
        Ok(())
    }

    /// A member's view of the group. The leader's includes replication progress. `reachable` are the members believed to be
    /// connected.
    pub fn status(&self, id: Id, reachable: &BTreeSet<Id>) -> Option<GroupStatus> {
        let held = *self.held.get(&id)?;
        let leads = self.leader == Some(id);
        let empty = Configuration {
            index: 0,
            members: Vec::new(),
        };
        let known = self.configuration_at(held).unwrap_or(&empty);
        let part = known.member(id).map(|config_member| config_member.part);
        let role = match part {
            _ if leads => Role::Leader,
            Some(Suffrage::Learner) | None => Role::Learner,
            _ if self.leader.is_none() => Role::Candidate,
            _ => Role::Follower,
        };
        let members = known.members.iter().map(|config_member| ConfiguredMember {
            id: format_id(config_member.id),
            name: config_member.name.clone(),
            address: self.address(&config_member.name),
            suffrage: config_member.part,
            match_index: self.held.get(&config_member.id).copied().filter(|_| leads),
            caught_up: leads.then(|| {
                reachable.contains(&config_member.id) && self.is_caught_up(config_member.id)
            }),
        });
        Some(GroupStatus {
            group: 1,
            role,
            term: self.term,
            leader: self.leader.map(format_id),
            last: held,
            commit: self.commit.min(held),
            applied: self.commit.min(held),
            caught_up: self.is_caught_up(id),
            level: self.level.max(1),
            configuration: ConfigurationStatus {
                index: known.index,
                committed: known.index <= self.commit,
                joint: known.is_joint(),
                members: members.collect(),
            },
        })
    }

    /// A pod's peer address.
    fn address(&self, pod: &str) -> String {
        let set = pod.rsplit_once('-').map_or(pod, |(set, _)| set);
        format!(
            "{pod}.{set}-peers.{}.svc.cluster.local:7071",
            self.namespace
        )
    }

    /// Drops the log of a lost disk.
    pub fn forget(&mut self, id: Id) {
        self.held.remove(&id);
    }
}

/// Formats an identity as in a member's status.
#[must_use]
pub fn format_id(id: Id) -> String {
    format!("{id:016x}")
}

/// The inverse of [`format_id`].
#[must_use]
pub fn parse_id(text: &str) -> Id {
    Id::from_str_radix(text, 16).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(index: u64, config_members: &[(Id, Suffrage)]) -> Configuration {
        let config_members = config_members.iter().map(|&(id, part)| ConfigMember {
            id,
            name: format!("member-{id}"),
            part,
        });
        Configuration {
            index,
            members: config_members.collect(),
        }
    }

    /// Only the first member has the entry that removes it. The second needs its vote, and cannot get it with a shorter log.
    #[test]
    fn a_leaving_voter_campaigns_until_its_removal_commits() {
        let joint = configuration(5, &[(1, Suffrage::Outgoing), (2, Suffrage::Voter)]);
        let left = configuration(6, &[(2, Suffrage::Voter)]);
        let mut group = FakeGroup {
            last: 6,
            commit: 5,
            held: [(1, 6), (2, 5)].into(),
            configurations: vec![joint, left],
            used: [1, 2].into(),
            is_idle: true,
            ..FakeGroup::default()
        };
        let alive = [1, 2].into();
        assert_eq!(group.electable(&alive), [(1, 6)]);
        assert_eq!(
            group.electable(&[1].into()),
            [],
            "its own vote counts for nothing"
        );
        let mut rng = Rng::with_seed(1);
        for _ in 0..100 {
            group.step(&alive, &BTreeSet::new(), &mut rng).unwrap();
        }
        assert_eq!(group.leader, Some(2));
        assert_eq!(group.removed, [1].into());
        assert_eq!(
            group.electable(&alive),
            [(2, group.last)],
            "it is committed"
        );
    }
}

//! Assigns key groups and standby copies to members.

use std::time::Duration;

use quorate_wire::stream_processor::MAX_MEMBERS;

use super::Coordinator;
use crate::group_set::{GroupSet, KEY_GROUPS};
use crate::message::Report;
use crate::metadata::{Assignment, Owner, ordinal};

/// Gives each member one key group out of every `members.len()` consecutive ones, and keeps the
/// current owners where that allows. A topic's partitions are in consecutive key groups, so they are
/// spread evenly too. Returns the owner of each key group.
fn balance<'a>(current: &Assignment, members: &[&'a Report]) -> Vec<&'a Report> {
    let mut owners = Vec::with_capacity(KEY_GROUPS);
    for start in (0..KEY_GROUPS).step_by(members.len()) {
        let mut free = members.to_vec();
        let keep = |group| {
            let owner = current.owner_of(group)?;
            let index = free.iter().position(|member| member.name == owner.name)?;
            Some(free.remove(index))
        };
        let kept: Vec<_> = (start..KEY_GROUPS.min(start + members.len()))
            .map(keep)
            .collect();
        owners.extend(
            kept.into_iter()
                .map(|kept| kept.unwrap_or_else(|| free.remove(0))),
        );
    }
    owners
}

/// Rotates `members`, which are sorted by ordinal, so that they start at or after `name`.
pub(super) fn rotate_to(members: &mut [&Report], name: &str) {
    let start = members.partition_point(|member| ordinal(&member.name) < ordinal(name));
    members.rotate_left(start);
}

impl Coordinator {
    /// Whether a member remains after scaling.
    pub(super) fn stays(&self, name: &str) -> bool {
        ordinal(name).is_some_and(|ordinal| ordinal < self.job.replicas)
    }

    pub(super) fn is_eligible(&self, report: &Report) -> bool {
        self.stays(&report.name) && !report.progress.is_draining
    }

    /// The members that should run key groups.
    pub(super) fn eligible(&self) -> Vec<&Report> {
        self.members
            .live()
            .filter(|report| self.is_eligible(report))
            .collect()
    }

    /// The key groups that a member has at the last checkpoint.
    pub(super) fn current(&self, report: &Report) -> GroupSet {
        if (report.cluster_id, report.progress.epoch)
            == (self.metadata.cluster_id, self.metadata.checkpoint.epoch)
        {
            report.progress.current
        } else {
            GroupSet::EMPTY
        }
    }

    /// Builds an assignment from the owner of each key group. The workers in `running` keep their IDs.
    fn assign(&self, members: Vec<&Report>, running: &[Owner]) -> Assignment {
        let mut owners: Vec<Owner> = Vec::new();
        for (group, member) in members.into_iter().enumerate() {
            let is_member = |owner: &Owner| owner.name == member.name;
            if let Some(owner) = owners.iter_mut().find(|owner| is_member(owner)) {
                owner.groups |= GroupSet::of(group);
                continue;
            }
            let ordinal = ordinal(&member.name).expect("reports without an ordinal are ignored");
            // Only one command takes effect at each version, so this ID is new.
            let new_id = self.metadata.version * MAX_MEMBERS as u64 + u64::from(ordinal);
            owners.push(Owner {
                id: running
                    .iter()
                    .find(|owner| is_member(owner))
                    .map_or(new_id, |owner| owner.id),
                name: member.name.clone(),
                incarnation: member.incarnation,
                groups: GroupSet::of(group),
            });
        }
        Assignment {
            owners,
            level: self.job_level(),
        }
    }

    /// The feature level of the next assignment.
    fn job_level(&self) -> u32 {
        let mut level = self.group_level.max(self.metadata.assignment.level);
        if self.metadata.attempt == 0 {
            // The operator raises the group's level only once the job runs, which is too late for
            // its first rows. A job that has never run has no version to return to.
            let known = self.members.live().map(|report| report.level).min();
            level = level.max(known.unwrap_or(0).min(self.config.initial_level));
        }
        level
    }

    /// The balanced assignment over `members`, or the current one if that cannot be known.
    pub(super) fn balanced(&self, members: &[&Report]) -> Assignment {
        let current = &self.metadata.assignment;
        let is_known = current
            .owners
            .iter()
            .all(|owner| self.members.get(&owner.name).is_some());
        if members.is_empty() || current.owners.is_empty() || !is_known {
            return current.clone();
        }
        self.assign(balance(current, members), &current.owners)
    }

    /// The assignment that moves lead to. It leaves out idle members that failed recently.
    pub(super) fn target(&self, now: Duration) -> Assignment {
        let mut stable = self.eligible();
        stable.retain(|Report { name, .. }| {
            !self.members.is_on_probation(name, now)
                || !self.metadata.assignment.groups_of(name).is_empty()
        });
        self.balanced(&if stable.is_empty() {
            self.eligible()
        } else {
            stable
        })
    }

    /// The current assignment, with the moves whose new owner has the last checkpoint.
    pub(super) fn ready_moves(&self, target: &Assignment) -> Assignment {
        let current = &self.metadata.assignment;
        if current == target {
            return target.clone();
        }
        let owner =
            |assignment: &Assignment, group| self.members.get(&assignment.owner_of(group)?.name);
        let next = |group| {
            let ready = owner(target, group).filter(|new| self.current(new).contains(group));
            ready
                .or_else(|| owner(current, group))
                .expect("all owners have reported")
        };
        self.assign((0..KEY_GROUPS).map(next).collect(), &current.owners)
    }

    /// The assignment that restores fastest. Moves balance it afterwards.
    pub(super) fn recovery_assignment(&self) -> Option<Assignment> {
        let (previous, eligible) = (&self.metadata.assignment, self.eligible());
        if eligible.is_empty() {
            return None;
        }
        let candidates: Vec<_> = self
            .members
            .live()
            .filter(|it| self.can_recover(it))
            .collect();
        let mut owners = balance(previous, &eligible);
        for (group, owner) in owners.iter_mut().enumerate() {
            let previous = previous.owner_of(group).map(|it| &it.name);
            let best = candidates.iter().max_by_key(|member| {
                let is_previous = previous == Some(&member.name);
                // A restarted owner has most of its state on disk.
                let has_state = is_previous && !member.unreadable.contains(group)
                    || self.current(member).contains(group);
                (has_state, is_previous, member.name == owner.name)
            });
            *owner = best?;
        }
        Some(self.assign(owners, &[]))
    }

    /// The key groups of which a member keeps standby copies. An owner's standbys are the next
    /// members by ordinal, which also store its files.
    pub(super) fn standby_groups(&self, name: &str) -> GroupSet {
        if self.job.standby_copies == 0 {
            return GroupSet::EMPTY;
        }
        let mut members = self.eligible();
        if !members.iter().any(|member| member.name == name) {
            return GroupSet::EMPTY;
        }
        rotate_to(&mut members, name);
        let owners = members[1..]
            .iter()
            .rev()
            .take(self.job.standby_copies as usize);
        owners
            .map(|owner| self.metadata.assignment.groups_of(&owner.name))
            .collect()
    }
}

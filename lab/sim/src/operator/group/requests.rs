//! How the Raft members in the operator simulation handle the operator's admin requests, such as bootstrap and membership
//! changes. Each request is checked for safety.

use quorate_plan::testing::group::{Id, parse_id};
use quorate_wire::{GroupRequest, MemberRequest, MemberState};

use super::checker::evidence_of_group;
use super::faults::{isolate_learner, weaken};
use super::state::Group;
use crate::operator::cluster::Cluster;

impl Group {
    pub(super) fn handle_request(
        &mut self,
        cluster: &mut Cluster,
        pod: &str,
        request: &MemberRequest,
    ) -> Result<(), String> {
        let own = self
            .nodes
            .disk_of(cluster, pod)
            .ok_or("connection refused")?
            .id;
        let check_incarnation = |incarnation: &str| match parse_id(incarnation) == own {
            true => Ok(()),
            false => Err("the disk was replaced"),
        };
        let request = GroupRequest::parse(&request.path, &request.body);
        let done = match request.ok_or("there is no such request")? {
            GroupRequest::Bootstrap(bootstrap) => {
                check_incarnation(&bootstrap.incarnation)?;
                self.bootstrap(cluster, pod, own);
                Ok(())
            }
            GroupRequest::Quarantine(target) => {
                check_incarnation(&target.incarnation)?;
                return self.quarantine(cluster, pod);
            }
            GroupRequest::AddLearner(add) => {
                let (index, id) = (add.configuration_index, parse_id(&add.id));
                if self.accepts_change(own, index) {
                    self.check(cluster, |checker, state| checker.check_add(state, id));
                }
                let added = self.nodes.group.add_learner(own, index, id, &add.name);
                added.map(|()| isolate_learner(self, cluster, &add.name))
            }
            GroupRequest::Promote { id, change } => {
                let (index, id) = (change.configuration_index, parse_id(&id));
                if self.accepts_change(own, index) {
                    self.check(cluster, |checker, state| checker.check_promote(state, id));
                }
                self.nodes.group.promote(own, index, id)
            }
            GroupRequest::Remove { id, change } => {
                let (index, id) = (change.configuration_index, parse_id(&id));
                if self.accepts_change(own, index) {
                    self.check(cluster, |checker, state| checker.check_remove(state, id));
                }
                let removed = self.nodes.group.remove(own, index, id);
                removed.map(|()| weaken(self, cluster))
            }
            GroupRequest::RaiseLevel(raise) => self.nodes.group.raise_level(own, raise.level),
            GroupRequest::TransferLeader(transfer) => {
                let (to, alive) = (transfer.to.as_deref(), self.nodes.alive(cluster));
                self.nodes
                    .group
                    .transfer(own, to.map_or(0, parse_id), &alive)
            }
        };
        done.map_err(|refused| format!("{refused:?}"))
    }

    /// Whether the group will accept a membership change. Only then is the change checked.
    fn accepts_change(&self, receiver: Id, index: u64) -> bool {
        let group = &self.nodes.group;
        let current = group.configuration();
        group.leader == Some(receiver)
            && current.is_some_and(|c| c.index == index && c.index <= group.commit && !c.is_joint())
    }

    fn bootstrap(&mut self, cluster: &mut Cluster, pod: &str, id: Id) {
        // Unless it was lost, status records the earlier bootstrap.
        let status = (!self.status_lost).then(|| "the status".to_owned());
        let known = evidence_of_group(&cluster.api, &self.nodes, id).or(status);
        let disk = self.nodes.disk_mut(cluster, pod);
        let Some(disk) = disk.filter(|disk| disk.content == MemberState::Empty) else {
            return;
        };
        disk.content = MemberState::Running;
        self.nodes.group.bootstrap(id, pod);
        if let Some(who) = known.filter(|_| self.nodes.group.bootstraps > 1) {
            cluster.check(Err(format!(
                "{pod} forms a second group, and {who} knows the first"
            )));
        }
    }

    fn quarantine(&mut self, cluster: &mut Cluster, pod: &str) -> Result<(), String> {
        let disk = self
            .nodes
            .disk_mut(cluster, pod)
            .ok_or("connection refused")?;
        match disk.content {
            MemberState::Removed => return Ok(()),
            MemberState::Damaged if disk.can_quarantine => {}
            _ => return Err("there is nothing damaged to quarantine".into()),
        }
        let (before, has_room) = (disk.clone(), cluster.rng.u8(..8) != 0);
        disk.can_quarantine = false;
        if has_room {
            disk.content = MemberState::Removed;
        }
        self.check(cluster, |checker, state| {
            checker.check_quarantine(state, pod, &before)
        });
        has_room
            .then_some(())
            .ok_or("there is no room for another".into())
    }
}

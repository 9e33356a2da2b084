//! Checks messages and proposals when they are sent, so that a wrong one fails the seed even if it
//! is lost or overtaken. Outdated commands are tried on a copy of the map, which must reject them.

use bytes::Bytes;
use quorate_cache_core::cluster::{
    ClusterMap, Command, ControllerRequest, ControllerResponse, MapStateMachine, Message,
    ProcessId, Shard,
};

use super::state::World;
use super::store::keys_in;

/// Whether the map is still in the state on which a node based its request.
fn is_current(map: &ClusterMap, command: &Command) -> bool {
    let at_epoch = |shard: u32, epoch: u64| map.shard(shard).filter(|it| it.epoch == epoch);
    match command {
        Command::Register { id, replaces, .. } => {
            map.nodes.get(&id.name).map(|it| it.incarnation) == *replaces
        }
        Command::UpdateInSync {
            shard,
            epoch,
            revision,
            ..
        } => at_epoch(*shard, *epoch).is_some_and(|it| it.revision == *revision),
        Command::FinishMigration {
            shard,
            epoch,
            migration,
            to_epoch,
        } => at_epoch(*shard, *epoch)
            .and_then(|it| it.migration.as_ref())
            .is_some_and(|it| it.id == *migration && at_epoch(it.to, *to_epoch).is_some()),
        _ => unreachable!("only a controller proposes {command:?}"),
    }
}

fn applied(mut map: ClusterMap, batch: &Bytes) -> ClusterMap {
    MapStateMachine::run(&mut map, batch.clone()).expect("a proposed command decodes");
    map
}

impl World {
    pub(super) fn check_message(
        &mut self,
        from: &ProcessId,
        [at, target]: [usize; 2],
        message: &Message,
    ) {
        let process = self.nodes[at].process.as_mut().expect("the sender runs");
        match *message {
            Message::Request(ref request) => self.check_request(from, at, request.clone()),
            Message::Response(ControllerResponse::ReportPosition) => {
                process.polled.insert(target, None);
            }
            Message::Response(ControllerResponse::Lease {
                to,
                sent,
                shard,
                epoch,
            }) => {
                let is_running = self.id(target).is_some_and(|id| id.incarnation == to);
                if is_running {
                    self.on_grant(from, target, sent, shard, epoch);
                }
            }
            Message::ReadIndex(_) => {
                let committed = process.node.role().shard(&self.kind.map);
                assert!(
                    process
                        .node
                        .shard()
                        .zip(committed)
                        .is_none_or(|(own, it)| own.slots.intersection(&it.slots) == own.slots),
                    "staleness: {from} sends a read index for slots that have moved"
                );
                self.check_has_lease(at);
            }
            _ => {}
        }
    }

    fn check_request(&mut self, from: &ProcessId, at: usize, request: ControllerRequest) {
        let command = match request {
            ControllerRequest::Renew { .. } => return,
            ControllerRequest::Resign { shard, epoch } => {
                self.kind.oracle.epoch(shard, epoch).has_resigned = true;
                return self.check_lease_end(at);
            }
            ControllerRequest::Register { replaces, endpoint } => Command::Register {
                id: from.clone(),
                replaces,
                endpoint,
            },
            ControllerRequest::UpdateInSync {
                shard,
                epoch,
                revision,
                in_sync,
            } => Command::UpdateInSync {
                shard,
                epoch,
                revision,
                in_sync,
            },
            ControllerRequest::FinishMigration {
                shard,
                epoch,
                migration,
                to_epoch,
            } => Command::FinishMigration {
                shard,
                epoch,
                migration,
                to_epoch,
            },
        };
        let map = self.kind.map.clone();
        if !self.kind.oracle.requested.contains(&command) {
            self.kind.oracle.requested.push(command.clone());
        }
        match command {
            _ if !is_current(&map, &command) => self.check_outdated_requests(),
            Command::UpdateInSync { shard, .. } => {
                self.check_candidates(shard, keys_in(&map.shards[shard as usize].slots))
            }
            Command::FinishMigration { shard, .. } => {
                self.check_served_slots(at);
                self.check_imported(at, shard);
            }
            _ => {}
        }
    }

    /// Checks that the map would reject the requests that it has moved past, and forgets them.
    pub(super) fn check_outdated_requests(&mut self) {
        let map = &self.kind.map;
        for command in self
            .kind
            .oracle
            .requested
            .extract_if(.., |it| !is_current(map, it))
        {
            assert!(
                !ClusterMap::clone(map).apply(command.clone()),
                "fencing: the map would accept the outdated {command:?}"
            );
        }
    }

    /// Checks a controller's batch. Returns whether it would replace a primary.
    pub(super) fn check_proposal(&self, at: usize, batch: &Bytes) -> bool {
        let map = ClusterMap::clone(&self.kind.map);
        let decisions = |map: &ClusterMap| {
            (
                map.layout,
                Vec::from_iter(map.shards.iter().map(|it| (it.epoch, it.members.clone()))),
            )
        };
        let later = ClusterMap {
            controller_epoch: map.controller_epoch + 1,
            ..map.clone()
        };
        assert!(
            decisions(&applied(later, batch)) == decisions(&map),
            "fencing: the map would accept a deposed controller's decision"
        );
        let next = applied(map, batch);
        let mut replaces_primary = false;
        for (number, (old, new)) in (0..).zip(self.kind.map.shards.iter().zip(&next.shards)) {
            if old.primary.is_some() && old.epoch != new.epoch {
                replaces_primary = true;
                self.check_lease_ended(number, old.epoch);
                self.check_best_candidate(at, old, new);
                assert!(
                    applied(next.clone(), batch)
                        .shard(number)
                        .is_none_or(|it| it.epoch == new.epoch),
                    "fencing: the map would accept a promotion twice"
                );
            }
        }
        replaces_primary
    }

    /// Checks that no candidate has answered the poll with more data than the promoted one.
    fn check_best_candidate(&self, at: usize, old: &Shard, new: &Shard) {
        let polled = &self.nodes[at]
            .process
            .as_ref()
            .expect("the controller runs")
            .polled;
        let reports = polled
            .values()
            .flatten()
            .filter(|(id, _)| old.has_in_sync(id) && old.primary.as_ref() != Some(id));
        if let Some((id, chosen)) = reports
            .clone()
            .find(|(id, _)| new.primary.as_ref() == Some(id))
        {
            let best = reports.filter_map(|(_, position)| *position).max();
            assert!(
                chosen.is_some() && *chosen == best,
                "failover: {id} is promoted at {chosen:?}, and the best position is {best:?}"
            );
        }
    }
}

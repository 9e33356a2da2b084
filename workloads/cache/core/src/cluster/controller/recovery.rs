//! Chooses the primary of a persistent shard that is new, or whose in-sync processes have all
//! restarted. The last in-sync set then names the disks that have the acknowledged writes, like
//! Kafka's eligible leader replicas.

use std::cmp::Reverse;
use std::time::Duration;

use super::Controller;
use crate::cluster::bus::Position;
use crate::cluster::map::{Name, ProcessId, Shard};
use crate::planted::planted;

impl Controller {
    /// The node with the most data. It waits for every node that could have more, without a
    /// timeout: the others discard their keys to follow the chosen one.
    pub(super) fn recovery_candidate(&self, state: &Shard, since: Duration) -> Option<ProcessId> {
        let mut reports = self.positions(state.in_sync.keys(), since)?;
        if reports.iter().all(|(position, _)| position.is_none()) {
            reports = self.positions(state.members.iter(), since)?;
        }
        if planted!(RecoversFromAnyDisk) {
            return reports.pop().map(|(_, id)| id);
        }
        let best = reports
            .into_iter()
            .min_by_key(|(position, _)| Reverse(*position));
        best.map(|(_, id)| id)
    }

    /// The positions of these nodes, once all have reported them.
    fn positions<'a>(
        &self,
        names: impl Iterator<Item = &'a Name>,
        since: Duration,
    ) -> Option<Vec<(Option<Position>, ProcessId)>> {
        names
            .filter_map(|name| self.map.nodes.get_key_value(name))
            .map(|(name, member)| {
                let id = ProcessId::of((name, &member.incarnation));
                let heartbeat = self.heartbeat_since(&id, since)?;
                // With an older map it may still be loading, or have the keys of another shard.
                (heartbeat.map_version == self.map.version).then_some((heartbeat.position, id))
            })
            .collect()
    }
}

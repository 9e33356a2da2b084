//! Checks that replies to clients and reports to the controller stay true. It runs after every event,
//! for the nodes that the event has changed, and compares offsets. `replication` checks that an
//! offset stands for the right keys.

use quorate_cache_core::cluster::{Acknowledge, ControllerRequest};

use super::process::{Process, ReportedPosition};
use super::state::World;

fn is_recovering(process: &Process) -> bool {
    let node = &process.node;
    node.shard().is_some_and(|it| node.map().needs_recovery(it))
}

impl World {
    pub(super) fn record_heartbeat(&mut self, at: usize, request: &ControllerRequest) {
        let process = self.nodes[at].process.as_mut().expect("the sender runs");
        // A loading node reports version 0, and a blocked one repeats an earlier heartbeat.
        if let ControllerRequest::Renew {
            version: 1..,
            position: Some(position),
            ..
        } = *request
            && process.stalled.is_none()
            && process.node.shard().is_some()
        {
            process.reported = Some(ReportedPosition {
                position,
                is_for_recovery: is_recovering(process),
            });
        }
    }

    pub(super) fn check_promises_of(&mut self, at: usize) {
        if self.nodes[at].process.is_some() {
            self.check_map(at);
            self.check_reported_position(at);
            self.check_acknowledged_offset(at);
        }
    }

    /// Checks that a node routes clients by a committed map, and never returns to an earlier one.
    fn check_map(&mut self, at: usize) {
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        let map = process.node.map();
        let before = std::mem::replace(&mut process.map_version, map.version);
        assert!(
            before <= map.version,
            "promise: n-{at} returns from map {before} to map {}",
            map.version
        );
        assert!(
            before == map.version || self.kind.oracle.maps.get(&map.version) == Some(map),
            "promise: n-{at} has a map {} that was not committed",
            map.version
        );
    }

    /// Checks that a node keeps what it has reported for as long as its role lasts. It may give its
    /// copy up for a resync, but not while the controller chooses a primary by it.
    fn check_reported_position(&mut self, at: usize) {
        let process = self.nodes[at].process.as_ref().expect("the node runs");
        let Some(reported) = process.reported else {
            return;
        };
        let position = process.node.position();
        let may_resync = !(reported.is_for_recovery && is_recovering(process));
        assert!(
            position.map_or(may_resync, |it| it >= reported.position),
            "promise: n-{at} has reported {reported:?}, and is at {position:?}"
        );
        self.counters
            .add_if("positions kept during a recovery", !may_resync);
    }

    /// Checks that a primary has every write that its shard has acknowledged. With `Replica`, so
    /// must every failover candidate.
    fn check_acknowledged_offset(&self, at: usize) {
        let node = &self.nodes[at].process.as_ref().expect("the node runs").node;
        let (Some(number), Some(position)) = (node.role().shard_number(), node.position()) else {
            return;
        };
        let acknowledged = self.kind.oracle.acknowledged.get(&number);
        let (Some(state), Some(&acknowledged)) = (self.kind.map.shard(number), acknowledged) else {
            return;
        };
        let is_replicated = self.kind.parameters.settings.acknowledge == Acknowledge::Replica;
        assert!(
            position.offset >= acknowledged
                || state.primary.as_ref() != Some(node.id())
                    && !(is_replicated && state.has_in_sync(node.id())),
            "promise: offset {acknowledged} is acknowledged, and n-{at} is at {position:?}"
        );
    }
}

//! Tests of data groups: creation by a command, moves, destruction, quiescence and shared limits.

mod chaos;
mod lifecycle;
mod limits;
mod quiescence;

use std::time::Duration;

use quorate_multi_raft_core::*;

use crate::harness::{GROUP, Net, dump};

const SECOND: Duration = Duration::from_secs(1);
const ABC: [&str; 3] = ["a", "b", "c"];

fn sharded(config: &mut Config) {
    config.metadata_group = Some(GROUP);
}

/// Three members with the data groups `2..=last`, all led by `a`. Group 2 is selected.
fn cluster(last: GroupId, configure: fn(&mut Config)) -> Net {
    let mut net = Net::group_of(3, configure);
    for group in 2..=last {
        net.write_ok("a", None, &format!("split k {group}"));
    }
    net.run_for(SECOND);
    net.group = 2;
    net
}

impl Net {
    /// The selected group's replica, as the member has reported it.
    fn replica(&self, name: &str) -> Option<&ReplicaStatus> {
        self.members[name]
            .running
            .as_ref()?
            .replicas
            .get(&self.group)
    }

    /// Whether the selected group has nothing in the member's store but a tombstone.
    fn is_destroyed(&self, name: &str) -> bool {
        let keys = dump(&self.members[name].store).into_keys();
        let own: Vec<_> = keys
            .filter(|key| key.starts_with(&self.group.to_be_bytes()))
            .collect();
        self.replica(name).is_none() && matches!(&own[..], [key] if key.ends_with(b"tombstone"))
    }

    fn installs(&mut self, name: &str) -> usize {
        self.running(name)
            .done
            .iter()
            .filter(|kind| **kind == TaskKind::Install)
            .count()
    }

    fn inject(&mut self, from: &str, to: &str, body: PeerBody) {
        let message = PeerMessage {
            group: self.group,
            body,
            health: None,
        };
        self.deliver_late(vec![(self.id(to), self.id(from), encode_message(&message))]);
    }
}

//! Multi-master replication with vector clocks. Every node reads and writes its own copy.
//!
//! A write carries its node's vector clock, and other nodes apply it only after everything that it
//! depends on (causal delivery). Anti-entropy repairs lost messages. Of two concurrent writes to a
//! key, all nodes keep the same one.

use std::collections::BTreeMap;

use super::protocol::{Command, Effect, Input, NodeId, Protocol, Request, Store};
use crate::queue::Time;

type Effects = Vec<Effect<Message>>;

/// The number of writes of each node that a state includes.
type VectorClock = Vec<usize>;

#[derive(Clone, Debug)]
pub struct Write {
    origin: NodeId,
    /// The origin's clock before this write.
    dependencies: VectorClock,
    key: String,
    value: u64,
}

impl Write {
    /// A total order that extends causality: a write's clock exceeds those of its dependencies.
    fn rank(&self) -> (usize, NodeId) {
        (self.dependencies.iter().sum(), self.origin)
    }
}

#[derive(Clone, Debug)]
pub enum Message {
    Writes(Vec<Write>),
    /// Anti-entropy: asks for the writes that this clock lacks.
    Pull(VectorClock),
}

#[derive(Default)]
pub struct Disk {
    /// The applied writes, by origin. Their lengths are the node's vector clock.
    logs: Vec<Vec<Write>>,
    /// The rank of the write whose value each key has.
    winners: BTreeMap<String, (usize, NodeId)>,
    store: Store,
}

pub struct MultiMaster {
    id: NodeId,
    disk: Disk,
    /// The writes that wait for their dependencies, by rank.
    buffered: BTreeMap<(usize, NodeId), Write>,
    /// The partner of the latest round of anti-entropy.
    peer: NodeId,
}

impl Protocol for MultiMaster {
    type Disk = Disk;
    type Message = Message;

    fn start(id: NodeId, nodes: usize, mut disk: Disk, _: Time) -> Self {
        disk.logs.resize(nodes, Vec::new());
        Self {
            id,
            disk,
            buffered: BTreeMap::new(),
            peer: id,
        }
    }

    fn step(&mut self, input: Input<Message>, _: Time) -> Effects {
        match input {
            Input::Request(request) => self.execute(request),
            Input::Tick => {
                self.peer = (self.peer + 1) % self.disk.logs.len();
                vec![Effect::Send(self.peer, Message::Pull(self.clock()))]
            }
            Input::Message(from, Message::Pull(clock)) => {
                let logs = self.disk.logs.iter().zip(clock);
                let missing: Vec<_> = logs
                    .flat_map(|(log, known)| log.iter().skip(known))
                    .cloned()
                    .collect();
                if missing.is_empty() {
                    return Vec::new();
                }
                vec![Effect::Send(from, Message::Writes(missing))]
            }
            Input::Message(_, Message::Writes(writes)) => {
                self.deliver(writes);
                vec![Effect::Sync]
            }
        }
    }

    /// Every node takes writes.
    fn leader_epoch(&self) -> Option<u64> {
        Some(0)
    }

    fn crash(self) -> Disk {
        self.disk
    }
}

impl MultiMaster {
    fn clock(&self) -> VectorClock {
        self.disk.logs.iter().map(Vec::len).collect()
    }

    fn execute(&mut self, request: Request) -> Effects {
        let Command::Put(key, value) = request.command.clone() else {
            let values = self.disk.store.apply(&request.command);
            return vec![Effect::Reply(request, values)];
        };
        let write = Write {
            origin: self.id,
            dependencies: self.clock(),
            key,
            value,
        };
        self.apply(write.clone());
        vec![
            Effect::Sync,
            Effect::Reply(request, Vec::new()),
            Effect::Broadcast(Message::Writes(vec![write])),
        ]
    }

    /// Applies the writes whose dependencies are met. In order of rank, one pass finds them all.
    fn deliver(&mut self, writes: Vec<Write>) {
        self.buffered
            .extend(writes.into_iter().map(|write| (write.rank(), write)));
        for (rank, write) in std::mem::take(&mut self.buffered) {
            let clock = self.clock();
            let is_duplicate = write.dependencies[write.origin] < clock[write.origin];
            if write
                .dependencies
                .iter()
                .zip(&clock)
                .any(|(needed, known)| needed > known)
            {
                self.buffered.insert(rank, write);
            } else if !is_duplicate {
                self.apply(write);
            }
        }
    }

    fn apply(&mut self, write: Write) {
        let winner = self.disk.winners.entry(write.key.clone()).or_default();
        if write.rank() >= *winner {
            *winner = write.rank();
            self.disk
                .store
                .apply(&Command::Put(write.key.clone(), write.value));
        }
        self.disk.logs[write.origin].push(write);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_wait_for_their_dependencies_and_commute() {
        let write = |origin, dependencies: [usize; 3], value| Write {
            origin,
            dependencies: dependencies.into(),
            key: "k".into(),
            value,
        };
        let writes = [
            write(0, [0, 0, 0], 10),
            write(1, [0, 0, 0], 11),
            write(0, [1, 1, 0], 12),
        ];
        let value_after = |order: &[usize]| {
            let mut node = MultiMaster::start(2, 3, Disk::default(), 0);
            order
                .iter()
                .for_each(|index| node.deliver(vec![writes[*index].clone()]));
            node.disk.store.apply(&Command::Get("k".into()))
        };
        assert_eq!(value_after(&[0, 1]), value_after(&[1, 0]));
        assert_eq!(value_after(&[2, 0]), [10]);
        assert_eq!(value_after(&[2, 0, 0, 1, 1]), [12]);
    }
}

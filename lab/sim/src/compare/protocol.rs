//! The interface of a sans-io protocol model, and the key-value store that all models replicate.

use std::collections::BTreeMap;
use std::fmt::Debug;

use crate::queue::{Time, ms};

/// The time between two [`Input::Tick`]s. It equals the simulated Raft's heartbeat interval.
pub const TICK_INTERVAL: Time = ms(50);
/// A node that is silent for this long is suspected. It equals Raft's election timeout.
pub const FAILURE_TIMEOUT: Time = ms(150);

/// The index of a node.
pub type NodeId = usize;

/// One node of a replication protocol. Messages may be lost or delayed.
pub trait Protocol {
    /// The state that survives a crash.
    type Disk: Default;
    type Message: Clone + Debug;

    /// Starts or restarts node `id` of `nodes`.
    fn start(id: NodeId, nodes: usize, disk: Self::Disk, now: Time) -> Self;

    fn step(&mut self, input: Input<Self::Message>, now: Time) -> Vec<Effect<Self::Message>>;

    /// The epoch in which this node believes that it may order writes.
    fn leader_epoch(&self) -> Option<u64>;

    /// Drops the volatile state.
    fn crash(self) -> Self::Disk;
}

pub enum Input<M> {
    Tick,
    Request(Request),
    Message(NodeId, M),
}

pub enum Effect<M> {
    Send(NodeId, M),
    /// Sends to every other node.
    Broadcast(M),
    /// All later messages and replies wait for an fsync.
    Sync,
    /// Passes a request to the leader. It fails if none is known, or if it was forwarded before.
    Forward(Option<NodeId>, Request),
    /// Completes a request with the values that it read.
    Reply(Request, Vec<u64>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    pub id: u64,
    /// The node to which the client is connected.
    pub origin: NodeId,
    pub command: Command,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Put(String, u64),
    Get(String),
    /// Reads all keys with this prefix.
    Scan(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Store(BTreeMap<String, u64>);

impl Store {
    /// Executes a command, and returns the values that it read.
    pub fn apply(&mut self, command: &Command) -> Vec<u64> {
        match command {
            Command::Put(key, value) => {
                self.0.insert(key.clone(), *value);
                Vec::new()
            }
            Command::Get(key) => Vec::from_iter(self.0.get(key).copied()),
            Command::Scan(prefix) => {
                let entries = self.0.iter().filter(|(key, _)| key.starts_with(prefix));
                entries.map(|(_, value)| *value).collect()
            }
        }
    }
}

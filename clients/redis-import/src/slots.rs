//! The slot map of a Redis Cluster.

use anyhow::{Context, Result, bail};

use crate::retry::transient;
use crate::session::Session;

const SLOTS: usize = 16384;

/// A host and a port.
pub(crate) type Address = (String, u16);

pub(crate) fn slot(key: &[u8]) -> usize {
    let tag = quorate_resp::hash_tag(key).unwrap_or(key);
    usize::from(crc16::State::<crc16::XMODEM>::calculate(tag)) % SLOTS
}

pub(crate) struct SlotMap {
    /// By shard. Shards are in the order of their first slots, which a failover does not change.
    pub primaries: Vec<Address>,
    /// By slot.
    pub shards: Vec<usize>,
    /// The primaries and their replicas.
    pub nodes: Vec<Address>,
}

impl SlotMap {
    /// `own_host` stands in for a host that the node leaves empty.
    pub async fn read(connection: &mut Session, own_host: &str) -> Result<Self> {
        let mut owners = vec![None; SLOTS];
        let mut nodes = Vec::new();
        for range in connection.call("CLUSTER SLOTS").await?.items() {
            let [first, last, _, ..] = range.items() else {
                bail!("CLUSTER SLOTS returned a range without a node");
            };
            let slots = owners.get_mut(first.number::<usize>()?..=last.number()?);
            slots
                .context("CLUSTER SLOTS returned an invalid range")?
                .fill(Some(nodes.len()));
            for node in &range.items()[2..] {
                let [host, port, ..] = node.items() else {
                    bail!("CLUSTER SLOTS returned a node without an address");
                };
                let host = Some(host.text()).filter(|it| !it.is_empty());
                nodes.push((host.unwrap_or(own_host).to_owned(), port.number()?));
            }
        }
        let mut primaries = Vec::new();
        let mut shards = Vec::new();
        for owner in owners {
            let owner = &nodes[owner.ok_or_else(|| transient("a slot has no primary"))?];
            let shard = primaries.iter().position(|it| it == owner);
            shards.push(shard.unwrap_or(primaries.len()));
            if shard.is_none() {
                primaries.push(owner.clone());
            }
        }
        nodes.sort();
        nodes.dedup();
        Ok(Self {
            primaries,
            shards,
            nodes,
        })
    }
}

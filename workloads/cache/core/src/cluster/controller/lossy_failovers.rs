//! The failovers that may have lost acknowledged writes: with `acknowledge: Primary`, those in which the primary did not resign.
//!
//! Only the failed primary knows how far its replicas lagged, so each of them is reported. The record is in the controller's
//! memory, and the operator copies it to the resource's status.

use std::collections::BTreeMap;

use crate::cluster::map::{ClusterMap, Name, ProcessId};

/// A promotion whose predecessor may have acknowledged writes that it had not replicated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LossyFailover {
    /// The epoch that the promotion started.
    pub epoch: u64,
    /// The primary that failed.
    pub from: Name,
    pub to: ProcessId,
}

/// The latest lossy failovers, by shard.
#[derive(Debug, Default)]
pub(super) struct LossyFailovers {
    /// The map may still reject these.
    pub proposed: BTreeMap<u32, LossyFailover>,
    pub applied: BTreeMap<u32, LossyFailover>,
}

impl LossyFailovers {
    /// Settles the proposals whose epoch has begun.
    pub fn update_map(&mut self, map: &ClusterMap) {
        for (number, state) in (0..).zip(&map.shards) {
            let has_begun = |it: &LossyFailover| it.epoch <= state.epoch;
            if self.proposed.get(&number).is_some_and(has_begun)
                && let Some(failover) = self.proposed.remove(&number)
                && state.primary.as_ref() == Some(&failover.to)
            {
                self.applied.insert(number, failover);
            }
        }
    }
}

//! The last known renewal of each lease. An attempt that ends during an outage is billed up to it.

use super::State;
use super::rows::RowKey;
use crate::pods::NODE_PREFIX;
use crate::scheduler::Millis;

/// Bounds the usage that goes unbilled when a node fails together with the leader.
const MAX_STORE_INTERVAL: Millis = 5000;
/// The time that a node gets after an outage to report the attempts that ended during it.
const CATCH_UP_PERIOD: Millis = 5000;

#[derive(Debug)]
pub(super) struct Renewal {
    at: Millis,
    /// The first call after an outage. `at` does not advance until the node has caught up.
    resumed_at: Option<Millis>,
}

fn renewal_key(node: &str) -> &str {
    if node.starts_with(NODE_PREFIX) {
        NODE_PREFIX
    } else {
        node
    }
}

impl State {
    /// Records a call of a worker, or of the Kubernetes backend, after its reports were applied.
    pub(crate) fn record_renewal(&mut self, node: &str) {
        let current = Renewal {
            at: self.now,
            resumed_at: None,
        };
        let Some(renewal) = self.renewals.get_mut(node) else {
            self.renewals.insert(node.into(), current);
            return;
        };
        let is_on_time = self.now <= renewal.at + self.policy.lease_seconds * 1000;
        if is_on_time || *renewal.resumed_at.get_or_insert(self.now) + CATCH_UP_PERIOD <= self.now {
            *renewal = current;
        }
    }

    /// The time up to which an attempt on this node is billed.
    pub(super) fn held_until(&self, node: &str, started_at: Millis) -> Millis {
        let lease = self.policy.lease_seconds * 1000;
        let lapsed = self.renewals.get(renewal_key(node)).filter(|renewal| {
            renewal.at + lease < self.now
                && renewal.resumed_at.is_none_or(|at| started_at + lease < at)
        });
        lapsed
            .map_or(self.now, |renewal| renewal.at)
            .max(started_at)
    }

    /// Stores the oldest renewal, so that one small write covers all nodes.
    pub(super) fn store_renewals(&mut self) {
        let renewals = self
            .jobs_on_node
            .keys()
            .filter_map(|node| self.renewals.get(renewal_key(node)));
        let interval = MAX_STORE_INTERVAL.min(self.policy.lease_seconds * 1000 / 4);
        if let Some(oldest) = renewals.map(|renewal| renewal.at).min()
            && self
                .rows
                .counters
                .renewed_at
                .is_none_or(|at| at + interval <= oldest || at > self.now)
        {
            self.rows.counters.renewed_at = Some(oldest);
            self.changed_rows.insert(RowKey::Counters);
        }
    }

    /// Where no renewal is stored, the latest start or end of an attempt stands for one.
    pub(super) fn load_renewals(&mut self) {
        let events = self.rows.jobs.values().flat_map(|job| {
            let started_at = job.lease.as_ref().map(|lease| lease.started_at);
            started_at.or(job.past_attempts.last().map(|last| last.finished_at))
        });
        let at = self
            .rows
            .counters
            .renewed_at
            .or_else(|| events.max())
            .unwrap_or(self.now);
        for node in self.jobs_on_node.keys().chain(self.rows.workers.keys()) {
            self.renewals.insert(
                renewal_key(node).into(),
                Renewal {
                    at,
                    resumed_at: None,
                },
            );
        }
    }
}

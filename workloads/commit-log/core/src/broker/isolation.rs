//! Disconnects the clients of an isolated broker.
//!
//! A broker that is partitioned from the cluster, but not from its clients, does not learn that leadership has moved. A client
//! connected only to it would wait for half a minute and then ask the same broker for metadata. After a disconnect, clients ask
//! any broker. If the other brokers are the ones that are down, the client reconnects and reads what is available.

use std::collections::{BTreeMap, BTreeSet};

use super::Broker;
use crate::Millis;
use crate::clients::{ClientId, RequestId};

/// Heartbeat intervals that a client may stall while no controller responds. A new controller would have been elected by then.
const MAX_STALLED_HEARTBEATS: Millis = 6;

/// Tracks stalled clients while no active controller responds.
#[derive(Debug, Default)]
pub struct Isolation {
    /// Since when each client has had neither a record nor an acknowledgement.
    stalled_since: BTreeMap<ClientId, Millis>,
    to_disconnect: Vec<ClientId>,
}

impl Isolation {
    /// Records progress for a client. Partitions can keep working without a controller.
    pub fn record_progress(&mut self, request_id: RequestId) {
        self.remove(request_id.client());
    }

    /// Stops tracking a client.
    pub fn remove(&mut self, client: ClientId) {
        self.stalled_since.remove(&client);
    }
}

impl Broker {
    /// Takes the clients whose connections must be closed.
    pub fn clients_to_disconnect(&mut self) -> Vec<ClientId> {
        std::mem::take(&mut self.isolation.to_disconnect)
    }

    /// Runs once per heartbeat.
    pub(super) fn check_isolation(&mut self, has_controller: bool, now: Millis) {
        if has_controller {
            return self.isolation.stalled_since.clear();
        }
        let request_ids = self
            .delayed_produces
            .keys()
            .chain(self.delayed_fetches.keys());
        let request_ids = request_ids.chain(self.delayed_commits.keys());
        let clients: BTreeSet<_> = request_ids.map(|request_id| request_id.client()).collect();
        for client in clients {
            // A delayed operation can outlive its connection.
            if self.clients.in_flight(client) == 0 {
                continue;
            }
            let since = *self.isolation.stalled_since.entry(client).or_insert(now);
            if now >= since + MAX_STALLED_HEARTBEATS * self.settings.heartbeat_interval {
                self.isolation.to_disconnect.push(client);
            }
        }
    }
}

//! Disconnects the clients of an isolated broker.
//!
//! A broker that is partitioned from the cluster, but not from its clients, does not learn that leadership has moved. A client
//! connected only to it would wait for half a minute and then ask the same broker for metadata. After a disconnect, clients ask
//! any broker. If the other brokers are the ones that are down, the client reconnects and reads what is available.

use std::collections::{BTreeMap, BTreeSet};

use super::Broker;
use crate::Millis;
use crate::clients::{ClientId, Ticket};

/// Heartbeat intervals that a client may stall while no controller responds. A new controller would have been elected by then.
const IN_VAIN: Millis = 6;

/// Tracks stalled clients while no active controller responds.
#[derive(Debug, Default)]
pub struct Adrift {
    /// Since when each client has had neither a record nor an acknowledgement.
    waiting: BTreeMap<ClientId, Millis>,
    stranded: Vec<ClientId>,
}

impl Adrift {
    /// Records progress for a client. Partitions can keep working without a controller.
    pub fn served(&mut self, ticket: Ticket) {
        self.forget(ticket.client());
    }

    /// Stops tracking a client.
    pub fn forget(&mut self, client: ClientId) {
        self.waiting.remove(&client);
    }
}

impl Broker {
    /// Takes the clients whose connections must be closed.
    pub fn stranded(&mut self) -> Vec<ClientId> {
        std::mem::take(&mut self.adrift.stranded)
    }

    /// Runs once per heartbeat.
    pub(super) fn look_for_stranded(&mut self, is_guided: bool, now: Millis) {
        if is_guided {
            return self.adrift.waiting.clear();
        }
        let tickets = self.produces.keys().chain(self.fetches.keys());
        let tickets = tickets.chain(self.commits.keys());
        let clients: BTreeSet<_> = tickets.map(|ticket| ticket.client()).collect();
        for client in clients {
            // A delayed operation can outlive its connection.
            if self.clients.owed(client) == 0 {
                continue;
            }
            let since = *self.adrift.waiting.entry(client).or_insert(now);
            if now >= since + IN_VAIN * self.settings.beat_every {
                self.adrift.stranded.push(client);
            }
        }
    }
}

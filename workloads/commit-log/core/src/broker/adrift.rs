//! A broker that is cut off from the others, and not from its clients, does not hear that others lead by now. A client that speaks to
//! nobody else would wait there for half a minute, and then ask the same broker who leads. So it is hung up on, after which clients
//! ask any broker. Where it is the others that are gone it comes back, and reads what there is.

use std::collections::{BTreeMap, BTreeSet};

use super::Broker;
use crate::Millis;
use crate::clients::{ClientId, Ticket};

/// For so many beats a client waits in vain at a broker that no controller answers: by then a new one would have been elected.
const IN_VAIN: Millis = 6;

/// Who waits at a broker that no controller answers.
#[derive(Debug, Default)]
pub struct Adrift {
    /// Since when each has had no record, and no acknowledgement.
    waiting: BTreeMap<ClientId, Millis>,
    stranded: Vec<ClientId>,
}

impl Adrift {
    /// What a client is told is of use: partitions may work without a controller.
    pub fn served(&mut self, ticket: Ticket) {
        self.forget(ticket.client());
    }

    /// A client waits no more.
    pub fn forget(&mut self, client: ClientId) {
        self.waiting.remove(&client);
    }
}

impl Broker {
    /// The clients whose connections are to be ended, since the last call.
    pub fn stranded(&mut self) -> Vec<ClientId> {
        std::mem::take(&mut self.adrift.stranded)
    }

    /// Once a beat.
    pub(super) fn look_for_stranded(&mut self, is_guided: bool, now: Millis) {
        if is_guided {
            return self.adrift.waiting.clear();
        }
        let tickets = self.produces.keys().chain(self.fetches.keys());
        let tickets = tickets.chain(self.commits.keys());
        let clients: BTreeSet<_> = tickets.map(|ticket| ticket.client()).collect();
        for client in clients {
            // Its requests may outlast it.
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

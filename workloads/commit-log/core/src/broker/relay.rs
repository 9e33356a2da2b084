//! Relays the Kafka requests of the HTTP API to the broker that must serve them, so that any broker can answer any HTTP client.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Broker;
use crate::Millis;
use crate::clients::ClientId;
use crate::cluster::{Message, RelayRequest, RelayResponse};
use crate::security::Identity;

/// A callback is dropped after this long without a response.
const TIMEOUT: Millis = 6000;

type Callback = Box<dyn FnOnce(Bytes) + Send>;

/// The relayed requests in flight.
#[derive(Default)]
pub struct Relay {
    sent: BTreeMap<i64, (Millis, Callback)>,
    last_number: i64,
    /// The connection that stands for each received request, with the sender, its session and its request number.
    serving: BTreeMap<ClientId, (i32, i64, i64)>,
}

impl Relay {
    pub fn expire(&mut self, now: Millis) {
        self.sent.retain(|_, (due, _)| *due > now);
    }
}

impl Broker {
    /// Sends a request once, to this broker or another. Neither frame has a length prefix. `then` is dropped if the request cannot
    /// be sent or gets no response.
    pub fn relay(
        &mut self,
        to: i32,
        identity: Identity,
        frame: Bytes,
        then: Callback,
        now: Millis,
    ) {
        if !self.cluster_metadata().is_live(to) {
            return;
        }
        self.relay.last_number += 1;
        let number = self.relay.last_number;
        self.relay.sent.insert(number, (now + TIMEOUT, then));
        self.channel.send(
            to,
            Message::RelayRequest(RelayRequest {
                number,
                user: identity.user,
                is_broker: identity.is_broker,
                frame,
            }),
        );
    }

    pub(super) fn serve_relayed(
        &mut self,
        from: i32,
        session: i64,
        request: RelayRequest,
        now: Millis,
    ) {
        let client = self.connect_from(
            Identity {
                user: request.user,
                is_broker: request.is_broker,
                ..Identity::default()
            },
            true,
        );
        match self.request(client, request.frame, now) {
            Ok(()) => drop(
                self.relay
                    .serving
                    .insert(client, (from, session, request.number)),
            ),
            Err(_) => self.disconnect(client),
        }
    }

    pub(super) fn send_relayed_responses(&mut self) {
        for ((to, session, number), frame) in self
            .clients
            .finish_one_shots(|client| self.relay.serving.remove(&client))
        {
            let frame = Bytes::from(frame.concat()).slice(4..);
            self.channel.send(
                to,
                Message::RelayResponse(RelayResponse {
                    session,
                    number,
                    frame,
                }),
            );
        }
    }

    pub(super) fn on_relayed_response(&mut self, response: RelayResponse) {
        if response.session == self.lifecycle.session()
            && let Some((_, then)) = self.relay.sent.remove(&response.number)
        {
            then(response.frame);
        }
    }
}

//! Client connections and their in-flight requests. Each connection gets its responses in request order.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

/// Identifies a connection.
pub type ClientId = u64;

/// An encoded response, as a sequence of chunks.
pub type Frame = Vec<Bytes>;

/// Identifies an in-flight request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    client: ClientId,
    /// The request's sequence number on its connection.
    number: u64,
}

impl Ticket {
    /// The connection that sent the request.
    pub fn client(self) -> ClientId {
        self.client
    }
}

/// The context that a handler needs to respond to a request.
#[derive(Clone, Debug)]
pub struct Call {
    /// The request's slot in the response order.
    pub ticket: Ticket,
    /// The API version.
    pub version: i16,
    /// The correlation id.
    pub correlation: i32,
    /// `client.id`.
    pub client: String,
}

/// All open connections.
#[derive(Debug, Default)]
pub struct Clients {
    by_id: BTreeMap<ClientId, Owed>,
    last: ClientId,
    /// Responses that are ready to send.
    answers: Vec<(ClientId, Frame)>,
}

#[derive(Debug, Default)]
struct Owed {
    /// The client's host.
    host: String,
    /// The sequence number of the oldest in-flight request.
    first: u64,
    /// One slot per request, starting at `first`.
    answers: VecDeque<Option<Frame>>,
}

impl Clients {
    /// Registers a connection from a host.
    pub fn connect(&mut self, host: String) -> ClientId {
        self.last += 1;
        let owed = Owed {
            host,
            ..Owed::default()
        };
        self.by_id.insert(self.last, owed);
        self.last
    }

    /// The host that sent a request; empty if the connection is closed.
    pub fn host(&self, ticket: Ticket) -> String {
        let known = self.by_id.get(&ticket.client);
        known.map_or_else(String::new, |known| known.host.clone())
    }

    /// Removes a connection.
    pub fn disconnect(&mut self, client: ClientId) {
        self.by_id.remove(&client);
    }

    /// The number of in-flight requests on a connection.
    pub fn owed(&self, client: ClientId) -> usize {
        self.by_id.get(&client).map_or(0, |owed| owed.answers.len())
    }

    /// Reserves the response slot for a new request.
    pub fn ask(&mut self, client: ClientId) -> Ticket {
        let owed = self.by_id.entry(client).or_default();
        owed.answers.push_back(None);
        let number = owed.first + owed.answers.len() as u64 - 1;
        Ticket { client, number }
    }

    /// Completes a request. The response is held until all earlier ones are complete. An empty frame is not sent.
    pub fn answer(&mut self, ticket: Ticket, frame: Frame) {
        let Some(owed) = self.by_id.get_mut(&ticket.client) else {
            return;
        };
        let place = ticket.number.checked_sub(owed.first);
        if let Some(answer) = place.and_then(|place| owed.answers.get_mut(place as usize)) {
            *answer = Some(frame);
        }
        while let Some(answer) = owed.answers.front_mut().and_then(Option::take) {
            owed.answers.pop_front();
            owed.first += 1;
            if !answer.is_empty() {
                self.answers.push((ticket.client, answer));
            }
        }
    }

    /// Takes the responses that are ready to send.
    pub fn answers(&mut self) -> Vec<(ClientId, Frame)> {
        std::mem::take(&mut self.answers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everybody_is_answered_in_the_order_of_the_questions() {
        let mut clients = Clients::default();
        let [a, b] = ["a", "b"].map(|host| clients.connect(host.into()));
        let frame = |byte: u8| vec![Bytes::from(vec![byte])];
        let asked = [a, a, b, a, a].map(|client| clients.ask(client));
        clients.answer(asked[1], frame(1));
        clients.answer(asked[3], Frame::new());
        clients.answer(asked[2], frame(2));
        assert_eq!(clients.answers(), [(b, frame(2))]);
        clients.answer(asked[0], frame(0));
        assert_eq!(clients.answers(), [(a, frame(0)), (a, frame(1))]);
        assert_eq!((clients.owed(a), clients.owed(b)), (1, 0));
        clients.disconnect(a);
        clients.answer(asked[4], frame(4));
        assert_eq!(clients.answers(), []);
    }
}

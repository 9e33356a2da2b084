//! Who is connected, and what they are still owed: each gets its answers in the order in which it asked.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

/// A connection.
pub type ClientId = u64;

/// Pieces that follow each other.
pub type Frame = Vec<Bytes>;

/// A request that is to be answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    client: ClientId,
    /// Its place among all requests of the client.
    number: u64,
}

impl Ticket {
    /// Who asked.
    pub fn client(self) -> ClientId {
        self.client
    }
}

/// A request, for whoever answers it.
#[derive(Clone, Debug)]
pub struct Call {
    /// Its turn.
    pub ticket: Ticket,
    /// The version of its messages.
    pub version: i16,
    /// The client's number for it.
    pub correlation: i32,
    /// What the client calls itself.
    pub client: String,
}

/// Everybody who is connected.
#[derive(Debug, Default)]
pub struct Clients {
    by_id: BTreeMap<ClientId, Owed>,
    last: ClientId,
    /// What can be sent.
    answers: Vec<(ClientId, Frame)>,
}

#[derive(Debug, Default)]
struct Owed {
    /// From where it came.
    host: String,
    /// The number of the first request that is not answered.
    first: u64,
    /// From that one on.
    answers: VecDeque<Option<Frame>>,
}

impl Clients {
    /// Somebody comes from a host.
    pub fn connect(&mut self, host: String) -> ClientId {
        self.last += 1;
        let owed = Owed {
            host,
            ..Owed::default()
        };
        self.by_id.insert(self.last, owed);
        self.last
    }

    /// From where somebody came who asked something, if he is still there.
    pub fn host(&self, ticket: Ticket) -> String {
        let known = self.by_id.get(&ticket.client);
        known.map_or_else(String::new, |known| known.host.clone())
    }

    /// Somebody goes.
    pub fn disconnect(&mut self, client: ClientId) {
        self.by_id.remove(&client);
    }

    /// How many requests of a client are not answered.
    pub fn owed(&self, client: ClientId) -> usize {
        self.by_id.get(&client).map_or(0, |owed| owed.answers.len())
    }

    /// A client has asked something.
    pub fn ask(&mut self, client: ClientId) -> Ticket {
        let owed = self.by_id.entry(client).or_default();
        owed.answers.push_back(None);
        let number = owed.first + owed.answers.len() as u64 - 1;
        Ticket { client, number }
    }

    /// Here is the answer; an empty one is not sent. It waits for those that are owed before.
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

    /// All answers whose turn has come.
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

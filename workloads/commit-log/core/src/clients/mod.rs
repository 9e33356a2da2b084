//! A broker's Kafka client connections and their in-flight requests. Each connection gets its responses in request order.

mod isolation;
mod sessions;

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::{EncodedResponse, ErrorCode, Request, encode_response_with_errors};

use crate::Millis;
use crate::security::{Quota, QuotaUsage, Session};

/// Identifies a connection.
pub type ClientId = u64;

/// An encoded response, as a sequence of chunks.
pub type Frame = Vec<Bytes>;

/// Identifies an in-flight request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId {
    pub client: ClientId,
    /// The request's sequence number on its connection.
    number: u64,
}

/// The context that a handler needs to respond to a request.
#[derive(Clone, Debug)]
pub struct RequestContext {
    /// The request's slot in the response order.
    pub request_id: RequestId,
    /// The API version.
    pub version: i16,
    /// The correlation id.
    pub correlation: i32,
    /// `client.id`.
    pub client: String,
    /// What authorization and quotas change in the response.
    pub amendments: Vec<Amendment>,
}

type Amend = dyn Fn(&mut dyn Any) + Send + Sync;

/// A change that is applied to a response when it is encoded.
#[derive(Clone)]
pub struct Amendment(Arc<Amend>);

impl std::fmt::Debug for Amendment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Amendment")
    }
}

impl RequestContext {
    /// Encodes the response to this request.
    pub fn encode<R: Request>(&self, response: &R::Response) -> EncodedResponse {
        let mut response = std::borrow::Cow::Borrowed(response);
        for Amendment(amend) in &self.amendments {
            amend(response.to_mut());
        }
        encode_response_with_errors::<R>(self.correlation, self.version, &response)
    }

    /// This context with a further change to the response, whose type is `T`.
    pub fn amended<T: 'static>(&self, amend: impl Fn(&mut T) + Send + Sync + 'static) -> Self {
        let mut call = self.clone();
        call.amendments.push(Amendment(Arc::new(move |response| {
            response.downcast_mut().into_iter().for_each(&amend)
        })));
        call
    }
}

/// All open connections.
#[derive(Debug, Default)]
pub struct Clients {
    by_id: BTreeMap<ClientId, ResponseQueue>,
    last: ClientId,
    /// Responses that are ready to send.
    ready: Vec<(ClientId, Frame)>,
    /// Since when each client has had neither a record nor an acknowledgement, while no active controller responds.
    stalled_since: BTreeMap<ClientId, Millis>,
    to_disconnect: Vec<ClientId>,
    pub usage: QuotaUsage,
    /// How many responses had each error code, since the shell last took the counts.
    pub errors: BTreeMap<ErrorCode, u64>,
    /// The message of the latest refusal at the partition limit, until the shell takes it.
    pub partition_limit: Option<String>,
    /// Whether a client has run an unclean election, until the shell takes it.
    pub has_unclean_election: bool,
}

#[derive(Debug, Default)]
struct ResponseQueue {
    session: Session,
    muted_until: Millis,
    /// A fetch whose response counts against a quota, and when it arrived.
    charged: Option<(RequestId, Quota, Millis)>,
    /// The sequence number of the oldest in-flight request.
    first: u64,
    /// One slot per request, starting at `first`.
    responses: VecDeque<Option<Frame>>,
    /// Whether the last request must finish before another may start.
    is_blocked: bool,
}

impl Clients {
    /// Registers a connection.
    pub fn connect(&mut self, session: Session) -> ClientId {
        self.last += 1;
        let queue = ResponseQueue {
            session,
            ..ResponseQueue::default()
        };
        self.by_id.insert(self.last, queue);
        self.last
    }

    /// The host that sent a request; empty if the connection is closed.
    pub fn host(&self, request_id: RequestId) -> String {
        let known = self.by_id.get(&request_id.client);
        known.map_or_else(String::new, |known| known.session.identity.host.clone())
    }

    /// Removes a connection.
    pub fn disconnect(&mut self, client: ClientId) {
        self.by_id.remove(&client);
        self.stalled_since.remove(&client);
    }

    /// The number of in-flight requests on a connection.
    pub fn in_flight(&self, client: ClientId) -> usize {
        self.by_id
            .get(&client)
            .map_or(0, |queue| queue.responses.len())
    }

    /// Stops or resumes the requests that follow this one.
    pub fn set_blocked(&mut self, request_id: RequestId, is_blocked: bool) {
        self.by_id
            .entry(request_id.client)
            .and_modify(|queue| queue.is_blocked = is_blocked);
    }

    /// Whether a connection's next request must wait.
    pub fn is_blocked(&self, client: ClientId) -> bool {
        self.by_id
            .get(&client)
            .is_some_and(|queue| queue.is_blocked)
    }

    /// Asks to close the connection of a request.
    pub fn close(&mut self, request_id: RequestId) {
        self.to_disconnect.push(request_id.client);
    }

    /// Reserves the response slot for a new request.
    pub fn begin_request(&mut self, client: ClientId) -> RequestId {
        let queue = self.by_id.entry(client).or_default();
        queue.responses.push_back(None);
        let number = queue.first + queue.responses.len() as u64 - 1;
        RequestId { client, number }
    }

    /// Completes a request. The response is held until all earlier ones are complete. An empty frame is not sent.
    pub fn respond(&mut self, request_id: RequestId, response: impl Into<EncodedResponse>) {
        let EncodedResponse { frame, errors } = response.into();
        for error in errors {
            *self.errors.entry(error).or_default() += 1;
        }
        let Some(queue) = self.by_id.get_mut(&request_id.client) else {
            return;
        };
        if let Some((_, quota, at)) = queue.charged.take_if(|charged| charged.0 == request_id) {
            self.usage
                .record(&quota, frame.iter().map(Bytes::len).sum(), at);
        }
        let index = request_id.number.checked_sub(queue.first);
        if let Some(response) = index.and_then(|index| queue.responses.get_mut(index as usize)) {
            *response = Some(frame);
        }
        while let Some(response) = queue.responses.front_mut().and_then(Option::take) {
            queue.responses.pop_front();
            queue.first += 1;
            if !response.is_empty() {
                self.ready.push((request_id.client, response));
            }
        }
    }

    /// Encodes a response and completes its request.
    pub fn respond_with<R: Request>(&mut self, call: &RequestContext, response: &R::Response) {
        self.respond(call.request_id, call.encode::<R>(response));
    }

    /// Takes the responses of the connections that `claim` knows, and removes those connections.
    pub fn finish_one_shots<T>(
        &mut self,
        mut claim: impl FnMut(ClientId) -> Option<T>,
    ) -> Vec<(T, Frame)> {
        let mut claims = Vec::new();
        let taken: Vec<_> = self
            .ready
            .extract_if(.., |(client, _)| {
                claim(*client).map(|one| claims.push(one)).is_some()
            })
            .collect();
        taken
            .iter()
            .for_each(|(client, _)| self.disconnect(*client));
        claims
            .into_iter()
            .zip(taken.into_iter().map(|(_, frame)| frame))
            .collect()
    }

    /// Takes the responses that are ready to send.
    pub fn take_responses(&mut self) -> Vec<(ClientId, Frame)> {
        std::mem::take(&mut self.ready)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_sent_in_request_order() {
        let mut clients = Clients::default();
        let [a, b] = [(); 2].map(|()| clients.connect(Session::default()));
        let frame = |byte: u8| vec![Bytes::from(vec![byte])];
        let requested = [a, a, b, a, a].map(|client| clients.begin_request(client));
        clients.respond(requested[1], frame(1));
        clients.respond(requested[3], Frame::new());
        clients.respond(requested[2], frame(2));
        assert_eq!(clients.take_responses(), [(b, frame(2))]);
        clients.respond(requested[0], frame(0));
        assert_eq!(clients.take_responses(), [(a, frame(0)), (a, frame(1))]);
        assert_eq!((clients.in_flight(a), clients.in_flight(b)), (1, 0));
        clients.disconnect(a);
        clients.respond(requested[4], frame(4));
        assert_eq!(clients.take_responses(), []);
    }
}

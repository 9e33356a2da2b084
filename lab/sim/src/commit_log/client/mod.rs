//! The Kafka clients of the CommitLog simulation. Like real ones, each sends one request at a time to the leader and epoch that
//! it knows, and refreshes its metadata from any broker after an error or a timeout.

pub(super) mod keys;
mod requests;
mod responses;
pub(super) mod state;

use bytes::Bytes;
use quorate_commit_log_core::BadRequest;
use quorate_kafka::Request;

use super::codec::{encode, read};
use super::state::{Event, QUERY_CONNECTION, World};
use crate::harness::Phase;
use crate::queue::ms;
use state::{Client, ClientView, Role};

/// The `__consumer_offsets` partition of the group.
pub const OFFSETS_PARTITION: usize = 7;

impl World {
    pub(super) fn step_client(&mut self, client: usize) {
        let view = ClientView {
            shape: self.shape,
            brokers: self.nodes.len(),
            phase: self.phase,
            age: self.now(),
            committed: self.kind.oracle.committed,
            // A group that can expire commits about once per retention period.
            fetches: self
                .kind
                .parameters
                .offsets_retention
                .map_or(1, |retention| retention / self.kind.parameters.think_time),
        };
        let is_quiet = self.kind.clients.iter().all(Client::is_quiet);
        let state = &mut self.kind.clients[client];
        if state.in_flight.is_some() {
            return;
        }
        state.sent_after_last_write = is_quiet;
        let Some((at, kind)) = state.next(&mut self.rng, &view) else {
            return;
        };
        state.number += 1;
        let number = state.number;
        state.in_flight = Some((number, at, kind));
        let frame = state.frame(kind);
        if self.nodes[at].process.is_none() {
            // The connection is refused.
            return self.after(ms(1), Event::Timeout { client, number });
        }
        let request = Event::Request {
            client,
            number,
            at,
            frame,
        };
        let delay = self.rng.u64(100..1000);
        self.after_on(delay, at, request);
        self.after(ms(400), Event::Timeout { client, number });
    }

    pub(super) fn handle_request(&mut self, client: usize, number: u64, at: usize, frame: Bytes) {
        let pending = self.kind.clients[client].in_flight;
        // A client that timed out has closed its connection.
        if pending.is_none_or(|(pending, _, _)| pending != number) {
            return;
        }
        self.kind.clients[client].must_be_refused = self.is_below_min_isr(client, at) == Some(true);
        self.deliver_request(client, at, frame);
    }

    /// Whether a broker knows that the partition of a producer's batch has too small an ISR.
    fn is_below_min_isr(&self, client: usize, at: usize) -> Option<bool> {
        let Role::Producer { batch, .. } = &self.kind.clients[client].role else {
            return None;
        };
        let metadata = self.nodes[at].process.as_ref()?.broker.cluster_metadata();
        let partition = metadata.partition(state::TOPIC, batch.as_ref()?.0)?;
        Some(partition.isr.len() < metadata.topics[state::TOPIC].min_isr as usize)
    }

    /// Hands a request to a broker, on the client's connection.
    pub(super) fn deliver_request(&mut self, client: usize, at: usize, frame: Bytes) {
        let now = self.broker_time(at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let broker = &mut process.broker;
        let known = process.clients.entry(client);
        let id = *known.or_insert_with(|| broker.connect());
        match process.broker.request(id, frame, now) {
            Ok(()) => {}
            Err(BadRequest::Starting) => self.disconnect(client, at),
            Err(error) => panic!("protocol: {error}"),
        }
        self.drain_output(at);
    }

    /// Like [`Self::deliver_request`], but abandons the client's earlier requests to this broker.
    pub(super) fn reconnect_and_deliver(&mut self, client: usize, at: usize, frame: Bytes) {
        self.disconnect(client, at);
        self.deliver_request(client, at, frame);
    }

    /// Sends a request, and returns the response unless the broker delays it.
    pub(super) fn query<R: Request>(
        &mut self,
        at: usize,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        self.deliver_request(QUERY_CONNECTION, at, encode(0, version, request));
        self.disconnect(QUERY_CONNECTION, at);
        Some(read::<R>(self.kind.query_response.take()?, version))
    }

    pub(super) fn client_timeout(&mut self, client: usize, number: u64) {
        let state = &mut self.kind.clients[client];
        let Some((_, at, _)) = state
            .in_flight
            .take_if(|(pending, _, _)| *pending == number)
        else {
            return;
        };
        state.needs_metadata = true;
        match &mut state.role {
            Role::Member { coordinator, .. } => *coordinator = None,
            // The outcome is unknown, so a non-idempotent producer does not retry.
            Role::Producer {
                is_idempotent: false,
                batch,
                ..
            } => *batch = None,
            _ => {}
        }
        self.counters.add("request timeouts");
        self.disconnect(client, at);
        self.schedule_client(client);
    }

    pub(super) fn disconnect(&mut self, client: usize, at: usize) {
        if let Some(process) = &mut self.nodes[at].process
            && let Some(id) = process.clients.remove(&client)
        {
            process.broker.disconnect(id);
        }
    }

    fn schedule_client(&mut self, client: usize) {
        // The final read of the whole log should not keep an idle cluster running.
        let is_consumer = matches!(self.kind.clients[client].role, Role::Consumer { .. });
        let max = if is_consumer && self.phase >= Phase::Draining {
            ms(4)
        } else {
            2 * self.kind.parameters.think_time
        };
        let pause = self.rng.u64(..max);
        self.after(pause, Event::Client { client });
    }
}

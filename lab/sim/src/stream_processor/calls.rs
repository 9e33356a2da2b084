//! The members' calls to the brokers.

use bytes::Bytes;
use quorate_kafka::apis::ProduceRequest;
use quorate_kafka::{Reader, Request, Value, Version};
use quorate_kafka_client::{Call, Error, Reply};
use quorate_stream_processor_core::Input;

use super::brokers::START_MS;
use super::parameters::Slow;
use super::state::{COMMIT, Event, World};
use crate::harness::Phase;
use crate::queue::{Time, ms};

const PRODUCE: u8 = 0;
const END_TXN: u8 = 26;
/// Covers the last record of a transaction, and the headers of a request and of its batches.
const REQUEST_OVERHEAD: usize = 1024;

impl World {
    pub(super) fn broker_time(&self) -> i64 {
        START_MS + self.kind.brokers_skipped_ms + (self.now() / ms(1)) as i64
    }

    /// The time that a request, a reply or a sync takes.
    fn broker_delay(&mut self) -> Time {
        let is_slow = self.kind.parameters.slow == Some(Slow::Brokers);
        self.rng.u64(..ms(if is_slow { 80 } else { 4 }))
    }

    pub(super) fn send_call(&mut self, at: usize, mut call: Call) {
        let frame = call.frame.concat();
        // The API key follows the frame's length.
        if [PRODUCE, END_TXN].contains(&frame[5]) {
            self.in_progress(COMMIT, [at, at]);
            self.check_transaction_size(&frame);
        }
        self.kind.last_call += 1;
        let id = std::mem::replace(&mut call.id, self.kind.last_call);
        let mut delay =
            self.broker_delay() + self.kind.calls_delayed_until[at].saturating_sub(self.now());
        if self.is_call_lost() {
            // The member gives up on a request that still arrives.
            self.counters
                .add("broker requests that arrive after their timeout");
            self.after_on(delay, at, Event::Input(at, Input::Kafka(timeout(id))));
            delay += self.rng.u64(..ms(300));
        } else {
            self.kind
                .calls
                .insert(call.id, (at, self.nodes[at].generation, id));
        }
        let process = self.nodes[at].process.as_ref().expect("the process runs");
        let attempt = process.worker.metadata().attempt;
        self.after(delay, Event::Call(call, attempt));
    }

    /// On slow brokers, a transaction that grows with its epoch would time out forever.
    fn check_transaction_size(&self, frame: &[u8]) {
        let parameters = &self.kind.parameters;
        assert!(
            !parameters.is_exactly_once
                || frame.len() <= 2 * parameters.output_bytes + REQUEST_OVERHEAD,
            "unbounded work: a transaction has {} bytes",
            frame.len()
        );
    }

    fn is_call_lost(&mut self) -> bool {
        self.phase == Phase::Faults && self.rng.u32(..1000) < self.kind.call_loss
    }

    pub(super) fn handle_call(&mut self, call: Call, attempt: u64) {
        let kind = &mut self.kind;
        if !kind.parameters.is_exactly_once
            && let Some(request) = decode_produce(&call.frame.concat())
        {
            let is_delayed = attempt < kind.metadata.attempt;
            kind.oracle
                .on_produce(request, kind.metadata.checkpoint.epoch, is_delayed);
        }
        let time = self.broker_time();
        self.kind.brokers.handle(call, time);
        self.poll_brokers();
    }

    pub(super) fn flush_brokers(&mut self) {
        let time = self.broker_time();
        self.kind.is_flushing = false;
        self.kind.brokers.flush(time);
        self.poll_brokers();
    }

    pub(super) fn poll_brokers(&mut self) {
        let time = self.broker_time();
        for reply in self.kind.brokers.poll(time) {
            if let Some((at, generation, id)) = self.kind.calls.remove(&reply.id)
                && self.is_running(at, generation)
            {
                let reply = if self.is_call_lost() {
                    timeout(id)
                } else {
                    Reply { id, ..reply }
                };
                let delay = self.broker_delay();
                self.after_on(delay, at, Event::Input(at, Input::Kafka(reply)));
            }
        }
        if self.kind.brokers.is_dirty() && !std::mem::replace(&mut self.kind.is_flushing, true) {
            let delay = self.broker_delay();
            self.after(delay, Event::Flush);
        }
    }
}

fn decode_produce(frame: &[u8]) -> Option<ProduceRequest> {
    if frame[5] != PRODUCE {
        return None;
    }
    let version = i16::from(frame[7]);
    // A flexible header has empty tagged fields after the client ID.
    let start = 14 + usize::from(frame[13]) + usize::from(version >= ProduceRequest::FLEXIBLE);
    let mut reader = Reader::new(Bytes::copy_from_slice(&frame[start..]), 10_000);
    let request =
        ProduceRequest::read(&mut reader, Version::new(version, ProduceRequest::FLEXIBLE));
    Some(request.expect("the request decodes"))
}

fn timeout(id: u64) -> Reply {
    Reply {
        id,
        result: Err(Error::Unavailable("the request timed out".into())),
    }
}

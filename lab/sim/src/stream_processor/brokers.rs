//! The producer of the input, and the members' calls to the brokers.

use quorate_kafka_client::{Call, Error, Reply};
use quorate_stream_processor_core::Input;

use super::parameters::{DISORDER_MS, WINDOW_MS};
use super::state::{COMMIT, Event, World};
use crate::harness::Phase;
use crate::queue::ms;

/// The keys of `Produce` and `EndTxn`.
const TRANSACTION_APIS: [u8; 2] = [0, 26];

impl World {
    fn broker_time(&self) -> i64 {
        (self.now() / ms(1)) as i64
    }

    pub(super) fn produce_backlog(&mut self) {
        for time in 0..self.kind.parameters.backlog {
            let partition = self.rng.usize(..self.kind.parameters.partitions);
            let key = self.shape.pick(self.kind.parameters.keys, &mut self.rng) as i64;
            let record = self.kind.oracle.event(key, time);
            self.append_input(partition, &record);
        }
    }

    /// Appends events. Higher partitions lag in event time, so a watermark that skips one is wrong.
    pub(super) fn produce_events(&mut self) {
        let delay = self.rng.u64(..ms(80));
        self.after(delay, Event::Produce);
        let count = if self.shape.is_large { 20 } else { 4 };
        for _ in 0..self.rng.usize(..count) * usize::from(self.phase < Phase::Draining) {
            let partition = self.rng.usize(..self.kind.parameters.partitions);
            let key = self.shape.pick(self.kind.parameters.keys, &mut self.rng) as i64;
            let time = self.broker_time() + (10 - 2 * partition as i64) * WINDOW_MS
                - self.rng.i64(0..DISORDER_MS);
            let oracle = &mut self.kind.oracle;
            let record = match self.rng.u8(..40) {
                0 => oracle.undecodable_record(),
                1 => oracle
                    .late_event()
                    .unwrap_or_else(|| oracle.event(key, time)),
                _ => oracle.event(key, time),
            };
            self.append_input(partition, &record);
        }
        self.poll_brokers();
    }

    /// Advances every partition's watermark past all windows.
    pub(super) fn close_windows(&mut self) {
        for partition in 0..self.kind.parameters.partitions {
            let record = self.kind.oracle.final_event();
            self.append_input(partition, &record);
        }
    }

    fn append_input(&mut self, partition: usize, record: &str) {
        let time = self.broker_time();
        self.kind.oracle.on_append(partition);
        self.kind.kafka.append(
            "events",
            partition as i32,
            None,
            Some(record.as_bytes()),
            time,
        );
    }

    pub(super) fn send_call(&mut self, at: usize, mut call: Call) {
        // The API key follows the frame's length.
        if self.aims_at(COMMIT) && TRANSACTION_APIS.contains(&call.frame.concat()[5]) {
            self.in_progress(COMMIT, [at, at]);
        }
        self.kind.last_call += 1;
        let id = std::mem::replace(&mut call.id, self.kind.last_call);
        let mut delay = self.rng.u64(..ms(4));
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
        self.after(delay, Event::Call(call));
    }

    fn is_call_lost(&mut self) -> bool {
        self.phase == Phase::Faults && self.rng.u32(..1000) < self.kind.call_loss
    }

    pub(super) fn handle_call(&mut self, call: Call) {
        let time = self.broker_time();
        self.kind.kafka.handle(call, time);
        self.poll_brokers();
    }

    fn poll_brokers(&mut self) {
        let time = self.broker_time();
        for reply in self.kind.kafka.poll(time) {
            if let Some((at, generation, id)) = self.kind.calls.remove(&reply.id)
                && self.is_running(at, generation)
            {
                let reply = if self.is_call_lost() {
                    timeout(id)
                } else {
                    Reply { id, ..reply }
                };
                let delay = self.rng.u64(..ms(4));
                self.after_on(delay, at, Event::Input(at, Input::Kafka(reply)));
            }
        }
    }
}

fn timeout(id: u64) -> Reply {
    Reply {
        id,
        result: Err(Error::Unavailable("the request timed out".into())),
    }
}

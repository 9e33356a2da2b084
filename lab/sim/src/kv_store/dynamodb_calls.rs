//! Runs the DynamoDB API inside each process, and passes the clients' calls to it.

use std::time::Duration;

use quorate_kv_store_core::keys::Class;
use quorate_kv_store_core::node;
use quorate_kv_store_core::range::Entry;

use super::dynamodb::executor::{CallResult, Effect, Executor};
use super::dynamodb::workload::{Call, OpenCall};
use super::state::{Event, Requester, World};
use crate::harness::Phase;
use crate::queue::micros;

/// The errors of a cluster with failures.
const SERVER_FAULTS: [&str; 3] = [
    "InternalServerError",
    "ServiceUnavailable",
    "ThrottlingException",
];

impl World {
    /// Sends a client's next call. Once the clients have stopped, only the stream is read.
    pub(super) fn call_dynamodb(&mut self, client: usize, at: usize) {
        let now = self.now();
        let wall_ms = self.nodes[at].clock.wall(now).as_millis() as u64;
        let workload = self.kind.dynamodb.as_mut().expect("the seed has a table");
        let call = if self.phase >= Phase::Draining {
            let has_backlog = workload.consumer.backlog().next().is_some();
            has_backlog
                .then(|| workload.consume(&mut self.rng))
                .flatten()
        } else if self.rng.u8(..10) == 0 {
            workload.retry(&mut self.rng)
        } else {
            workload.next_call(now, wall_ms, &mut self.rng)
        };
        match call {
            Some(call) => self.send_call(client, at, call),
            None => self.schedule_client(client),
        }
    }

    fn send_call(&mut self, client: usize, at: usize, call: Call) {
        let (now, id) = (self.now(), self.kind.next_token());
        self.trace.event(now, &[6, at as u64, id], || {
            format!("n-{at} <- call {id}: {} {}", call.target, call.body)
        });
        let workload = self.kind.dynamodb.as_mut().expect("the seed has a table");
        let open = OpenCall {
            at,
            client,
            purpose: call.purpose,
            since: workload.table.position(),
        };
        workload.calls.insert(id, open);
        let process = self.nodes[at].process.as_mut().expect("the process runs");
        let timing = workload.settings.timing;
        let executor = process
            .dynamodb
            .get_or_insert_with(|| Executor::new(timing));
        executor.call(id, &call.target, &call.body);
        self.after_on(1, at, Event::PollDynamoDb(at, None));
    }

    /// Runs the tasks of a process until all of them wait.
    pub(super) fn poll_dynamodb(&mut self, at: usize) {
        // A definition's lease assumes that the members' clocks run at the same rate.
        let time = node::Time {
            now: Duration::from_micros(self.now()),
            ..self.time(at)
        };
        while let Some(process) = &mut self.nodes[at].process
            && let Some(executor) = &mut process.dynamodb
        {
            let effects = executor.poll(time);
            if effects.is_empty() {
                return;
            }
            for (effect, origin) in effects {
                let process = self.nodes[at].process.as_ref().expect("the process runs");
                let context = process.node.context();
                match effect {
                    Effect::Request(request, sender) => {
                        self.send_request(at, Requester::DynamoDb(sender, origin), request)
                    }
                    Effect::FeatureLevel(sender) => sender.send(Ok(context.level)),
                    Effect::CountRanges(keys, sender) => {
                        let settings = self.kind.parameters.dynamodb.expect("the seed has a table");
                        sender.send(Ok(context.routes.count(keys) * settings.range_weight));
                    }
                    Effect::Sleep(duration, sender) => {
                        self.after_on(micros(duration), at, Event::PollDynamoDb(at, Some(sender)))
                    }
                    Effect::Respond(id, result) => self.on_call_result(id, result),
                }
            }
        }
    }

    fn on_call_result(&mut self, id: u64, result: CallResult) {
        let now = self.now();
        let workload = self.kind.dynamodb.as_mut().expect("the seed has a table");
        let open = workload.calls.remove(&id).expect("a call has one response");
        let (at, client) = (open.at, open.client);
        self.trace.event(now, &[7, id, result.is_ok().into()], || {
            format!("n-{at} -> call {id}: {result:?}")
        });
        if let Err(error) = &result {
            let is_server_fault = SERVER_FAULTS.iter().any(|code| error.starts_with(code));
            assert!(
                workload.is_expected(&open.purpose, error)
                    || (is_server_fault && self.kind.parameters.has_failures),
                "availability: call {id} for {:?} gets {error}",
                open.purpose
            );
        }
        let next = workload.on_result(open, &result, &mut self.counters);
        self.kind.has_table_changed = true;
        match next {
            Some(call) => self.send_call(client, at, call),
            None => self.schedule_client(client),
        }
    }

    /// The first call that a member has not answered.
    pub(super) fn unanswered_call(&self, at: usize) -> Option<u64> {
        let mut calls = self.kind.dynamodb.as_ref()?.calls.iter();
        calls.find(|(_, it)| it.at == at).map(|(id, _)| *id)
    }

    /// Ends the calls at a process that has exited.
    pub(super) fn reset_calls(&mut self, at: usize) {
        while let Some(id) = self.unanswered_call(at) {
            self.on_call_result(id, Err("InternalServerError: connection reset".into()));
        }
    }

    pub(super) fn on_dynamodb_commit(&mut self, writes: &[Entry]) {
        let now = self.now();
        // The API's batches have no other keys.
        let is_owned = |it: &Entry| Class::of(&it.key) == Some(Class::DynamoDb);
        if let Some(workload) = &mut self.kind.dynamodb
            && writes.first().is_some_and(is_owned)
        {
            workload.on_commit(writes, now, self.kind.oracle.wall_ms, &mut self.counters);
            self.kind.has_table_changed = true;
        }
    }

    /// Checks the index after each commit to the table, and after each response.
    pub(super) fn check_index(&mut self) {
        if std::mem::take(&mut self.kind.has_table_changed)
            && let Some(workload) = &self.kind.dynamodb
        {
            self.counters
                .add_if("indexes checked", workload.table.check_index());
        }
    }

    /// Describes a call, a stream record or a background job that is still outstanding.
    pub(super) fn dynamodb_not_settled(&self) -> Option<String> {
        let workload = self.kind.dynamodb.as_ref()?;
        if let Some((id, open)) = workload.calls.first_key_value() {
            return Some(format!("n-{} does not answer call {id}", open.at));
        }
        if let Some(shard) = workload.consumer.backlog().next() {
            return Some(format!("a record of shard {shard} is not delivered"));
        }
        // No wall clock of a random seed is behind this one.
        let wall_ms = self.nodes[0].clock.wall(self.now()).as_millis() as u64;
        let work = workload.table.unfinished_work(wall_ms);
        work.filter(|_| self.kind.parameters.awaits_convergence)
    }
}

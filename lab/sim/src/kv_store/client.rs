//! The clients of a random seed, the requests in flight, and the check of the clients' histories.

use quorate_check::{Budget, Checker};
use quorate_history::{History, Verdict};
use quorate_kv_store_core::api::{self, Error, ReadLevel, Request};
use quorate_kv_store_core::keys::{self, Class};
use quorate_kv_store_core::node::Input;
use quorate_lab_plan::{Workload, WorkloadName};
use serde_json::Value;

use super::calls::{Next, OpenCall, Table, open_accounts};
use super::dynamodb::executor::Origin;
use super::oracle::Floors;
use super::state::{Event, OpenRequest, RecordedWorkload, Requester, World};
use crate::harness::Phase;
use crate::plan::{Features, Generator};
use crate::queue::micros;

impl World {
    /// Gives the seed up to two workloads, each on its own table.
    pub(super) fn draw_workloads(&mut self) {
        let mut all = [
            (WorkloadName::Register, Checker::Linearizable),
            (WorkloadName::Mixed, Checker::MixedLevels),
            (WorkloadName::Bank, Checker::Bank),
            (WorkloadName::ListAppend, Checker::StrictSerializable),
            (WorkloadName::Counter, Checker::Counter),
        ];
        self.rng.shuffle(&mut all);
        for (name, checker) in all.into_iter().take(self.rng.usize(..=2)) {
            let count = self.rng.u64(2..=6);
            let workload = Workload {
                keys: Some(count),
                deletes: self.rng.bool(),
                ..Workload::new(name)
            };
            let is_mixed = name == WorkloadName::Mixed || self.rng.u8(..4) == 0;
            let class = if is_mixed {
                Class::Mixed
            } else {
                Class::Strong
            };
            self.kind.workloads.push(RecordedWorkload {
                table: Table {
                    prefix: keys::table_key(class, &name.to_string(), b""),
                    reads: ReadLevel::Strong,
                    majority: self.kind.parameters.majority() as u32,
                },
                generator: Generator::new(
                    &workload,
                    Features {
                        has_cas: true,
                        ..Features::NONE
                    },
                ),
                history: History::from(Vec::from_iter(
                    (name == WorkloadName::Bank).then(|| open_accounts(count)),
                )),
                checker,
            });
        }
    }

    pub(super) fn schedule_client(&mut self, client: usize) {
        let delay = self.rng.u64(1..self.kind.parameters.max_think_time);
        self.after(delay, Event::Client(client));
    }

    /// A random member that is ready, as a load balancer picks it.
    pub(super) fn pick_server(&mut self) -> Option<usize> {
        let ready: Vec<_> = (0..self.nodes.len())
            .filter(|at| self.is_ready(*at))
            .collect();
        self.rng.choice(ready)
    }

    pub(super) fn run_client(&mut self, client: usize) {
        let has_stopped = self.phase >= Phase::Draining;
        if has_stopped && self.kind.dynamodb.is_none() {
            return;
        }
        let Some(at) = self.pick_server() else {
            return self.schedule_client(client);
        };
        if self.kind.dynamodb.is_some() && (has_stopped || self.rng.u8(..3) > 0) {
            return self.call_dynamodb(client, at);
        }
        let (now, workload) = (self.now(), self.rng.usize(..=self.kind.workloads.len()));
        let Some(RecordedWorkload {
            generator,
            history,
            table,
            ..
        }) = self.kind.workloads.get_mut(workload)
        else {
            let request = self.random_request(at);
            return self.send_request(at, Requester::Random { client }, request);
        };
        let call = generator.next(client, &mut self.rng);
        let (index, operation) = (
            history.operations.len(),
            generator.describe(call, Value::Null),
        );
        history
            .operations
            .push(operation.during(now, now).on(&*self.nodes[at].name));
        let open = OpenCall::new(call, table.clone());
        let request = open.first_request();
        self.send_request(
            at,
            Requester::Call(Box::new(open), Some((workload, index))),
            request,
        );
    }

    pub(super) fn send_request(&mut self, at: usize, requester: Requester, request: Request) {
        let (now, token) = (self.now(), self.kind.next_token());
        self.trace.event(now, &[1, at as u64, token], || {
            format!("n-{at} <- client {token}: {request:?}")
        });
        let floors = match requester {
            Requester::DynamoDb(..) => Floors::new(),
            _ => self.kind.oracle.on_request(&request),
        };
        self.push_node_input(
            at,
            Input::Request {
                token,
                request: request.clone(),
                trace: Default::default(),
            },
        );
        self.kind.requests.insert(
            token,
            OpenRequest {
                at,
                requester,
                request,
                floors,
                sent_at: now,
                since: self.kind.timeline.position(),
                own_stamp: None,
            },
        );
    }

    pub(super) fn on_result(&mut self, token: u64, result: Result<api::Response, Error>) {
        let open = self
            .kind
            .requests
            .remove(&token)
            .expect("a request has one reply");
        let at = open.at;
        let now = self.now();
        self.trace
            .event(now, &[2, token, result.is_ok().into()], || {
                format!("n-{at} -> client {token}: {result:?}")
            });
        self.check_result(&open, &result);
        if let Err(error) = &result {
            assert!(
                matches!(error, Error::ConditionFailed { .. }) || self.may_fail(&open, error),
                "availability: request {token} gets {error:?} after {} microseconds: {:?}",
                now - open.sent_at,
                open.request
            );
        }
        let OpenRequest {
            requester, request, ..
        } = open;
        let is_served = matches!(result, Ok(_) | Err(Error::ConditionFailed { .. }));
        if matches!(requester, Requester::DynamoDb(_, Origin::Background)) {
            // Its local reads succeed even while no client is served.
        } else if is_served {
            self.kind.served_in_a_row += 1;
        } else if !matches!(result, Err(Error::Busy(_))) {
            self.kind.served_in_a_row = 0;
        }
        self.counters.add_if(
            "requests during planned changes",
            !self.kind.parameters.has_failures,
        );
        let (mut open, place) = match requester {
            Requester::Random { client } => {
                return match self
                    .read_own_write(&request)
                    .filter(|_| result.is_ok() && self.is_ready(at))
                {
                    Some(read) => {
                        self.counters.add("reads right after an own write");
                        self.send_request(at, Requester::Random { client }, read)
                    }
                    None => self.schedule_client(client),
                };
            }
            Requester::DynamoDb(sender, _) => {
                sender.send(result);
                return self.poll_dynamodb(at);
            }
            Requester::Call(open, place) => (open, place),
            #[cfg(test)]
            Requester::Test => return drop(self.kind.results.insert(token, result)),
        };
        match (open.on_result(&request, result), place) {
            (Next::Send(request), _) => {
                self.send_request(at, Requester::Call(open, place), request)
            }
            (Next::Done(response), None) => self.respond(open.call.id, response),
            (Next::Done(response), Some((workload, index))) => {
                let RecordedWorkload {
                    generator, history, ..
                } = &mut self.kind.workloads[workload];
                let mut operation = std::mem::take(&mut history.operations[index]);
                operation.returned = now;
                history.operations[index] = generator.complete(open.call, operation, response);
                self.schedule_client(open.call.process);
            }
        }
    }

    fn check_result(&mut self, open: &OpenRequest, result: &Result<api::Response, Error>) {
        let OpenRequest {
            request, own_stamp, ..
        } = open;
        if let Ok(response) = result {
            assert!(
                (self.kind.restore.as_ref()).is_none_or(|it| it.is_loaded()),
                "restore: {request:?} is served from a part of the backup"
            );
            self.kind
                .timeline
                .check_response(open.since, request, response);
        }
        let is_current = match result {
            Ok(api::Response::Accepted(stamp)) => Some(*stamp) > *own_stamp,
            Ok(api::Response::Item { context, .. }) => Some(*context) >= *own_stamp,
            _ => true,
        };
        assert!(
            is_current,
            "own copy: {request:?} gets {result:?} from a member that had {own_stamp:?}"
        );
        if let (Request::EventualWrite(write), Ok(api::Response::Accepted(stamp))) =
            (request, result)
        {
            // Tombstones must outlive every request. A pause can break that with a short lifetime.
            let parameters = &self.kind.parameters;
            if self.now() - open.sent_at + parameters.max_skew
                >= micros(parameters.tombstone_lifetime)
            {
                return self.counters.add("writes that outlived the tombstones");
            }
            self.check_durability(write, *stamp);
        }
        if !matches!(open.requester, Requester::DynamoDb(..)) {
            self.kind
                .oracle
                .on_result(request, &open.floors, result, &mut self.counters);
        }
    }

    /// Ends the requests at a process that has exited.
    pub(super) fn reset_connections(&mut self, at: usize) {
        while let Some((&token, _)) = self.kind.requests.iter().find(|(_, it)| it.at == at) {
            self.on_result(token, Err(Error::Unknown("connection reset".into())));
        }
    }

    pub(super) fn check_histories(&mut self) {
        for RecordedWorkload {
            checker, history, ..
        } in &self.kind.workloads
        {
            let result = quorate_check::run(checker, history, &Budget::default())
                .expect("the history is well formed");
            assert!(result.verdict != Verdict::Invalid, "history: {result}");
            self.counters
                .add_if(checker.name(), result.verdict == Verdict::Valid);
        }
    }
}

//! The clients of a plan: their pace, routing and timeouts, and the history that they record.

use std::collections::BTreeMap;

use quorate_history::Operation;
use quorate_lab_plan::{Plan, Routing};

use super::generator::Generator;
use super::target::{Features, Target};
use crate::harness::{Call, Response, World};
use crate::queue::{Queue, Time, micros, ms};

/// The one-way latency between a client and a node. No fault changes it.
const LATENCY: Time = 250;
/// The pause before a client follows a redirect.
const REDIRECT_DELAY: Time = ms(5);

enum Event {
    /// A client's next call is due. A client that still waits skips it.
    Due {
        process: usize,
        slot: u64,
    },
    Response(u64, Response),
    Resend(u64),
}

/// A world and the clients that call it.
pub struct Clients<K: Target> {
    pub world: World<K>,
    pub names: Vec<String>,
    /// The nodes that clients connect to.
    pub servers: Vec<usize>,
    pub generator: Generator,
    /// In order of invocation. One without a response is indeterminate.
    pub operations: Vec<Operation>,
    /// The number of calls that were due.
    pub offered: u64,
    /// Time 0 of the history.
    origin: Time,
    is_running: bool,
    concurrency: u64,
    rate: u64,
    queue: Queue<Event>,
    /// By process: the index of its open operation, and its node.
    open: BTreeMap<usize, (usize, Option<usize>)>,
    /// By process and key.
    owners: BTreeMap<(usize, u64), usize>,
}

impl<K: Target> Clients<K> {
    pub fn new(world: World<K>, names: Vec<String>, plan: &Plan, features: Features) -> Self {
        Self {
            servers: K::servers(&world),
            world,
            names,
            generator: Generator::new(&plan.workload, features),
            operations: Vec::from_iter(K::preamble(plan)),
            offered: 0,
            origin: 0,
            is_running: false,
            concurrency: plan.concurrency as u64,
            rate: plan.rate.into(),
            queue: Queue::default(),
            open: BTreeMap::new(),
            owners: BTreeMap::new(),
        }
    }

    /// The time since the start of the load.
    pub fn elapsed(&self) -> Time {
        self.world.now() - self.origin
    }

    pub fn start(&mut self) {
        (self.origin, self.is_running) = (self.world.now(), true);
        (0..self.concurrency as usize).for_each(|process| self.schedule(process, 0));
    }

    /// Starts no more calls, and waits for the open ones.
    pub fn stop(&mut self) {
        self.is_running = false;
        while !self.open.is_empty() {
            self.run_for(ms(1));
        }
    }

    /// Makes one call after the load, and waits for its outcome.
    pub fn call_and_wait(&mut self, call: Call) -> &Operation {
        self.invoke(call);
        self.stop();
        self.operations.last().expect("the call is recorded")
    }

    /// Advances the world and the clients.
    pub fn run_for(&mut self, duration: Time) {
        let end = self.world.now() + duration;
        loop {
            for (id, response) in std::mem::take(&mut self.world.script().responses) {
                self.queue
                    .at(self.world.now() + LATENCY, Event::Response(id, response));
            }
            if self
                .world
                .step_until(self.queue.next_time().map_or(end, |due| due.min(end)))
            {
                continue;
            }
            match self.queue.next_until(end) {
                Some(Event::Due { process, slot }) => self.on_due(process, slot),
                Some(Event::Response(id, response)) => self.complete(id, response),
                Some(Event::Resend(id)) => self.send(id),
                None => return,
            }
        }
    }

    /// Ends the calls at nodes whose process has exited.
    pub fn reset_connections(&mut self) {
        for call in self.world.script().calls.clone().into_values() {
            if self.open[&call.process]
                .1
                .is_some_and(|at| self.world.nodes[at].process.is_none())
            {
                self.world
                    .respond(call.id, Response::Info("connection reset".into()));
            }
        }
    }

    /// Each client has one call per time slot. The jitter makes the calls of clients overlap.
    fn schedule(&mut self, process: usize, slot: u64) {
        let start = |slot| slot * self.concurrency * ms(1000) / self.rate;
        let jitter = self.world.rng.u64(..=start(1) / 2);
        let phase = start(1) * process as u64 / self.concurrency / 2;
        self.queue.at(
            self.origin + start(slot) + phase + jitter,
            Event::Due { process, slot },
        );
    }

    fn on_due(&mut self, process: usize, slot: u64) {
        if !self.is_running {
            return;
        }
        self.schedule(process, slot + 1);
        self.offered += 1;
        if !self.open.contains_key(&process) {
            let call = self.generator.next(process, &mut self.world.rng);
            self.invoke(call);
        }
    }

    fn invoke(&mut self, call: Call) {
        self.open
            .insert(call.process, (self.operations.len(), None));
        let operation = self
            .generator
            .describe(call, K::limit(&self.world, call.key));
        self.operations
            .push(operation.during(self.elapsed(), self.elapsed()));
        self.world.script().calls.insert(call.id, call);
        let deadline = self.world.now() + micros(self.world.script().workload.timeout);
        self.queue.at(
            deadline,
            Event::Response(call.id, Response::Info("timeout".into())),
        );
        self.send(call.id);
    }

    fn send(&mut self, id: u64) {
        let Some(call) = self.world.open_call(id) else {
            return;
        };
        let (index, at) = (self.open[&call.process].0, self.route(call));
        self.open.insert(call.process, (index, at));
        self.operations[index].node = at.map(|at| self.names[at].clone());
        match at {
            Some(at) if self.world.nodes[at].process.is_some() => {
                self.world.call_after(LATENCY, at, call, K::call)
            }
            Some(_) => self
                .world
                .respond(id, Response::Fail("connection refused".into())),
            None => self.world.respond(id, Response::Fail("no leader".into())),
        }
    }

    fn route(&mut self, call: Call) -> Option<usize> {
        if K::FEATURES.has_owners {
            let known = self.owners.get(&(call.process, call.key)).copied();
            let owner = known.or_else(|| K::owner(&self.world, call.key))?;
            self.owners.insert((call.process, call.key), owner);
            return Some(owner);
        }
        if self.world.script().workload.routing == Some(Routing::Random) && !call.is_final {
            return self.world.rng.choice(&self.servers).copied();
        }
        Some(self.servers[call.process % self.servers.len()])
    }

    fn complete(&mut self, id: u64, response: Response) {
        let Some(call) = self.world.open_call(id) else {
            return;
        };
        if !matches!(response, Response::Ok(_)) {
            self.owners
                .retain(|(process, _), _| *process != call.process);
        }
        let index = self.open[&call.process].0;
        let operation = Operation {
            returned: self.elapsed(),
            ..self.operations[index].clone()
        };
        self.operations[index] = match response {
            Response::Moved => return self.queue.after(REDIRECT_DELAY, Event::Resend(id)),
            response => self.generator.complete(call, operation, response),
        };
        self.open.remove(&call.process);
        self.world.script().calls.remove(&id);
    }
}

//! The event loop of the Raft simulation, and how members start, run and crash.

use std::collections::BTreeMap;

use bytes::Bytes;
use fastrand::Rng;
use quorate_group_core::{Input, decode_message};
use quorate_raft::{CorrelationId, MemberAddress, MemberId};

use super::admin::Admin;
use super::attempts::Attempts;
use super::counters::{Counters, Reached};
use super::gray_failure::ActiveGrayFailure;
use super::nemesis::Nemesis;
use super::oracle::SafetyChecker;
use super::partial_partition::PartialPartition;
use super::process::{CLOCK_SPEEDS, Slot};
use super::swarm::{MAX_MEMBERS, Swarm};
use super::{Client, GROUP, KvModel, Op, RecordingMachine};
use crate::network::Network;
use crate::queue::{Queue, Time, ms};
use crate::runs::Outcome;
use crate::trace::{Trace, fingerprint};

/// Runs one seed to its end, and panics if a property is violated. With `print`, every event is printed.
pub(super) fn simulate(seed: u64, print: bool) -> Outcome<Counters> {
    let mut world = World::new(seed, print);
    world.begin();
    while !world.is_over() {
        let Some(event) = world.queue.next() else {
            panic!("liveness: nothing will ever happen again")
        };
        world.handle_event(event);
    }
    Outcome {
        counters: world.counters,
        hash: world.trace.hash(),
        length: world.trace.events(),
    }
}

/// A simulation event.
#[derive(Debug)]
pub(super) enum Event {
    /// A member runs.
    Wake { slot: usize, incarnation: u64 },
    /// A message arrives.
    Deliver {
        from: MemberId,
        contact: MemberAddress,
        to: MemberId,
        slot: usize,
        bytes: Bytes,
    },
    /// A member learns that it cannot reach another.
    Unreachable {
        slot: usize,
        incarnation: u64,
        to: MemberId,
    },
    /// A sync ends.
    Synced { slot: usize, incarnation: u64 },
    /// A task is done.
    TaskDue {
        slot: usize,
        incarnation: u64,
        task: u64,
    },
    /// A member starts.
    Start { slot: usize },
    /// A member crashes and restarts soon after.
    Crash { slot: usize, power_loss: bool },
    /// A client starts or retries an operation.
    Client { client: usize },
    /// A client times out, or its connection broke.
    ClientTimeout {
        client: usize,
        correlation_id: CorrelationId,
    },
    /// The administrator checks the group.
    Admin,
    /// A fault happens.
    Fault,
    /// All cut links are restored.
    RestoreLinks,
    /// Faults end.
    EndOfFaults,
    /// The next step of the partial partition phase.
    PartialPartition,
    /// The next liveness check.
    Check,
}

/// The sender of a request.
#[derive(Clone, Debug)]
pub(super) enum Requester {
    Client { client: usize, op: Op, since: Time },
    Admin,
    Nemesis,
}

/// A request pending at a member.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    pub requester: Requester,
    pub slot: usize,
    pub incarnation: u64,
}

/// The phase of the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// Anything may fail.
    Faults,
    /// Links are cut, and nothing else fails.
    PartialPartition,
    /// Faults have ended and clients continue.
    Healing,
    /// A gray failure affects the leader or all members, and nothing else fails.
    GrayFailure,
    /// Clients have stopped.
    Draining,
    /// All liveness checks have passed.
    Over,
}

pub(super) struct World {
    pub rng: Rng,
    /// The generator for newer fault types, separate so that recorded seeds still reproduce their bugs.
    pub aux_rng: Rng,
    pub swarm: Swarm,
    pub queue: Queue<Event>,
    pub network: Network,
    pub slots: Vec<Slot>,
    pub clients: Vec<Client>,
    pub admin: Admin,
    pub nemesis: Nemesis,
    pub gray_failure: Option<ActiveGrayFailure>,
    pub partial_partition: Option<PartialPartition>,
    pub safety: SafetyChecker,
    pub model: KvModel,
    pub attempts: Attempts,
    pub machine: RecordingMachine,
    pub counters: Counters,
    pub trace: Trace,
    pub pending_requests: BTreeMap<CorrelationId, PendingRequest>,
    pub last_id: u64,
    pub phase: Phase,
    pub phase_since: Time,
}

impl World {
    fn new(seed: u64, print: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let mut aux_rng = Rng::with_seed(!seed);
        let swarm = Swarm::draw(&mut rng, &mut aux_rng);
        let slots = (0..MAX_MEMBERS).map(|number| {
            let speed = if swarm.skew {
                rng.u64(CLOCK_SPEEDS)
            } else {
                1000
            };
            Slot::new(format!("m-{number}"), number % 2 == 1, speed)
        });
        let slots: Vec<Slot> = slots.collect();
        World {
            network: Network::new(slots.len(), swarm.network, false),
            clients: (0..swarm.clients).map(Client::new).collect(),
            admin: Admin::new(swarm.members),
            nemesis: Nemesis::default(),
            gray_failure: None,
            partial_partition: None,
            safety: SafetyChecker::default(),
            model: KvModel::default(),
            attempts: Attempts::default(),
            machine: RecordingMachine::default(),
            counters: Counters::default(),
            trace: Trace::new(print),
            pending_requests: BTreeMap::new(),
            last_id: 1,
            phase: Phase::Faults,
            phase_since: 0,
            queue: Queue::default(),
            slots,
            swarm,
            rng,
            aux_rng,
        }
    }

    fn begin(&mut self) {
        let swarm = format!("{:?}", self.swarm);
        self.trace
            .event(0, &[fingerprint(swarm.as_bytes())], || swarm);
        for slot in 0..self.slots.len() {
            self.queue.at(0, Event::Start { slot });
        }
        for client in 0..self.clients.len() {
            self.queue.at(ms(20), Event::Client { client });
        }
        self.queue.at(ms(1), Event::Admin);
        self.queue.at(ms(400), Event::Fault);
        self.queue
            .at(ms(400) + self.swarm.faults_for, Event::EndOfFaults);
    }

    pub fn now(&self) -> Time {
        self.queue.now()
    }

    pub fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Wake { slot, incarnation } => self.wake(slot, incarnation),
            Event::Deliver {
                from,
                contact,
                to,
                slot,
                bytes,
            } => self.deliver(from, contact, to, slot, bytes),
            Event::Unreachable {
                slot,
                incarnation,
                to,
            } => {
                if self.is_running(slot, incarnation) {
                    self.push_input(slot, Input::Unreachable(to));
                }
            }
            Event::Synced { slot, incarnation } => self.synced(slot, incarnation),
            Event::TaskDue {
                slot,
                incarnation,
                task,
            } => self.task_due(slot, incarnation, task),
            Event::Start { slot } => self.start(slot),
            Event::Crash { slot, power_loss } => self.crash_now(slot, power_loss),
            Event::Client { client } => self.client_step(client),
            Event::ClientTimeout {
                client,
                correlation_id,
            } => self.on_client_timeout(client, correlation_id),
            Event::Admin => self.administrate(),
            Event::Fault => self.fault(),
            Event::RestoreLinks if self.phase == Phase::PartialPartition => {}
            Event::RestoreLinks => self.network.restore_links(),
            Event::EndOfFaults if self.swarm.partial_partition => self.begin_partial_partition(),
            Event::EndOfFaults => self.end_faults(),
            Event::PartialPartition => self.step_partial_partition(),
            Event::Check => self.check(),
        }
    }

    /// Whether the process of that incarnation is still running.
    pub fn is_running(&self, slot: usize, incarnation: u64) -> bool {
        self.slots[slot].incarnation == incarnation && self.slots[slot].process.is_some()
    }

    fn start(&mut self, slot: usize) {
        if self.slots[slot].process.is_some() {
            return;
        }
        let now = self.now();
        let started = match self.slots[slot].start(now, &self.swarm, &mut self.rng) {
            Ok(started) => started,
            Err(why) => return self.start_failed(slot, &why),
        };
        let node = &self.slots[slot];
        let identity = node.identity.map_or(0, |id| id.0);
        self.trace
            .event(now, &[1, slot as u64, identity, node.incarnation], || {
                format!(
                    "{} starts as {identity:016x}{}",
                    node.name,
                    if started.torn.is_some() {
                        ", torn tail cut"
                    } else {
                        ""
                    }
                )
            });
        if node.incarnation > 1 {
            self.counters.hit(Reached::Restart);
        }
        if let Some(torn) = started.torn {
            self.counters.hit(Reached::TornTail);
            if torn.intact_batches > 0 {
                self.counters.hit(Reached::TornBefore);
            }
            let node = &self.slots[slot];
            assert!(
                node.is_tail_zeroed(&torn),
                "recovery: {} left data behind a torn frame: {torn:?}",
                node.name
            );
        }
        if started.quarantined {
            let damaged = self.slots[slot].damaged;
            self.counters.hit(match damaged {
                true => Reached::DamagedQuarantined,
                false => Reached::RemovedQuarantined,
            });
        }
        self.inspect_start(slot);
        self.schedule_wake(slot, now);
    }

    /// Handles a failed start, which is only allowed after an injected disk fault.
    fn start_failed(&mut self, slot: usize, why: &str) {
        let node = &mut self.slots[slot];
        assert!(
            node.sync_fails,
            "recovery: {} does not start: {why}",
            node.name
        );
        node.sync_fails = false;
        node.disk.fail_syncs(0);
        node.disk.kill();
        let delay = ms(self.rng.u64(1..50));
        self.queue.after(delay, Event::Start { slot });
    }

    /// Checks that a started member has all its durable data or reports damage.
    fn inspect_start(&mut self, slot: usize) {
        let node = &mut self.slots[slot];
        let Some(process) = &node.process else {
            return;
        };
        if process.log.is_none() {
            assert!(
                node.damaged,
                "recovery: {} reports damage where there is none: {:?}",
                node.name,
                process.groups.reason()
            );
            self.counters.hit(Reached::Damaged);
            return;
        }
        if node.damaged {
            // The damage hit padding, or a file that recovery does not read (a snapshot).
            node.damaged = false;
        }
        let raft = process.groups.raft(GROUP);
        let entries = node.wal_model.restart(raft);
        if let Some(id) = node.identity {
            self.safety
                .restarted(id, &entries, raft.map_or(0, |raft| raft.log_start().index));
        }
    }

    /// Queues an input for a member.
    pub fn push_input(&mut self, slot: usize, input: Input) {
        let now = self.now();
        let Some(process) = &mut self.slots[slot].process else {
            return;
        };
        process.inbox.push(input);
        let pause = self.rng.u64(..300);
        self.schedule_wake(slot, now + pause);
    }

    /// Schedules a member to run at `time`, unless it is already due earlier.
    pub fn schedule_wake(&mut self, slot: usize, time: Time) {
        let node = &mut self.slots[slot];
        let time = time.max(node.paused_until).max(self.queue.now());
        let Some(process) = &mut node.process else {
            return;
        };
        if process.wake_at.is_none_or(|at| time < at) {
            process.wake_at = Some(time);
            self.queue.at(
                time,
                Event::Wake {
                    slot,
                    incarnation: node.incarnation,
                },
            );
        }
    }

    fn wake(&mut self, slot: usize, incarnation: u64) {
        let now = self.now();
        if !self.is_running(slot, incarnation) {
            return;
        }
        let clock = self.slots[slot].clock(now);
        let node = &mut self.slots[slot];
        let paused = now < node.paused_until;
        let Some(process) = &mut node.process else {
            return;
        };
        if process.wake_at != Some(now) {
            return;
        }
        process.wake_at = None;
        if paused {
            let until = node.paused_until;
            return self.schedule_wake(slot, until);
        }
        let mut effects = Vec::new();
        let inputs = std::mem::take(&mut process.inbox);
        let count = inputs.len();
        for input in inputs {
            if let Input::Peer { from, .. } = &input {
                process.quorum_checker.on_message(*from, clock);
            }
            process.groups.step(input, clock, &mut effects);
        }
        if process
            .groups
            .deadline()
            .is_some_and(|deadline| deadline <= clock)
        {
            process.groups.step(Input::Tick, clock, &mut effects);
        }
        process.groups.flush(clock, &mut effects);
        let name = &node.name;
        self.trace.event(
            now,
            &[2, slot as u64, count as u64, effects.len() as u64],
            || {
                format!(
                    "{name} handles {count} inputs, emits {} effects",
                    effects.len()
                )
            },
        );
        self.handle_effects(slot, effects);
        self.observe(slot);
        self.sleep(slot);
    }

    /// Runs the safety checks on a member after a round.
    fn observe(&mut self, slot: usize) {
        let clock = self.slots[slot].clock(self.queue.now());
        let Some(process) = &mut self.slots[slot].process else {
            return;
        };
        if let Some(raft) = process.groups.raft(GROUP).filter(|_| process.log.is_some()) {
            self.safety.observe(raft, &mut self.counters);
            process
                .quorum_checker
                .check(raft, clock, &mut self.counters);
        }
    }

    fn sleep(&mut self, slot: usize) {
        let now = self.now();
        let node = &self.slots[slot];
        let Some(process) = &node.process else {
            return;
        };
        if let Some(deadline) = process.groups.deadline() {
            // A deadline that stays in the past must not stop the simulated time.
            let time = node.time_of(deadline, now).max(now + 100);
            self.schedule_wake(slot, time);
        }
    }

    fn deliver(
        &mut self,
        from: MemberId,
        contact: MemberAddress,
        to: MemberId,
        slot: usize,
        bytes: Bytes,
    ) {
        let now = self.now();
        let node = &self.slots[slot];
        // The transport refuses messages for another identity.
        if node.process.is_none() || node.identity != Some(to) {
            return;
        }
        self.trace
            .event(now, &[3, slot as u64, from.0, fingerprint(&bytes)], || {
                format!(
                    "{} <- {}: {:?}",
                    node.name,
                    contact.name,
                    decode_message(bytes.clone())
                        .ok()
                        .map(|message| message.body)
                )
            });
        match decode_message(bytes) {
            Ok(message) => self.push_input(
                slot,
                Input::Peer {
                    from,
                    contact,
                    message,
                },
            ),
            Err(error) => panic!("a message cannot be decoded: {error}"),
        }
    }

    /// Kills a slot's process. With `power_loss`, unsynced file data is lost too.
    pub fn kill(&mut self, slot: usize, power_loss: bool) {
        let now = self.now();
        let node = &mut self.slots[slot];
        if node.process.take().is_none() {
            return;
        }
        self.trace
            .event(now, &[4, slot as u64, u64::from(power_loss)], || {
                format!(
                    "{} dies{}",
                    node.name,
                    if power_loss { " of a power loss" } else { "" }
                )
            });
        if power_loss {
            self.counters.hit(Reached::PowerLoss);
            node.disk.crash(&mut self.rng);
            node.store.crash(&mut self.rng);
        } else {
            // Memtables die with the process; what was written to files does not.
            node.disk.kill();
            node.store.crash(&mut self.rng);
        }
        node.paused_until = 0;
        node.frozen = (0, false);
        let incarnation = node.incarnation;
        let broken: Vec<CorrelationId> = self
            .pending_requests
            .iter()
            .filter(|(_, pending)| pending.slot == slot && pending.incarnation == incarnation)
            .map(|(at, _)| *at)
            .collect();
        for correlation_id in broken {
            if let Some(PendingRequest {
                requester: Requester::Client { client, .. },
                ..
            }) = self.pending_requests.remove(&correlation_id)
            {
                self.queue.after(
                    ms(1),
                    Event::ClientTimeout {
                        client,
                        correlation_id,
                    },
                );
            }
        }
    }

    fn is_over(&self) -> bool {
        self.phase == Phase::Over
    }
}

//! The node's driver on the data thread: connects its state machine to the bus, the clock and waiting connections.

use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use bytes::Bytes;
use quorate_cache_core::cluster::member::{
    Barrier, Data, Effect, Input, Node, Refusal, Route, Uncounted, Verdict,
};
use quorate_cache_core::cluster::{Ask, Contact, Envelope, Id, Map, Message, Name, Role, Settings};
use quorate_cache_core::{Engine, Millis};
use quorate_node::bus::Bus;
use tokio::sync::{Notify, mpsc, watch};

use super::clock::Clock;

/// The node's status, as published to other threads.
#[derive(Clone, Debug, Default)]
pub struct Standing {
    /// Its role.
    pub role: Role,
    /// Whether it fulfils its role: a primary has its lease, a replica is in sync.
    pub serves: bool,
    /// Whether it has the only live copy of a shard that should be replicated.
    pub is_alone: bool,
    /// The latest known map.
    pub map: Arc<Map>,
    /// The reason, if the process must exit.
    pub ends: Option<&'static str>,
    /// Graceful shutdown is complete.
    pub has_left: bool,
}

/// Runs a [`Node`] and carries out its effects.
pub struct Seat {
    node: Node,
    clock: Clock,
    bus: Bus,
    controller: mpsc::Sender<(Id, Ask)>,
    standing: watch::Sender<Standing>,
    effects: Vec<Effect>,
    /// The connections that wait for the next round.
    waiting: Vec<Waker>,
    /// See [`Node::should_throttle_writes`]; as of the latest write or round.
    is_ahead: bool,
    /// See [`Node::is_failing_over`]; as of the latest round.
    is_failing_over: bool,
    /// Notified after a write, to schedule a flush.
    pub round: Rc<Notify>,
}

impl Seat {
    /// Creates the driver of an idle node.
    pub fn new(
        (id, contact, settings): (Id, Contact, Settings),
        clock: Clock,
        bus: Bus,
        controller: mpsc::Sender<(Id, Ask)>,
        standing: watch::Sender<Standing>,
    ) -> Self {
        Self {
            node: Node::new(id, contact, settings, clock.now()),
            clock,
            bus,
            controller,
            standing,
            effects: Vec::new(),
            waiting: Vec::new(),
            is_ahead: false,
            is_failing_over: false,
            round: Rc::default(),
        }
    }

    /// Handles one input and flushes.
    pub fn step(&mut self, input: Input, engine: &mut Engine, now: Millis) {
        let data = &mut Data { engine, now };
        self.node
            .step(input, self.clock.now(), data, &mut self.effects);
        self.flush(engine, now);
    }

    /// Handles a message from another member.
    ///
    /// # Errors
    /// The message cannot be decoded.
    pub fn heard(
        &mut self,
        message: Bytes,
        engine: &mut Engine,
        now: Millis,
    ) -> std::io::Result<()> {
        let Envelope { from, message } =
            Envelope::decode(message).map_err(std::io::Error::other)?;
        match message {
            // Drop the request if the controller is slow: the node retries.
            Message::Ask(ask) => drop(self.controller.try_send((from, ask))),
            message => self.step(Input::Message { from, message }, engine, now),
        }
        Ok(())
    }

    /// Sends a message of the local controller.
    pub fn tell(&mut self, to: Name, message: Message, engine: &mut Engine, now: Millis) {
        self.effects.push(Effect::Send { to, message });
        self.flush(engine, now);
    }

    /// Ends a round: sends writes to the replicas, and wakes the waiting connections.
    pub fn flush(&mut self, engine: &mut Engine, now: Millis) {
        let data = &mut Data { engine, now };
        self.node.flush(self.clock.now(), data, &mut self.effects);
        self.node.poll_failures(self.clock.now(), &mut self.effects);
        while !self.effects.is_empty() {
            for effect in std::mem::take(&mut self.effects) {
                self.carry_out(effect, data);
            }
        }
        self.publish();
        if self.is_ahead {
            // The first connection to wake may use all the backlog's room, so vary the order for fairness.
            fastrand::shuffle(&mut self.waiting);
        }
        self.is_ahead = self.node.is_ahead(self.clock.now());
        self.is_failing_over = self.node.is_failing_over(self.clock.now());
        self.waiting.drain(..).for_each(Waker::wake);
    }

    fn carry_out(&mut self, effect: Effect, data: &mut Data<'_>) {
        match effect {
            Effect::Send { to, message } if to == self.node.id().name => match message {
                Message::Ask(ask) => drop(self.controller.try_send((self.node.id().clone(), ask))),
                message => {
                    let from = self.node.id().clone();
                    let input = Input::Message { from, message };
                    self.node
                        .step(input, self.clock.now(), data, &mut self.effects);
                }
            },
            Effect::Send { to, message } => {
                let from = self.node.id().clone();
                self.bus.send(&to, Envelope { from, message }.encode());
            }
            Effect::Role(role) => tracing::info!(?role, "role changed"),
            Effect::Left => self
                .standing
                .send_modify(|standing| standing.has_left = true),
            Effect::End(why) => self
                .standing
                .send_modify(|standing| standing.ends = Some(why)),
        }
    }

    fn publish(&self) {
        let (role, map) = (self.node.role(), self.node.map());
        let serves = match role {
            // An idle node only redirects clients.
            Role::Idle => map.lacks_nobody() && map.knows(self.node.id()),
            Role::Primary { .. } => self.node.admits(false, self.clock.now()).is_ok(),
            Role::Replica { .. } => {
                let id = self.node.id();
                self.node.is_whole() && self.node.place().is_some_and(|place| place.has_in_sync(id))
            }
        };
        let is_alone = self.node.is_only_copy(self.clock.now());
        self.standing.send_if_modified(|standing| {
            let news = standing.map.version != map.version
                || (standing.role, standing.serves, standing.is_alone) != (role, serves, is_alone);
            if news {
                (standing.role, standing.serves, standing.is_alone) = (role, serves, is_alone);
                standing.map = Arc::clone(map);
            }
            news
        });
    }

    /// The time until the next tick.
    pub fn rest(&self) -> Duration {
        self.node.deadline().saturating_sub(self.clock.now())
    }

    /// Checks whether a request with keys may run now.
    ///
    /// # Errors
    /// The Redis error to reply with.
    pub fn admits(&self, writes: bool) -> Result<(), Refusal> {
        self.node.admits(writes, self.clock.now())
    }

    /// Where a slot is served.
    pub fn route(&self, slot: u16) -> Route<'_> {
        let own = self.map().nodes.get(&self.node.id().name);
        match self.node.route(slot) {
            // This pod's previous process was the primary. A redirect would loop until the failover.
            Route::Moved(to) if own.is_some_and(|own| own.contact == *to) => Route::Down,
            route => route,
        }
    }

    /// Moves the last command's writes to the backlog. Returns the reply's barrier, and whether it wrote.
    pub fn executed(&mut self, engine: &mut Engine, now: Millis) -> (Barrier, bool) {
        let before = self.node.offset();
        let barrier = self.node.executed(&mut Data { engine, now });
        let wrote = self.node.offset() != before;
        if wrote {
            self.round.notify_one();
            self.is_ahead = self.node.is_ahead(self.clock.now());
        }
        (barrier, wrote)
    }

    /// Whether replies may be sent. If they must wait, `cx` is woken after the next round.
    pub fn verdict(&mut self, barrier: Barrier, cx: &Context<'_>) -> Verdict {
        let verdict = self.node.verdict(barrier, self.clock.now());
        if verdict == Verdict::Wait {
            self.wake_later(cx);
        }
        verdict
    }

    /// The number of healthy replicas that have acknowledged a barrier.
    ///
    /// # Errors
    /// This node is not the primary of the barrier's epoch.
    pub fn written_by(&self, wrote: Barrier) -> Result<usize, Uncounted> {
        self.node.written_by(wrote, self.clock.now())
    }

    /// Whether writes wait, for slow replicas or for the end of a failover.
    pub fn pauses_writes(&self) -> bool {
        self.is_ahead || self.is_failing_over
    }

    /// Whether reads wait too: a failover is in progress and this member has no lease.
    pub fn pauses_reads(&self) -> bool {
        self.is_failing_over && self.admits(false).is_err()
    }

    /// See [`Node::slots_ok`].
    pub fn slots_ok(&self) -> usize {
        self.node.slots_ok(self.clock.now())
    }

    /// Wakes `cx` after the next round.
    pub fn wake_later(&mut self, cx: &Context<'_>) {
        self.waiting.push(cx.waker().clone());
    }

    /// The latest known map.
    pub fn map(&self) -> &Map {
        self.node.map()
    }

    /// The node's state machine.
    pub fn node(&self) -> &Node {
        &self.node
    }
}

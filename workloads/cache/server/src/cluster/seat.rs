//! The member's place in the cluster, on the data thread: what it serves, and when its replies may leave.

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

/// What others are told of it.
#[derive(Clone, Debug, Default)]
pub struct Standing {
    /// What it is.
    pub role: Role,
    /// Whether it counts as that: a primary has its lease, a replica could take over.
    pub serves: bool,
    /// Whether its keys are nowhere else, though they shall be.
    pub is_alone: bool,
    /// The latest map that it has.
    pub map: Arc<Map>,
    /// Why the process must end, if it must.
    pub ends: Option<&'static str>,
    /// Nothing rests on the process any more.
    pub has_left: bool,
}

/// See the module.
pub struct Seat {
    node: Node,
    clock: Clock,
    bus: Bus,
    controller: mpsc::Sender<(Id, Ask)>,
    standing: watch::Sender<Standing>,
    effects: Vec<Effect>,
    /// Connections whose replies may not leave yet.
    waiting: Vec<Waker>,
    /// See [`Node::is_ahead`]; as of the latest write or round.
    is_ahead: bool,
    /// See [`Node::is_failing_over`]; as of the latest round.
    is_failing_over: bool,
    /// Told when somebody wrote: the round is to be ended.
    pub round: Rc<Notify>,
}

impl Seat {
    /// Of a process that just began, and holds nothing.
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

    /// Takes something in, and ends the round.
    pub fn step(&mut self, input: Input, engine: &mut Engine, now: Millis) {
        let data = &mut Data { engine, now };
        self.node
            .step(input, self.clock.now(), data, &mut self.effects);
        self.flush(engine, now);
    }

    /// A message of another member.
    ///
    /// # Errors
    /// When it is none.
    pub fn heard(
        &mut self,
        message: Bytes,
        engine: &mut Engine,
        now: Millis,
    ) -> std::io::Result<()> {
        let Envelope { from, message } =
            Envelope::decode(message).map_err(std::io::Error::other)?;
        match message {
            // A controller that is behind is asked again.
            Message::Ask(ask) => drop(self.controller.try_send((from, ask))),
            message => self.step(Input::Message { from, message }, engine, now),
        }
        Ok(())
    }

    /// What the controller here has to say.
    pub fn tell(&mut self, to: Name, message: Message, engine: &mut Engine, now: Millis) {
        self.effects.push(Effect::Send { to, message });
        self.flush(engine, now);
    }

    /// Ends a round: what was written leaves for the replicas, and replies that waited are looked at again.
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
            // Whoever comes first may take all the room that there is: it is not always the same.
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
            Effect::Role(role) => tracing::info!(?role, "the map says what this member is"),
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
            // It holds nothing, and sends clients to who does.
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

    /// How long until it wants to be called.
    pub fn rest(&self) -> Duration {
        self.node.deadline().saturating_sub(self.clock.now())
    }

    /// Whether a request for keys, which writes or does not, may be executed now.
    ///
    /// # Errors
    /// Why not, as Redis' error.
    pub fn admits(&self, writes: bool) -> Result<(), Refusal> {
        self.node.admits(writes, self.clock.now())
    }

    /// Where requests for a slot are answered.
    pub fn route(&self, slot: u16) -> Route<'_> {
        let own = self.map().nodes.get(&self.node.id().name);
        match self.node.route(slot) {
            // The process before was the primary: nobody is sent in a circle until another is.
            Route::Moved(to) if own.is_some_and(|own| own.contact == *to) => Route::Down,
            route => route,
        }
    }

    /// Takes over what a command did that was executed just now. What its reply rests on, and whether it wrote.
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

    /// Whether replies may leave; if they wait, `cx` is woken when it is worth asking again.
    pub fn verdict(&mut self, barrier: Barrier, cx: &Context<'_>) -> Verdict {
        let verdict = self.node.verdict(barrier, self.clock.now());
        if verdict == Verdict::Wait {
            self.wake_later(cx);
        }
        verdict
    }

    /// How many replicas have written what a reply rests on.
    ///
    /// # Errors
    /// Nobody can tell.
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

    /// Wakes `cx` when others may have gone on.
    pub fn wake_later(&mut self, cx: &Context<'_>) {
        self.waiting.push(cx.waker().clone());
    }

    /// Who holds which slots.
    pub fn map(&self) -> &Map {
        self.node.map()
    }

    /// The node, for those who ask about it.
    pub fn node(&self) -> &Node {
        &self.node
    }
}

//! Performs the I/O of a Cache node's state machine: connects it to the cluster bus, the clock and the client connections that
//! wait for replication.

use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use prometheus::IntCounter;
use quorate_cache_core::cluster::member::{
    AdmitError, Barrier, Damage, Effect, EngineHandle, Input, Node, Release, Route, WaitError,
};
use quorate_cache_core::cluster::{
    ClusterMap, ControllerRequest, Endpoint, Envelope, Message, Name, ProcessId, Role, Settings,
};
use quorate_cache_core::{Engine, Millis, Publication};
use quorate_member_runtime::bus::Bus;
use tokio::sync::{Notify, mpsc, watch};

use super::clock::Clock;
use super::primary_tracker::PrimaryTracker;
use super::relay::Relay;

/// The longest time between two rounds of an idle node.
const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// After this long without a round the node has stalled, and no further request starts.
const STALL_THRESHOLD: Duration = Duration::from_millis(150);
/// This much of each stall counts against timeouts, so that a node that is always busy still notices a dead peer.
const COUNTED_STALL: Duration = Duration::from_millis(50);
/// After a stall, requests pause for 1/N of its length, so that the node can exchange messages with its peers.
const PAUSE_DIVISOR: u32 = 20;
const MAX_PAUSE: Duration = Duration::from_millis(50);

/// The node's status, as published to other threads.
#[derive(Clone, Debug, Default)]
pub struct NodeStatus {
    pub role: Role,
    /// Whether it fulfils its role: a primary has its lease, a replica is in sync.
    pub is_ready: bool,
    /// Whether it has the only live copy of a shard that should be replicated.
    pub is_only_copy: bool,
    /// See [`Node::recovery_blockers`].
    pub recovery_blockers: Vec<Name>,
    /// See [`Node::damage`].
    pub damage: Option<Damage>,
    /// The latest known map.
    pub map: Arc<ClusterMap>,
    /// The reason, if the process must exit.
    pub fatal: Option<&'static str>,
    /// Graceful shutdown is complete.
    pub is_shut_down: bool,
}

/// Runs a [`Node`] and carries out its effects.
pub struct NodeDriver {
    node: Node,
    clock: Clock,
    bus: Bus,
    controller: mpsc::Sender<(Name, ControllerRequest)>,
    status: watch::Sender<NodeStatus>,
    effects: Vec<Effect>,
    relay: Relay,
    /// Set in mode Replicated.
    pub primary_tracker: Option<PrimaryTracker>,
    /// When the node last ran.
    last_active: Duration,
    /// The end of the pause after a stall.
    paused_until: Option<Duration>,
    /// The connections that wait for the next round.
    waiting: Vec<Waker>,
    /// See [`Node::should_throttle_writes`]; as of the latest write or round.
    throttles_writes: bool,
    /// See [`Node::is_failing_over`]; as of the latest round.
    is_failing_over: bool,
    /// Notified after a write, to schedule a flush.
    pub flush_needed: Rc<Notify>,
}

impl NodeDriver {
    /// Creates the driver of an idle node.
    pub fn new(
        (id, endpoint, settings): (ProcessId, Endpoint, Settings),
        clock: Clock,
        bus: Bus,
        controller: mpsc::Sender<(Name, ControllerRequest)>,
        status: watch::Sender<NodeStatus>,
        dropped_messages: IntCounter,
    ) -> Self {
        Self {
            relay: Relay::new(settings.backlog as usize, dropped_messages),
            last_active: clock.now(),
            paused_until: None,
            primary_tracker: None,
            node: Node::new(id, endpoint, settings, clock.now()),
            clock,
            bus,
            controller,
            status,
            effects: Vec::new(),
            waiting: Vec::new(),
            throttles_writes: false,
            is_failing_over: true,
            flush_needed: Rc::default(),
        }
    }

    /// Queues pub/sub messages for the other members.
    pub fn relay(&mut self, publications: Vec<Publication>) {
        for publication in publications {
            match self.relay.push(publication) {
                true => self.relay.flush(&self.node, &mut self.bus),
                false => self.flush_needed.notify_one(),
            }
        }
    }

    /// On a replica, tells the primary which keys are read most here.
    pub fn report_hot_keys(&mut self, engine: &Engine) {
        if let Some(primary) = self.node.shard().and_then(|shard| shard.primary.as_ref())
            && primary != self.node.id()
            && !engine.hot_keys().is_empty()
        {
            let keys = engine.hot_keys().iter().map(|hot| hot.key.clone().into());
            self.effects.push(Effect::Send {
                to: primary.name.clone(),
                message: Message::HotKeys(keys.collect()),
            });
            self.flush_needed.notify_one();
        }
    }

    /// See [`Node::check_staleness`].
    pub fn check_staleness(&mut self, bound: Duration) -> bool {
        let is_fresh = self
            .node
            .check_staleness(bound, self.clock.now(), &mut self.effects);
        if !self.effects.is_empty() {
            self.flush_needed.notify_one();
        }
        is_fresh
    }

    /// Tells the node if it has stalled since it last ran. Returns the time.
    fn detect_stall(&mut self) -> Duration {
        let now = self.clock.now();
        let gap = now - std::mem::replace(&mut self.last_active, now);
        if gap >= STALL_THRESHOLD {
            self.node.on_stall(gap - COUNTED_STALL, now);
            // A pause is never extended, or a process that is short of CPU would serve nothing.
            self.paused_until
                .get_or_insert(now + MAX_PAUSE.min(gap / PAUSE_DIVISOR));
        }
        now
    }

    /// Handles one input and flushes.
    pub fn step(&mut self, input: Input, engine: &mut Engine, now: Millis) {
        let (time, data) = (self.detect_stall(), &mut EngineHandle { engine, now });
        self.node.step(input, time, data, &mut self.effects);
        self.flush(engine, now);
    }

    /// Ends a round, unless that would give up the lease: the event loop lets the connections reply first.
    pub fn flush(&mut self, engine: &mut Engine, now: Millis) {
        if !self.node.is_about_to_resign() {
            self.end_round(engine, now);
        }
    }

    /// Ends a round (one event-loop iteration): sends writes to the replicas, and wakes the waiting connections.
    pub fn end_round(&mut self, engine: &mut Engine, now: Millis) {
        let (time, data) = (self.detect_stall(), &mut EngineHandle { engine, now });
        self.node.flush(time, data, &mut self.effects);
        self.node.poll_failures(time, &mut self.effects);
        while !self.effects.is_empty() {
            for effect in std::mem::take(&mut self.effects) {
                self.apply_effect(effect, data);
            }
        }
        self.detect_stall();
        self.publish();
        if let Some(tracker) = &mut self.primary_tracker {
            tracker.update(&self.node, engine, self.clock.now());
        }
        self.relay.flush(&self.node, &mut self.bus);
        let was_paused = self
            .paused_until
            .take_if(|until| *until <= self.clock.now())
            .is_some();
        if self.throttles_writes || was_paused {
            // The first connection to wake may use all the backlog's room, so vary the order for fairness.
            fastrand::shuffle(&mut self.waiting);
        }
        self.throttles_writes = self.node.should_throttle_writes(self.clock.now());
        self.is_failing_over = self.node.is_failing_over(self.clock.now());
        self.waiting.drain(..).for_each(Waker::wake);
    }

    fn apply_effect(&mut self, effect: Effect, data: &mut EngineHandle<'_>) {
        match effect {
            // If the queue is full, the node retries.
            Effect::Send {
                to,
                message: Message::Request(request),
            } => drop(self.controller.try_send((to, request))),
            Effect::Send { to, message } if to == self.node.id().name => {
                let from = self.node.id().clone();
                let input = Input::Message { from, message };
                self.node
                    .step(input, self.clock.now(), data, &mut self.effects);
            }
            Effect::Send { to, message } => {
                let from = self.node.id().clone();
                self.bus.send(&to, Envelope { from, message }.encode());
            }
            Effect::RoleChanged(role) => tracing::info!(?role, "role changed"),
            Effect::ShutdownComplete => {
                self.status.send_modify(|status| status.is_shut_down = true)
            }
            Effect::Fatal(reason) => self
                .status
                .send_modify(|status| status.fatal = Some(reason)),
        }
    }

    fn publish(&self) {
        let (role, map) = (self.node.role(), self.node.map());
        let is_ready = match role {
            // An idle node only redirects clients.
            Role::Idle => map.has_all_members() && map.is_registered(self.node.id()),
            Role::Primary { .. } => {
                self.admits(false).is_ok() || self.node.awaits_grant(self.clock.now())
            }
            Role::Replica { .. } => {
                let id = self.node.id();
                self.node.is_complete()
                    && self.node.shard().is_some_and(|state| state.has_in_sync(id))
            }
        };
        let is_only_copy = self.node.is_only_copy(self.clock.now());
        let recovery_blockers = self.node.recovery_blockers();
        self.status.send_if_modified(|status| {
            let changed = status.map.version != map.version
                || status.recovery_blockers != recovery_blockers
                || status.damage != self.node.damage()
                || (status.role, status.is_ready, status.is_only_copy)
                    != (role, is_ready, is_only_copy);
            if changed {
                (status.role, status.is_ready, status.is_only_copy) =
                    (role, is_ready, is_only_copy);
                status.recovery_blockers = recovery_blockers;
                status.damage = self.node.damage();
                status.map = Arc::clone(map);
            }
            changed
        });
    }

    /// The time until the next tick.
    pub fn until_deadline(&self) -> Duration {
        self.node
            .deadline()
            .min(
                self.paused_until
                    .unwrap_or(self.last_active + TICK_INTERVAL),
            )
            .saturating_sub(self.clock.now())
    }

    /// Checks whether a request with keys may run now.
    ///
    /// # Errors
    /// The Redis error to reply with.
    pub fn admits(&self, writes: bool) -> Result<(), AdmitError> {
        self.node.admits(writes, self.clock.now())
    }

    /// Where a slot is served.
    pub fn route(&self, slot: u16) -> Route<'_> {
        let own = self.map().nodes.get(&self.node.id().name);
        match self.node.route(slot) {
            // This pod's previous process was the primary. A redirect would loop until the failover.
            Route::Moved(to) if own.is_some_and(|own| own.endpoint == *to) => Route::Down,
            route => route,
        }
    }

    /// Moves the last command's writes to the backlog. Returns the reply's barrier, and whether it wrote.
    pub fn on_executed(&mut self, engine: &mut Engine, now: Millis) -> (Barrier, bool) {
        let before = self.node.offset();
        let barrier = self.node.on_executed(&mut EngineHandle { engine, now });
        let wrote = self.node.offset() != before;
        if wrote {
            self.flush_needed.notify_one();
            self.throttles_writes = self.node.should_throttle_writes(self.clock.now());
        }
        (barrier, wrote)
    }

    /// See [`Node::update_log`].
    pub fn update_log(&mut self, engine: &mut Engine, now: Millis) {
        self.node.update_log(&mut EngineHandle { engine, now });
    }

    /// Whether replies may be sent. If they must wait, `cx` is woken after the next round.
    pub fn release(&mut self, barrier: Barrier, cx: &Context<'_>) -> Release {
        let release = self.node.release(barrier, self.clock.now());
        if release == Release::Wait {
            self.wake_later(cx);
        }
        release
    }

    /// The number of healthy replicas that have acknowledged a barrier's replication offset.
    ///
    /// # Errors
    /// This node is not the primary of the barrier's epoch.
    pub fn count_acked_replicas(&self, wrote: Barrier) -> Result<usize, WaitError> {
        self.node.count_acked_replicas(wrote, self.clock.now())
    }

    /// The time since a replica's latest acknowledgement.
    pub fn replica_lag(&self, replica: &Name) -> Option<Duration> {
        self.node.replica_lag(replica, self.clock.now())
    }

    /// Whether all requests wait, until the node has caught up after a stall.
    pub fn pauses_all(&self) -> bool {
        let now = self.clock.now();
        self.paused_until.is_some()
            || now >= self.last_active + STALL_THRESHOLD
            || self.node.awaits_grant(now)
    }

    /// Whether writes wait: for slow replicas, for the end of a failover, or after a stall.
    pub fn pauses_writes(&self) -> bool {
        self.throttles_writes
            || self.is_failing_over
            || self.pauses_all()
            || self.awaits_primary(true)
    }

    /// Whether reads wait too: this node has no map yet, or no lease during a failover.
    pub fn pauses_reads(&self) -> bool {
        self.awaits_first_map()
            || self.is_failing_over && self.admits(false).is_err()
            || self.awaits_primary(false)
    }

    /// See [`PrimaryTracker::pauses`].
    pub fn awaits_primary(&self, writes: bool) -> bool {
        let tracker = self.primary_tracker.as_ref();
        tracker.is_some_and(|it| it.pauses(&self.node, writes, self.clock.now()))
    }

    /// Whether the process has just started, and cannot tell clients where the slots are.
    pub fn awaits_first_map(&self) -> bool {
        self.is_failing_over && self.map().version == 0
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
    pub fn map(&self) -> &ClusterMap {
        self.node.map()
    }

    /// The node's state machine.
    pub fn node(&self) -> &Node {
        &self.node
    }
}

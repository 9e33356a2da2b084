//! Connects the RateLimiter to the simulation harness: its events, its clients, and the check that it recovers after the faults.

use std::collections::BTreeMap;

use fastrand::Rng;
use quorate_multi_raft_core::metadata;
use quorate_rate_limiter_core::admission::PeerMessage;
use quorate_rate_limiter_core::notification::{Message, Notification};
use quorate_rate_limiter_core::ring::controller::Event as ControllerEvent;
use quorate_rate_limiter_core::ring::{
    DecideResponse, FEATURE_LEVEL, Machine, ProcessId, Ring, SLOTS, is_replicated_key,
};
use quorate_rate_limiter_core::{Action, Algorithm, Descriptor, Micros, Quota, Unit};

use super::admission_state::Admission;
use super::faults::nemesis;
use super::oracle::{Oracle, UsageInFlight};
use super::parameters::{MAX_DRIFT, Parameters};
use super::process::{Process, Request};
use super::replays;
use super::state::{
    BEGIN, Event, Frame, FullRestart, HANDOVER, LEASE, RESERVATION, RateLimiter, World,
};
use crate::harness::{
    Config, DataShape, ELECTION, GroupConfig, GroupEvent, Guarantee, Kind, Phase, draw_raft_limits,
};
use crate::queue::{Time, ms};
use crate::seeds::{Bug, bugs_of};

/// The largest offset between wall clocks.
const MAX_CLOCK_OFFSET: Time = 2 * 3_600_000_000;
/// How long recovery may take after the last fault.
const RECOVERY_TIMEOUT: Time = ms(15_000);
/// The cluster has recovered once no member has used local fallback for this long.
const QUIET_PERIOD: Time = ms(1000);

impl Kind for RateLimiter {
    const NAME: &str = "limits";
    const COVERAGE: &[&str] = &[
        "short buckets checked after a change of owner",
        "short window counters checked after a change of owner",
        "limits edited",
        "hits refunded",
        "hits charged beyond the limit",
        "overrides changed",
        "outdated changes of overrides",
        "requests under a tenant's override",
        "requests that carry a limit",
        "slow clusters",
        "checkpoints failed",
        "admitted on a leased share",
        "admitted without a share",
        "requests shed",
        "callers that left the queue",
        "permits expired",
        "half-open probes",
        "regions cut off",
        "checkpoints restored under load",
        "allowed by the owner",
        "refused by the owner",
        "refused because the counter table was full",
        "reserved by an owner",
        "allowed by several owners",
        "refused by one of several owners",
        "allowed from a lease",
        "allowed by gossip",
        "allowed by local fallback",
        "over limit in shadow mode",
        "retried during a handover",
        "requests with another ring version",
        "rings received from a peer",
        "handed over to a full table",
        "leases granted",
        "counters handed over",
        "counters replicated",
        "counters lost with their owner",
        "allowed in doubt",
        "refused in doubt",
        "ring changes",
        "running members evicted",
        "dead members evicted",
        "messages lost",
        "messages delivered twice",
        "messages delivered after newer ones",
        "crashes",
        "partitions",
        "links cut in one direction only",
        "process pauses",
        "graceful shutdowns",
        "slow ring reads",
        "ring reads of non-voters",
        "Raft leader changes",
        "pauses longer than every timeout",
        "checkpoints lost with their volume",
        "lost volumes of Raft voters",
        "volumes lost after replication",
        "members scaled in",
        "clusters with slow transfers",
        "transfers during recovery",
        "handovers continued after a batch",
        "chunks not queued",
        "handovers not confirmed",
        "confirmed copies dropped",
        "replications just before a new ring",
        "replies replayed",
    ];
    const OPERATIONS: &[&str] = &[ELECTION, HANDOVER, LEASE, RESERVATION];
    const GUARANTEES: &[Guarantee] = &[
        (
            "`Owner`",
            "bound: {} allowed {count} of",
            "refused by the owner",
        ),
        ("`Lease`", "bound: with a lease", "allowed from a lease"),
        (
            "`Gossip`",
            "and still allowed the request",
            "allowed by gossip",
        ),
        (
            "Planned restart",
            "nothing can have been lost",
            "counters handed over",
        ),
        (
            "An owner dies",
            "replication: {} did not send",
            "counters replicated",
        ),
        (
            "All members are stopped",
            "hits left before",
            "all members stopped",
        ),
        (
            "All members are killed",
            "hits left before",
            "all members killed",
        ),
        ("`Deny`", "bound: all owners together", "refused in doubt"),
        ("`Local`", "bound: all owners together", "allowed in doubt"),
        ("`Allow`", "atomic: {} refused request", "allowed in doubt"),
    ];
    type Process = Process;
    type Message = Frame;
    type Event = Event;

    fn new(shape: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let parameters = Parameters::draw(shape, rng);
        let admission =
            Admission::draw(rng.fork()).filter(|it| !it.has_regions || parameters.latency == 0);
        let mut nemesis = nemesis(&parameters);
        if admission.as_ref().is_some_and(|it| it.has_regions) {
            nemesis.faults.push((6, true, World::cut_off_region));
            // The ring forms more slowly.
            nemesis.start += BEGIN;
        }
        let config = Config {
            nodes: parameters.members,
            network: parameters.network,
            max_drift: if parameters.skew { MAX_DRIFT } else { 0 },
            max_wall_offset: match parameters.daily_algorithm {
                // A restart draws a new offset, and a bucket rightly refills for that time.
                Algorithm::TokenBucket | Algorithm::LeakyBucket => ms(10_000),
                _ => MAX_CLOCK_OFFSET,
            },
            nemesis,
            group: Some(GroupConfig {
                feature_level: FEATURE_LEVEL,
                network: parameters.raft_network,
                replays_replies: true,
                delays_commit_notices: true,
                ..GroupConfig::new(parameters.voters, Machine)
            }),
            // Each member may still have to leave and join, with a slow handover each time.
            recovery_timeout: RECOVERY_TIMEOUT * parameters.transfer_rate.map_or(1, |_| 4),
            description: format!("{parameters:?} {admission:?}"),
        };
        let limiters = Self {
            rules: parameters.rules(),
            overrides: vec![BTreeMap::new()],
            admission,
            ring: Ring::default(),
            old_rings: Vec::new(),
            oracle: Oracle::new(true, parameters.has_room()),
            lent_quota: Vec::new(),
            link_busy_until: BTreeMap::new(),
            requested_hits: BTreeMap::new(),
            last_number: 0,
            plan_limits: Vec::new(),
            full_restart: FullRestart::default(),
            last_fallback_at: 0,
            evict_during_read: None,
            leave_after_join: None,
            parameters,
        };
        (limiters, config)
    }

    /// The leases and the controller have production timeouts, so the group needs them too.
    fn configure_member(&self, _: usize, config: &mut quorate_multi_raft_core::Config) {
        let production = metadata::config(config.member_address.clone(), config.feature_level, 0);
        config.election_timeout = production.election_timeout;
        config.heartbeat_interval = production.heartbeat_interval;
        config.request_timeout = production.request_timeout;
        if self.plan_limits.is_empty() {
            draw_raft_limits(config);
        }
    }

    fn begin(world: &mut World) {
        if !world.is_scripted() {
            world.slow_down(world.kind.parameters.latency);
            if let Some(rate) = world.kind.parameters.transfer_rate {
                world.limit_transfer_rate(rate);
                // A new owner rightly doubts a counter whose handover outlasts the takeover delay.
                world.kind.oracle.losses.allow_loss();
            }
            world.after(BEGIN, Event::StartClients);
        }
    }

    fn start(world: &mut World, at: usize) -> Process {
        let delay = world.rng.u64(..ms(100));
        world.after_on(delay, at, Event::Tick { at });
        world.after_on(delay, at, Event::Replicate { at });
        let id = ProcessId {
            name: world.nodes[at].name.to_string(),
            incarnation: world.rng.u64(1..),
        };
        let now = world.now();
        let has_usage = world.kind.oracle.on_start(&id, now);
        world.counters.add_if(
            "checkpoints restored under load",
            has_usage && world.phase < Phase::Draining,
        );
        let wall = world.nodes[at].clock.wall(now);
        Process {
            admission: world.start_admission(at, &id),
            ..Process::new(
                id,
                &world.kind.parameters,
                &world.checkpoint(at),
                wall,
                world.clock(at),
            )
        }
    }

    fn on_exit(world: &mut World, _: usize, process: Process) {
        let lost = world.kind.oracle.on_exit(process.id());
        world
            .counters
            .add_if("counters lost with their owner", lost > 0);
    }

    fn wake(world: &mut World, at: usize) {
        world.tick_controller(at);
    }

    fn on_group_event(world: &mut World, at: usize, event: GroupEvent<'_>) {
        match event {
            GroupEvent::Committed(applied) => world.on_committed(&applied.command),
            event => world.notify_controller(at, event),
        }
    }

    fn receive(world: &mut World, at: usize, from: usize, frame: Frame) {
        match frame {
            Frame::Message(bytes, carried) => world.on_message(at, from, &bytes, carried),
            Frame::Chunk {
                bytes,
                usage,
                handover,
            } => world.on_chunk([at, from], &bytes, usage, handover),
            Frame::Confirm { number, connection } => {
                world.on_confirm([at, from], number, connection)
            }
            Frame::Confirmed { number } => world.on_confirmed([at, from], number),
            Frame::AdmissionReport(bytes) | Frame::AdmissionGrant(bytes) => {
                world.on_admission_frame(at, &bytes)
            }
            Frame::Response(bytes) => world.on_response(at, from, &bytes),
            Frame::ForwardedRequest(number, bytes) => {
                world.on_forwarded_request(at, (from, number), &bytes)
            }
            Frame::ForwardedResponse(number, response) => {
                world.on_forwarded_response(at, number, response)
            }
        }
    }

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::StartClients => match (0..world.nodes.len()).all(|at| world.has_joined(at)) {
                true => world.client(),
                false => world.after(ms(100), Event::StartClients),
            },
            Event::Client => world.client(),
            Event::Request { at, request } => world.handle_request(at, request),
            Event::RetryRound { at, request } => world.run_round(at, request),
            Event::Timeout { at, number } => world.on_timeout(at, number),
            Event::ForwardTimeout { at, number } => world.on_forwarded_response(at, number, None),
            Event::HandOver { at } => world.begin_handover(at),
            Event::ScanBatch { at } => world.scan_batch(at),
            Event::ConfirmTimeout { at, number } => world.finish_handover(at, number),
            Event::LoseReplicatedVolume { at } => world.lose_replicated_volume(at),
            Event::Replicate { at } => {
                world.on_replication_timer(at);
                if world.rng.bool() {
                    world.write_checkpoint(at);
                }
            }
            Event::Tick { at } => world.tick(at),
            Event::AdmissionTick { at } => world.tick_admission(at),
            Event::Acquire { at } => world.acquire_permit(at),
            Event::Release { at, id, outcome } => world.release_permit(at, id, outcome),
            Event::Leave { at } => world.leave_ring(at),
            Event::Exit { at } => {
                world.write_checkpoint(at);
                world.kill(at);
                let delay = ms(world.rng.u64(1..500));
                world.start_after(delay, at);
            }
            Event::DelayRead { at } => world.delay_read(at),
            Event::Evict { at } => world.evict(at, true),
            Event::ReadRing { at } => world.controller_event(at, ControllerEvent::ReadNow),
        }
    }

    /// All members must be settled, and none may use local fallback.
    fn check(world: &mut World) -> Option<String> {
        if let Some(problem) = world.admission_problem() {
            return Some(problem);
        }
        if world.phase == Phase::Draining && !world.kind.full_restart.has_begun() {
            return None;
        }
        if world.kind.full_restart.is_pending {
            return Some("the last step has not begun".into());
        }
        let is_settled = |at: usize| match &world.nodes[at].process {
            Some(process) => process.ownership().is_settled(world.clock(at)),
            None => !world.nodes[at].is_wanted,
        };
        let waiting = (0..world.nodes.len()).find(|at| !is_settled(*at));
        let quiet = world.now() - world.kind.last_fallback_at.max(world.phase_since);
        let has_recovered = waiting.is_none() && QUIET_PERIOD <= quiet;
        if has_recovered && world.phase == Phase::Draining {
            return world.lost_usage();
        }
        (!has_recovered).then(|| {
            format!(
                "member {waiting:?} has not settled, or local fallback was used {} ms ago",
                quiet / 1000
            )
        })
    }

    fn on_phase(world: &mut World) {
        if world.phase == Phase::Draining && world.kind.admission.is_none() {
            world.begin_full_restart();
        }
    }

    fn describe(frame: &Frame) -> String {
        match frame {
            Frame::Message(bytes, _) | Frame::Chunk { bytes, .. } => {
                format!("{:?}", Message::decode(bytes))
            }
            Frame::Confirm { .. } | Frame::Confirmed { .. } => format!("{frame:?}"),
            Frame::AdmissionReport(bytes) | Frame::AdmissionGrant(bytes) => {
                format!("{:?}", PeerMessage::from_frame(bytes))
            }
            Frame::Response(bytes) => format!("{:?}", DecideResponse::decode(bytes)),
            Frame::ForwardedRequest(_, bytes) => String::from_utf8_lossy(bytes).into(),
            Frame::ForwardedResponse(_, response) => format!("{response:?}"),
        }
    }

    fn lagging(world: &World) -> Option<String> {
        (0..world.nodes.len()).find_map(|at| {
            if !world.has_joined(at) {
                return Some(format!("n-{at} does not join the ring"));
            }
            // Members leave one by one, so a shutdown can outlast the faults.
            let is_leaving = world.nodes[at].process.as_ref()?.is_leaving;
            let shutdown = is_leaving.then(|| format!("n-{at} does not finish its shutdown"));
            shutdown.or_else(|| world.unfinished_transfer(at))
        })
    }

    fn transfer_bytes(frame: &Frame) -> u64 {
        match frame {
            Frame::Chunk { bytes, .. } => bytes.len() as u64,
            _ => 0,
        }
    }

    fn max_recovery_bytes(world: &World, _: usize) -> u64 {
        world.max_recovery_bytes()
    }

    fn check_promises(world: &mut World) {
        world.check_lent_quota();
    }

    fn is_reply(frame: &Frame) -> bool {
        replays::is_reply(frame)
    }

    fn state_for_replay(world: &mut World, at: usize, reply: &Frame) -> String {
        world.state_for_replay(at, reply)
    }

    fn audit(world: &mut World, at: usize) {
        world.audit_counters(at);
    }

    fn max_step_bytes(&self) -> usize {
        512 << 10
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_rate_limiter_core)
    }
}

impl World {
    fn client(&mut self) {
        if self.phase >= Phase::Draining {
            return;
        }
        if self.kind.admission.is_some() {
            return self.admission_client();
        }
        let at = self.rng.usize(..self.nodes.len());
        let domains = &self.kind.parameters.domains;
        let domain = domains[self.rng.usize(..domains.len())];
        let now = self.now();
        let tenant = self
            .kind
            .parameters
            .tenant(self.shape, &mut self.rng, now)
            .to_string();
        let user = self.rng.u32(..self.kind.parameters.users).to_string();
        let entries = [("tenant", tenant.as_str()), ("user", user.as_str())];
        let parameters = &self.kind.parameters;
        // A late refund would look like lost usage in the last step of a seed.
        let refunds = parameters.refunds
            && domain == "days"
            && self.phase == Phase::Faults
            && self.rng.u8(..4) == 0;
        let has_limit = parameters.overrides && !refunds && self.rng.u8(..8) == 0;
        self.counters
            .add_if("requests that carry a limit", has_limit);
        let descriptor = Descriptor {
            domain,
            entries: &entries,
            cost: if self.rng.u8(..8) == 0 { 2 } else { 1 },
            action: if refunds {
                Action::Refund
            } else {
                Action::Consume
            },
            limit_override: has_limit
                .then(|| Quota::new(Algorithm::SlidingLog, self.rng.u32(2..4), Unit::Second)),
        };
        let mut ops = Vec::new();
        self.kind.rules.append_ops(0, &descriptor, &mut ops);
        self.check_overridden_limit(&tenant, &ops);
        for op in &mut ops {
            let slot = op.shard_key % u64::from(SLOTS);
            op.shard_key -= slot - slot % u64::from(self.kind.parameters.slots);
            let hits = self.kind.requested_hits.entry(op.key).or_default();
            let may_overdraw = self.kind.parameters.overdraft && is_replicated_key(op.key);
            *hits += u64::from(may_overdraw || *hits < op.quota.limit.into());
        }
        for op in ops
            .iter()
            .filter(|op| is_replicated_key(op.key) && !refunds)
        {
            self.kind.full_restart.ops.insert(op.key, op.clone());
        }

        if self.has_joined(at) {
            let request = Request {
                ops,
                begun: now,
                call: None,
            };
            self.after_on(0, at, Event::Request { at, request });
        }
        self.schedule_client();
    }

    /// Recovery takes seconds, in which fewer requests suffice.
    pub(super) fn schedule_client(&mut self) {
        let scale = if self.phase == Phase::Faults { 2 } else { 5 };
        let pause = self.rng.u64(..scale * self.kind.parameters.think_time);
        self.after(pause, Event::Client);
    }

    pub(super) fn has_joined(&self, at: usize) -> bool {
        let process = self.nodes[at].process.as_ref();
        process.is_some_and(|it| it.membership.has_joined())
    }

    /// The counters' time on a node: the wall clock at startup, advanced monotonically.
    pub(super) fn time(&self, at: usize) -> Micros {
        let epoch = self.nodes[at].process.as_ref().map_or(0, |it| it.epoch);
        epoch + self.clock(at).as_micros() as Micros
    }

    /// A number that is unique in the run.
    pub(super) fn next_number(&mut self) -> u64 {
        self.kind.last_number += 1;
        self.kind.last_number
    }

    /// Sends a frame that arrives in order or not at all. Returns false if it will not arrive.
    pub(super) fn send_to(&mut self, at: usize, to: &str, frame: Frame) -> bool {
        self.send_reliable(at, self.member_named(to), frame)
    }

    /// Sends a gossip or lease message, which may be lost, delayed or duplicated.
    pub(super) fn send_lossy(&mut self, at: usize, to: &str, notification: &Notification) {
        let frame = Frame::Message(notification.encode(), UsageInFlight::new());
        self.send(at, self.member_named(to), frame);
    }

    pub(super) fn member_named(&self, name: &str) -> usize {
        let node = self.node_named(name);
        node.unwrap_or_else(|| panic!("a member sends to {name}, which does not exist"))
    }
}

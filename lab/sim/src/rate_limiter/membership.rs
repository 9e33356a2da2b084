//! Performs the I/O of the membership controller in the RateLimiter simulation, as the server does: updates of the hash ring (the
//! member list), forwarded Raft requests and shutdown.

use std::time::Duration;

use quorate_multi_raft_core::Request;
use quorate_multi_raft_core::metadata::Driver;
use quorate_rate_limiter_core::notification::Notification;
use quorate_rate_limiter_core::ring::controller::{Controller, Event as ControllerEvent, Output};
use quorate_rate_limiter_core::ring::{
    Command, FORWARD_TIMEOUT, ForwardedRequest, ForwardedResponse, Metadata, Ring,
};

use super::oracle::UsageInFlight;
use super::process::{Process, ReplyTo};
use super::state::{Event, Frame, RateLimiter, World};
use crate::harness::MetadataKind;
use crate::queue::{Time, ms};

/// Request ids from this one on do not belong to a controller.
const FIRST_OPERATOR_REQUEST: u64 = 1 << 62;

impl MetadataKind for RateLimiter {
    type Controller = Controller<ReplyTo>;

    fn driver(process: &mut Process) -> Option<&mut Driver<Self::Controller>> {
        process.driver.as_mut()
    }

    fn on_output(world: &mut World, at: usize, output: Output<ReplyTo>) {
        let clock = world.clock(at);
        let Some(process) = &mut world.nodes[at].process else {
            return;
        };
        match output {
            Output::MemberCount(members) => {
                process.membership.on_member_count(members);
                // A read follows.
                process.read_started = clock;
                process.min_overrides_version = world.kind.overrides.len() - 1;
                if world
                    .kind
                    .evict_during_read
                    .take_if(|victim| *victim == at)
                    .is_some()
                {
                    world.after(ms(1), Event::DelayRead { at });
                }
            }
            Output::Sync {
                metadata,
                read_started,
            } => {
                assert!(
                    read_started <= process.read_started,
                    "one owner: n-{at} dates its lease after the start of its read"
                );
                let min_version = process.min_overrides_version;
                world.check_read_overrides(&metadata, min_version);
                world.sync(at, &metadata, read_started);
            }
            Output::Ring(ring, read_started) => world.on_ring(at, &ring, Some(read_started)),
            Output::ReadFailed => {
                process.membership.on_read_failed(clock);
                if process.membership.has_left() {
                    // It may still be in the ring.
                    world.kind.oracle.losses.allow_loss();
                    world.stop_member(at);
                }
            }
            Output::Forward(voter, request) => world.forward(at, &voter, &request),
            Output::Respond((to, number), response) => {
                world.send_reliable(at, to, Frame::ForwardedResponse(number, response));
            }
        }
    }
}

impl World {
    /// Applies the ring that a member has read, and tells its controller what to propose.
    fn sync(&mut self, at: usize, metadata: &Metadata, read_started: Duration) {
        let ring = &metadata.ring;
        let change = self.draw_override(metadata);
        let clock = self.clock(at);
        let is_slow = clock > read_started + Duration::from_millis(20);
        self.counters.add_if("slow ring reads", is_slow);
        self.on_ring(at, ring, Some(read_started));
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let membership = &mut process.membership;
        let synced = ControllerEvent::Synced {
            commands: membership
                .next_command(ring, clock)
                .into_iter()
                .chain(change)
                .collect(),
            stable_version: membership.stable_version(clock),
        };
        let is_handed_over = process.handed_over_version == membership.version();
        if !membership.has_left() {
            return self.controller_event(at, synced);
        }
        if ring.members.keys().all(|name| *name == process.id().name) {
            self.kind.oracle.losses.allow_loss();
        } else {
            assert!(
                is_handed_over && !ring.has(process.id()),
                "hand-over: n-{at} exits before it has left the ring and sent its counters"
            );
        }
        self.stop_member(at);
    }

    /// Applies a ring that a member read from the group at `read_started`, or received from a peer (`None`).
    pub(super) fn on_ring(&mut self, at: usize, ring: &Ring, read_started: Option<Duration>) {
        let (now, clock) = (self.now(), self.clock(at));
        let process = self.nodes[at].process.as_ref();
        if self.kind.parameters.replicates_late
            && process.is_some_and(|it| it.membership.version() < ring.version)
        {
            self.counters.add("replications just before a new ring");
            self.replicate(at);
        }
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let lease = process.membership.lease();
        if !lease.is_update(ring, read_started.is_some()) {
            return;
        }
        let (id, before) = (
            lease.id().clone(),
            lease.ring().cloned().unwrap_or_default(),
        );
        self.kind.oracle.on_ring(&id, ring, now);
        self.counters
            .add_if("rings received from a peer", read_started.is_none());
        process.gossip.set_ring(ring);
        process
            .membership
            .on_ring(ring.clone(), read_started, &mut process.losses, clock);
        process.last_read = process.last_read.max(read_started.unwrap_or_default());
        self.check_lease_end(at);
        if before.version == ring.version {
            return;
        }
        self.check_takeovers(at);
        let losses = &mut self.kind.oracle.losses;
        losses.seen(now + self.kind.parameters.latency);
        let is_next = before.version + 1 == ring.version && ring.has(&id);
        losses.allow_doubt(&id, |shard_key| {
            !is_next || ring.owner(shard_key) != Some(id.name.as_str())
        });
        self.trace.event(now, &[1, at as u64, ring.version], || {
            format!("{} sees {ring:?}", id.name)
        });
        for name in before.members.keys().filter(|name| **name != id.name) {
            let notification = Notification::Ring(ring.clone()).encode();
            self.send_to(at, name, Frame::Message(notification, UsageInFlight::new()));
        }
        let delay = self.rng.u64(..ms(4));
        self.after_on(delay, at, Event::HandOver { at });
        if ring.has(&id) {
            self.leave_if_chosen(at);
        }
    }

    /// Follows the committed ring, for the oracle.
    pub(super) fn on_committed(&mut self, command: &[u8]) {
        let command: Command =
            serde_json::from_slice(command).expect("a committed command decodes");
        if let Command::Overrides { base, changes, now } = &command {
            return self.commit_overrides(*base, changes, *now);
        }
        let (now, version) = (self.now(), self.kind.ring.version);
        let mut processes = self.nodes.iter().flat_map(|node| &node.process);
        let is_known = processes
            .clone()
            .filter(|it| self.kind.ring.has(it.id()))
            .all(|it| it.membership.version() == version);
        let process = processes.find(|it| command == Command::Leave(it.id().clone()));
        let is_eviction =
            matches!(command, Command::Leave(_)) && process.is_none_or(|it| !it.is_leaving);
        let before = self.kind.ring.clone();
        if !self.kind.ring.apply(command.clone()) {
            return;
        }
        self.kind.old_rings.push((before, now));
        self.check_late_commands();
        assert!(
            self.kind.parameters.latency == 0 || !is_eviction || process.is_none(),
            "liveness: {command:?} evicts a member that is only slow"
        );
        self.counters.add("ring changes");
        self.counters
            .add_if("running members evicted", is_eviction && process.is_some());
        self.counters
            .add_if("dead members evicted", is_eviction && process.is_none());
        self.kind
            .oracle
            .losses
            .changed(&self.kind.ring, is_known, now);
        self.trace
            .event(now, &[2, version], || format!("ring: {command:?}"));
    }

    /// Sends a non-voter's request to a voter.
    fn forward(&mut self, at: usize, voter: &str, request: &ForwardedRequest) {
        let number = self.next_number();
        if let Some(process) = &mut self.nodes[at].process {
            process.awaited_response = Some(number);
        }
        let bytes = serde_json::to_vec(request).expect("a request encodes");
        // A failure is either a refused connection or a timeout.
        let is_refused =
            !self.send_to(at, voter, Frame::ForwardedRequest(number, bytes)) && self.rng.bool();
        let timeout = if is_refused {
            ms(1)
        } else {
            FORWARD_TIMEOUT.as_micros() as Time
        };
        self.after_on(timeout, at, Event::ForwardTimeout { at, number });
    }

    pub(super) fn on_forwarded_request(&mut self, at: usize, reply_to: ReplyTo, bytes: &[u8]) {
        let (clock, process) = (self.clock(at), self.nodes[at].process.as_ref());
        let event = ControllerEvent::Request {
            request: ForwardedRequest::decode(bytes).expect("a request decodes"),
            reply_to,
            stable_version: process.and_then(|it| it.membership.stable_version(clock)),
        };
        self.controller_event(at, event);
    }

    pub(super) fn on_forwarded_response(
        &mut self,
        at: usize,
        number: u64,
        response: Option<ForwardedResponse>,
    ) {
        let process = self.nodes[at].process.as_mut();
        if process.is_some_and(|it| it.awaited_response.take_if(|it| *it == number).is_some()) {
            self.counters
                .add_if("ring reads of non-voters", response.is_some());
            self.controller_event(at, ControllerEvent::Response(response));
        }
    }

    /// Ends a graceful shutdown: stops the controller, transfers leadership and exits.
    fn stop_member(&mut self, at: usize) {
        if let Some(process) = &mut self.nodes[at].process {
            process.driver = None;
        }
        self.counters.add("graceful shutdowns");
        let mut delay = self.rng.u64(..ms(5));
        if self.group_leader() == Some(at) {
            self.request_as_operator(at, Request::Transfer { to: None });
            delay += ms(20);
        }
        self.after_on(delay, at, Event::Exit { at });
    }

    /// Sends a request to the group and ignores the reply.
    pub(super) fn request_as_operator(&mut self, at: usize, request: Request) {
        let id = FIRST_OPERATOR_REQUEST + self.next_number();
        self.group_request(at, id, request);
    }
}

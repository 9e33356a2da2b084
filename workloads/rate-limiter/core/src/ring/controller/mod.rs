//! The RateLimiter's membership controller, which runs on every member. It reads the hash ring (the member list) from Raft, which
//! renews the member's lease on its counters. It proposes the member's join, leave and rules. On the Raft leader it also evicts
//! dead members and serves the non-voters.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use quorate_multi_raft_core::metadata::{self, Effect, Input};

use super::forward::{
    ForwardedRequest, ForwardedResponse, if_changed, is_voter, or_known, split_ordinal,
};
use super::machine::{Machine, Metadata};
use super::membership::{RENEW_INTERVAL, RETRY_INTERVAL};
use super::{Command, MIN_FEATURE_LEVEL, ProcessId, Ring};

/// The delay before reading back this member's own proposal.
const REREAD_DELAY: Duration = Duration::from_millis(5);
/// A non-voter that sent no request for this long counts as missing.
const NON_VOTER_TIMEOUT: Duration = Duration::from_millis(700);
/// A member that is missing for this long is evicted. If it returns sooner, it keeps its counters.
const EVICTION_DELAY: Duration = Duration::from_secs(3);

/// An input from the member. `R` addresses the response to a forwarded request. `stable_version` is
/// [`super::Membership::stable_version`].
#[derive(Debug)]
pub enum Event<R> {
    /// Read the ring as soon as possible.
    ReadNow,
    /// The response to [`Output::Sync`], with the commands that the member needs.
    Synced {
        commands: Vec<Command>,
        stable_version: Option<u64>,
    },
    /// A non-voter's request.
    Request {
        request: ForwardedRequest,
        reply_to: R,
        stable_version: Option<u64>,
    },
    /// The response to [`Output::Forward`]; `None` after a failure or [`super::FORWARD_TIMEOUT`].
    Response(Option<ForwardedResponse>),
}

/// An action for the member.
#[derive(Debug)]
pub enum Output<R> {
    /// Call [`super::Membership::on_member_count`].
    MemberCount(usize),
    /// Apply the rules and the ring of a read, and respond with [`Event::Synced`].
    Sync {
        metadata: Arc<Metadata>,
        read_started: Duration,
    },
    /// Apply a ring that was read for a non-voter, with the start of the read.
    Ring(Ring, Duration),
    /// Call [`super::Membership::on_read_failed`].
    ReadFailed,
    /// Send a request to the named voter, and respond with [`Event::Response`].
    Forward(String, ForwardedRequest),
    /// Respond to an [`Event::Request`].
    Respond(R, Option<ForwardedResponse>),
}

type Effects<R> = Vec<Effect<Output<R>>>;

/// A sequence of requests to the group, sent one at a time. Outcomes are ignored, because the next read shows them.
#[derive(Debug)]
struct Job<R> {
    proposals: VecDeque<Command>,
    /// The non-voter's request that this job serves. `None` for the member's own job.
    forwarded: Option<(ForwardedRequest, R)>,
    is_reading: bool,
    /// When the request in flight was sent.
    sent: Duration,
}

impl<R> Job<R> {
    fn new(proposals: Vec<Command>, forwarded: Option<(ForwardedRequest, R)>) -> Self {
        Self {
            proposals: proposals.into(),
            forwarded,
            is_reading: false,
            sent: Duration::ZERO,
        }
    }
}

/// The state of a non-voter.
#[derive(Debug, Default)]
struct Forwarder {
    /// The ordinal of the voter to ask.
    voter: usize,
    /// Whether that voter responded as the leader.
    has_leader: bool,
    /// When the last request was sent.
    sent: Duration,
    /// The commands for the next request.
    commands: Vec<Command>,
}

/// The sans-io membership controller.
#[derive(Debug)]
pub struct Controller<R> {
    id: ProcessId,
    voters: usize,
    /// When the next read is due. `None` while the member's own job runs.
    next_read: Option<Duration>,
    /// An [`Event::ReadNow`] arrived during that job.
    must_read: bool,
    /// The result of the latest read.
    metadata: Arc<Metadata>,
    level: u32,
    is_leader: bool,
    /// The members of the Raft group, each with whether it is in sync.
    group: Vec<(String, bool)>,
    /// By the id of the request in flight.
    jobs: BTreeMap<u64, Job<R>>,
    last_id: u64,
    last_step: Duration,
    /// Since when each ring member has been missing, as the Raft leader sees it.
    missing: BTreeMap<ProcessId, Duration>,
    /// The names of the members that this leader has evicted, until they are back on the ring.
    evicted: BTreeSet<String>,
    /// When each non-voter's last request was served.
    last_contact: BTreeMap<ProcessId, Duration>,
    forwarder: Forwarder,
}

impl<R> metadata::Controller for Controller<R> {
    type Machine = Machine;
    type Event = Event<R>;
    type Output = Output<R>;

    fn step(&mut self, input: Input<Metadata, Event<R>>, now: Duration, out: &mut Effects<R>) {
        match input {
            Input::Tick | Input::State(_) => {}
            Input::Level(level) => self.level = level,
            Input::Members(members) => self.group = members,
            Input::Leader(name) => self.is_leader = name.as_ref() == Some(&self.id.name),
            Input::Read { id, state } => self.on_done(id, state, now, out),
            Input::Proposed { id, .. } => self.on_done(id, None, now, out),
            Input::Event(event) => self.on_event(event, now, out),
        }
        self.last_step = now;
        while let Some((id, job)) = self.jobs.first_key_value()
            && job.sent + RENEW_INTERVAL <= now
        {
            self.on_done(*id, None, now, out);
        }
        if self.next_read.take_if(|due| *due <= now).is_some() {
            self.start_read(now, out);
        }
    }

    fn deadline(&self) -> Duration {
        let timeout = self.jobs.values().next().map(|it| it.sent + RENEW_INTERVAL);
        let deadlines = timeout.into_iter().chain(self.next_read);
        deadlines.min().unwrap_or(self.last_step + RENEW_INTERVAL)
    }

    fn failed_members(&self, _: Duration) -> Vec<String> {
        let evicted = self.evicted.iter().filter(|_| self.is_leader);
        evicted.cloned().collect()
    }
}

impl<R> Controller<R> {
    /// Creates the controller of member `id`, in a cluster whose `voters` lowest ordinals are voters.
    #[must_use]
    pub fn new(id: ProcessId, voters: usize, now: Duration) -> Self {
        Self {
            id,
            voters,
            next_read: Some(now),
            must_read: false,
            metadata: Arc::default(),
            level: MIN_FEATURE_LEVEL,
            is_leader: false,
            group: Vec::new(),
            jobs: BTreeMap::new(),
            last_id: 0,
            last_step: now,
            missing: BTreeMap::new(),
            evicted: BTreeSet::new(),
            last_contact: BTreeMap::new(),
            forwarder: Forwarder::default(),
        }
    }

    fn on_event(&mut self, event: Event<R>, now: Duration, out: &mut Effects<R>) {
        match event {
            Event::ReadNow => {
                self.must_read = self.next_read.is_none();
                self.next_read = self.next_read.map(|_| now);
            }
            Event::Synced { commands, .. } if !is_voter(&self.id.name, self.voters) => {
                let is_idle = self.forwarder.has_leader && commands.is_empty();
                self.forwarder.commands = commands;
                self.read_after(
                    if is_idle {
                        RENEW_INTERVAL
                    } else {
                        RETRY_INTERVAL
                    },
                    now,
                );
            }
            Event::Synced {
                mut commands,
                stable_version,
            } => {
                commands.extend(self.expired_members(now));
                commands.extend(self.removed_voter().filter(|_| stable_version.is_some()));
                match commands.is_empty() {
                    true => self.read_after(RENEW_INTERVAL, now),
                    false => self.send(Job::new(commands, None), now, out),
                }
            }
            Event::Request {
                mut request,
                reply_to,
                stable_version,
            } => {
                // Joins and leaves are serialized: counters handed to a member that is also leaving would be lost.
                let mut forwarded = self.jobs.values().flat_map(|job| &job.forwarded);
                let is_busy =
                    forwarded.any(|(it, _)| it.commands.iter().any(Command::changes_ring));
                let is_stable = !is_busy && stable_version >= Some(self.metadata.ring.version);
                let is_allowed = |it: &Command| self.is_leader && (is_stable || !it.changes_ring());
                request.commands.retain(is_allowed);
                let job = Job::new(request.commands.clone(), Some((request, reply_to)));
                self.send(job, now, out);
            }
            Event::Response(response) => self.on_response(response, now, out),
        }
    }

    fn read_after(&mut self, delay: Duration, now: Duration) {
        let must_read = std::mem::take(&mut self.must_read);
        self.next_read = Some(if must_read { now } else { now + delay });
    }

    fn start_read(&mut self, now: Duration, out: &mut Effects<R>) {
        let Some((pool, ordinal)) = split_ordinal(&self.id.name).filter(|it| it.1 >= self.voters)
        else {
            out.push(Effect::Output(Output::MemberCount(self.group.len())));
            return self.send(Job::new(Vec::new(), None), now, out);
        };
        let request = ForwardedRequest {
            from: self.id.clone(),
            rules: self.metadata.rules.as_ref().map(|(version, _)| *version),
            overrides: self.metadata.overrides.as_ref().map(|it| it.0),
            commands: std::mem::take(&mut self.forwarder.commands),
        };
        self.forwarder.sent = now;
        let voter = format!("{pool}-{}", self.forwarder.voter);
        out.extend(
            [
                Output::MemberCount(ordinal + 1),
                Output::Forward(voter, request),
            ]
            .map(Effect::Output),
        );
    }

    /// Sends a job's next proposal, or its read if none is left.
    fn send(&mut self, mut job: Job<R>, now: Duration, out: &mut Effects<R>) {
        self.last_id += 1;
        let (id, proposal) = (self.last_id, job.proposals.pop_front());
        (job.is_reading, job.sent) = (proposal.is_none(), now);
        self.jobs.insert(id, job);
        out.push(
            proposal.map_or(Effect::Read { id }, |command| Effect::Propose {
                id,
                level: command.level(),
                command: Machine::encode(&command),
            }),
        );
    }

    /// Handles the completion or timeout of a request. `read` is the result of a successful read.
    fn on_done(
        &mut self,
        id: u64,
        read: Option<Arc<Metadata>>,
        now: Duration,
        out: &mut Effects<R>,
    ) {
        let Some(job) = self.jobs.remove(&id) else {
            return;
        };
        if !job.is_reading {
            return match job.proposals.is_empty() && job.forwarded.is_none() {
                true => self.read_after(REREAD_DELAY, now),
                false => self.send(job, now, out),
            };
        }
        let Some((request, reply_to)) = job.forwarded else {
            return self.on_own_read(read, job.sent, now, out);
        };
        let response = read.map(|metadata| {
            let ring = metadata.ring.clone();
            out.push(Effect::Output(Output::Ring(ring.clone(), job.sent)));
            self.last_contact.insert(request.from, now);
            self.last_contact.retain(|id, _| ring.has(id));
            let rules = if_changed(metadata.rules.as_ref(), request.rules);
            let overrides = if_changed(metadata.overrides.as_ref(), request.overrides);
            self.metadata = metadata;
            ForwardedResponse {
                ring,
                rules,
                overrides,
                is_leader: self.is_leader,
                level: self.level,
            }
        });
        out.push(Effect::Output(Output::Respond(reply_to, response)));
    }

    fn on_own_read(
        &mut self,
        read: Option<Arc<Metadata>>,
        read_started: Duration,
        now: Duration,
        out: &mut Effects<R>,
    ) {
        let Some(metadata) = read else {
            self.read_after(RETRY_INTERVAL, now);
            return out.push(Effect::Output(Output::ReadFailed));
        };
        self.metadata = Arc::clone(&metadata);
        out.push(Effect::Output(Output::Sync {
            metadata,
            read_started,
        }));
    }

    /// Handles a voter's response on a non-voter, which tries the voters in turn until it finds the leader.
    fn on_response(
        &mut self,
        response: Option<ForwardedResponse>,
        now: Duration,
        out: &mut Effects<R>,
    ) {
        let forwarder = &mut self.forwarder;
        forwarder.has_leader = response.as_ref().is_some_and(|it| it.is_leader);
        forwarder.voter = (forwarder.voter + usize::from(!forwarder.has_leader)) % self.voters;
        let read = response.map(|response| {
            Arc::new(Metadata {
                ring: response.ring,
                rules: or_known(response.rules, self.metadata.rules.as_ref()),
                overrides: or_known(response.overrides, self.metadata.overrides.as_ref()),
            })
        });
        self.on_own_read(read, self.forwarder.sent, now, out);
    }

    /// On the leader, `Leave` for a voter that was removed from the Raft group. Its pod is about to stop, so it must hand over now.
    fn removed_voter(&self) -> Option<Command> {
        let is_removed = |id: &ProcessId| {
            is_voter(&id.name, self.voters) && self.group.iter().all(|(name, _)| *name != id.name)
        };
        let removed = self.metadata.ring.ids().find(is_removed);
        removed.filter(|_| self.is_leader).map(Command::Leave)
    }

    /// On the leader, `Leave` for each member that has been missing for `EVICTION_DELAY`.
    fn expired_members(&mut self, now: Duration) -> Vec<Command> {
        let is_present = |id: &ProcessId| {
            let last_contact = self.last_contact.get(id);
            self.group
                .iter()
                .any(|(name, in_sync)| *name == id.name && *in_sync)
                || last_contact.is_some_and(|then| now < *then + NON_VOTER_TIMEOUT)
        };
        let absent = self
            .metadata
            .ring
            .ids()
            .filter(|id| self.is_leader && !is_present(id));
        let since = |id: &ProcessId| self.missing.get(id).copied().unwrap_or(now);
        self.missing = absent.map(|id| (id.clone(), since(&id))).collect();
        let expired = self
            .missing
            .iter()
            .filter(|(_, since)| **since + EVICTION_DELAY <= now);
        let expired: Vec<_> = expired.map(|(id, _)| id.clone()).collect();
        let ring = &self.metadata.ring;
        self.evicted
            .retain(|name| self.is_leader && ring.ids().all(|id| id.name != *name));
        self.evicted
            .extend(expired.iter().map(|id| id.name.clone()));
        expired.into_iter().map(Command::Leave).collect()
    }
}

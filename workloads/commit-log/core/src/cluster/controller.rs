//! The CommitLog controller: tracks broker heartbeats, fences brokers whose session expires, which starts the failover of their
//! partitions, and proposes broker requests to the metadata Raft group. One runs beside each Raft member. The one beside the Raft
//! leader is active.
//!
//! Safety does not depend on the controller, because the state machine validates every command. A stale controller can at worst
//! fence a live broker, whose next heartbeat unfences it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_multi_raft_core::metadata;

use super::machine::MetadataMachine;
use super::message::{ControllerHint, ControllerRequest, ControllerResponse, Envelope, Message};
use super::response_cache::{Requester, ResponseCache};
use super::state::{
    APPLIED_REQUESTS_LEVEL, BeginRequest, BrokerSession, ClusterMetadata, Command, Outcome,
    level_of,
};
use crate::planted::planted;
use crate::tuning::Tuning;

/// Limit on queued requests. Further ones are dropped, and the broker retries.
const MAX_QUEUED_REQUESTS: usize = 100_000;
/// Preferred leader elections start after all replicas have been in sync for this many session timeouts. A flapping broker
/// therefore moves no leadership.
const STABLE_SESSION_TIMEOUTS: u32 = 4;
/// Preferred leader elections per round. Each makes clients refresh their metadata.
const MAX_PREFERRED_ELECTIONS: usize = 100;
/// A metadata commit that takes this long shows that the brokers' disks are slow.
const SLOW_COMMIT: Duration = Duration::from_millis(100);
/// An upper bound on the fsyncs that create a log and list it in its topic's manifest.
const SYNCS_PER_NEW_LOG: u32 = 16;
/// The longest time for which new logs delay the fencing of a broker, which may be dead.
const MAX_FENCING_DELAY: Duration = Duration::from_secs(20);

/// An input to the controller. Its events are messages from brokers.
pub type Input = metadata::Input<ClusterMetadata, Envelope>;
/// An effect of the controller. Its outputs are messages with the destination broker's id.
pub type Effect = metadata::Effect<(i32, Message)>;

/// The in-flight proposal, with each requester and its number of commands.
#[derive(Debug, Default)]
struct Proposal {
    proposal_id: u64,
    proposed_at: Duration,
    requesters: Vec<(Requester, usize)>,
}

/// The sans-I/O controller.
#[derive(Debug)]
pub struct Controller {
    broker_id: i32,
    /// A broker is fenced after this long without a heartbeat.
    session_timeout: Duration,
    leader: Option<i32>,
    /// The Raft leader's name. The brokers' names differ only in their ids.
    leader_name: Option<String>,
    /// When the Raft leader last changed.
    since: Duration,
    /// The feature level that all brokers support.
    level: u32,
    /// Whether partitions move by themselves after the broker count has changed.
    pub rebalances: bool,
    /// False for a standalone broker, whose requests no other controller can receive.
    pub is_replicated: bool,
    /// Limits the size of a proposal.
    pub tuning: Tuning,
    state: Arc<ClusterMetadata>,
    /// Since when all replicas are in sync, or the last preferred election round. `None` while a partition is under-replicated.
    stable_since: Option<Duration>,
    /// By broker and session, so that a late message of a dead process cannot fence its successor.
    last_heartbeats: BTreeMap<(i32, i64), Duration>,
    waiting: BTreeMap<Requester, Vec<Command>>,
    responses: ResponseCache,
    /// Commands that need no response.
    one_way_commands: Vec<Command>,
    proposal: Option<Proposal>,
    last_proposal_id: u64,
    /// How long the last proposal took.
    commit_latency: Duration,
    /// Until when brokers may be busy creating logs.
    creating_logs_until: Duration,
    next: Duration,
}

impl metadata::Controller for Controller {
    type Machine = MetadataMachine;
    type Event = Envelope;
    type Output = (i32, Message);

    fn step(&mut self, input: Input, now: Duration, out: &mut Vec<Effect>) {
        if let Some(proposal) = &self.proposal
            && matches!(input, Input::State(_) | Input::Proposed { .. })
        {
            self.commit_latency = now.saturating_sub(proposal.proposed_at);
        }
        match input {
            Input::Tick | Input::Members(_) | Input::Read { .. } => {}
            Input::Leader(name) => {
                self.set_leader(name.as_deref().and_then(broker_id), now);
                self.leader_name = name;
            }
            Input::Level(level) => self.level = level,
            Input::State(state) => self.update_metadata(state, now, out),
            Input::Proposed { id, outcome } => self.proposed(id, outcome, out),
            Input::Event(envelope) => self.handle_message(envelope, now, out),
        }
        if self.is_active() && self.proposal.is_none() {
            self.propose(now, out);
        }
        self.next = now + self.session_timeout / 8;
    }

    fn deadline(&self) -> Duration {
        self.next
    }

    fn failed_members(&self, _: Duration) -> Vec<String> {
        let own_name = self.leader_name.as_ref().filter(|_| self.is_active());
        let Some((prefix, _)) = own_name.and_then(|name| name.rsplit_once('-')) else {
            return Vec::new();
        };
        let fenced = self.state.brokers.iter().filter(|(_, it)| it.is_fenced);
        fenced.map(|(id, _)| format!("{prefix}-{id}")).collect()
    }
}

impl Controller {
    /// Creates the controller that runs beside broker `own`.
    pub fn new(own: i32, session_timeout: Duration, now: Duration) -> Self {
        Self {
            broker_id: own,
            session_timeout,
            leader: None,
            leader_name: None,
            since: now,
            level: 0,
            rebalances: true,
            is_replicated: true,
            tuning: Tuning::default(),
            state: Arc::default(),
            stable_since: None,
            last_heartbeats: BTreeMap::new(),
            waiting: BTreeMap::new(),
            responses: ResponseCache::default(),
            one_way_commands: Vec::new(),
            proposal: None,
            last_proposal_id: 0,
            commit_latency: Duration::ZERO,
            creating_logs_until: Duration::ZERO,
            next: now,
        }
    }

    /// Whether this controller believes that it is the active one.
    pub fn is_active(&self) -> bool {
        self.leader == Some(self.broker_id)
    }

    fn records_requests(&self) -> bool {
        self.is_replicated
            && (self.level >= APPLIED_REQUESTS_LEVEL || planted!(RecordsRequestsBeforeUpgrade))
    }

    fn set_leader(&mut self, leader: Option<i32>, now: Duration) {
        if leader != self.leader {
            self.leader = leader;
            // Every broker gets a full session timeout to reach the new controller.
            self.since = now;
            self.stable_since = self.stable_since.map(|_| now);
            self.last_heartbeats.clear();
            self.waiting.clear();
            self.one_way_commands.clear();
        }
    }

    fn update_metadata(
        &mut self,
        state: Arc<ClusterMetadata>,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        if state.version <= self.state.version {
            return;
        }
        self.allow_for_new_logs(&state, now);
        self.state = state;
        self.last_heartbeats.retain(|&(broker, session), at| {
            self.state.is_registered(broker, session) || now <= *at + self.session_timeout
        });
        let is_healthy = self.state.is_fully_replicated();
        self.stable_since = is_healthy.then(|| self.stable_since.unwrap_or(now));
        if self.is_active() {
            for broker in self.state.brokers.keys() {
                send(*broker, Message::Metadata(Arc::clone(&self.state)), out);
            }
        }
    }

    /// Brokers send no heartbeat while they create logs. On slow disks that outlasts the session, so
    /// every new topic would fence all of its replicas.
    fn allow_for_new_logs(&mut self, next: &ClusterMetadata, now: Duration) {
        if !self.is_active() || self.commit_latency < SLOW_COMMIT {
            return;
        }
        let partitions = |state: &ClusterMetadata| -> usize {
            state.topics.values().map(|it| it.partitions.len()).sum()
        };
        let added = partitions(next).saturating_sub(partitions(&self.state));
        let time = self.commit_latency * SYNCS_PER_NEW_LOG * added as u32;
        let until = self.creating_logs_until.max(now) + time;
        self.creating_logs_until = until.min(now + MAX_FENCING_DELAY);
    }

    fn handle_message(&mut self, envelope: Envelope, now: Duration, out: &mut Vec<Effect>) {
        let Envelope {
            from,
            session,
            message,
            ..
        } = envelope;
        if !self.is_active() {
            // Redirect the broker to the active controller, if that is known.
            let broker = self.leader.unwrap_or(-1);
            return send(
                from,
                Message::ControllerHint(ControllerHint { broker }),
                out,
            );
        }
        match message {
            Message::Heartbeat(broker_heartbeat) => {
                self.last_heartbeats.insert((from, session), now);
                send(
                    from,
                    Message::ControllerHint(ControllerHint {
                        broker: self.broker_id,
                    }),
                    out,
                );
                if broker_heartbeat.version < self.state.version {
                    send(from, Message::Metadata(Arc::clone(&self.state)), out);
                }
            }
            Message::Request(controller_request)
                if level_of(&controller_request.commands) > self.level =>
            {
                let refused = Outcome::too_new(level_of(&controller_request.commands), self.level);
                let (number, outcomes) = (
                    controller_request.number,
                    vec![refused; controller_request.commands.len()],
                );
                send(
                    from,
                    Message::Response(ControllerResponse { number, outcomes }),
                    out,
                );
            }
            Message::Request(ControllerRequest { number: 0, .. })
                if self.one_way_commands.len() > MAX_QUEUED_REQUESTS => {}
            Message::Request(ControllerRequest {
                number: 0,
                commands,
            }) => {
                for command in &commands {
                    self.track_sessions(command, now);
                }
                self.one_way_commands.extend(commands);
            }
            // The metadata group would refuse it. A new process repeats it after its registration.
            Message::Request(_)
                if self.records_requests()
                    && self.state.version > 0
                    && !self.state.is_registered(from, session) => {}
            Message::Request(ControllerRequest { number, commands }) => {
                let requester = (from, session, number);
                if let Some(outcomes) = self.responses.get(&requester).cloned() {
                    let response = ControllerResponse { number, outcomes };
                    return send(from, Message::Response(response), out);
                }
                let is_under_way = |proposal: &Proposal| {
                    let mut requesters = proposal.requesters.iter();
                    requesters.any(|(other, _)| *other == requester)
                };
                let is_known = self.proposal.as_ref().is_some_and(is_under_way);
                if !is_known && self.waiting.len() < MAX_QUEUED_REQUESTS {
                    self.waiting.insert(requester, commands);
                }
            }
            _ => {}
        }
    }

    /// Notes the sessions that a broker's command begins or ends.
    fn track_sessions(&mut self, command: &Command, now: Duration) {
        match command {
            // Otherwise its last heartbeat would unfence it again.
            Command::Fence(it) => {
                self.last_heartbeats.remove(&(it.broker, it.session));
            }
            // The first heartbeat may have been lost, or have gone to another controller.
            Command::Register(it) => {
                self.last_heartbeats.remove(&(it.broker, it.replaces));
                self.last_heartbeats
                    .insert((it.broker, it.registration.session), now);
            }
            _ => {}
        }
    }

    fn proposed(&mut self, proposal_id: u64, outcome: metadata::Outcome, out: &mut Vec<Effect>) {
        let ended = self
            .proposal
            .take_if(|proposal| proposal.proposal_id == proposal_id);
        // Brokers that get no response retry.
        let (Some(Proposal { requesters, .. }), metadata::Outcome::Applied(response)) =
            (ended, outcome)
        else {
            return;
        };
        let mut outcomes: Vec<Outcome> = MetadataMachine::outcomes(response);
        for (requester @ (broker, _, number), many) in requesters {
            let rest = outcomes.split_off(many.min(outcomes.len()));
            let outcomes = std::mem::replace(&mut outcomes, rest);
            self.responses.insert(requester, &outcomes);
            send(
                broker,
                Message::Response(ControllerResponse { number, outcomes }),
                out,
            );
        }
    }

    fn propose(&mut self, now: Duration, out: &mut Vec<Effect>) {
        let (mut commands, mut requesters) = (Vec::new(), Vec::new());
        while let Some((requester, requested)) = self.waiting.pop_first() {
            requesters.push((requester, requested.len()));
            if self.records_requests() {
                let (broker, session, number) = requester;
                commands.push(Command::BeginRequest(BeginRequest {
                    broker,
                    session,
                    number,
                    commands: requested.len() as i32,
                }));
            }
            commands.extend(requested);
            if commands.len() >= self.tuning.max_batch_commands {
                break;
            }
        }
        commands.extend(self.fencing_commands(now));
        commands.append(&mut self.one_way_commands);
        commands.extend(self.preferred_elections(now));
        if commands.is_empty() {
            commands = self.state.rebalance_commands(self.rebalances);
        }
        if commands.is_empty() {
            return;
        }
        self.last_proposal_id += 1;
        let (proposal_id, level) = (self.last_proposal_id, level_of(&commands));
        self.proposal = Some(Proposal {
            proposal_id,
            proposed_at: now,
            requesters,
        });
        let (id, command) = (proposal_id, MetadataMachine::encode(&commands));
        out.push(Effect::Propose { id, level, command });
    }

    /// Preferred leader elections, once the cluster has been stable for long enough.
    fn preferred_elections(&mut self, now: Duration) -> Vec<Command> {
        let is_stable =
            |since: Duration| now > since + self.session_timeout * STABLE_SESSION_TIMEOUTS;
        if !self.stable_since.is_some_and(is_stable) {
            return Vec::new();
        }
        let imbalanced = self.state.imbalanced_partitions(MAX_PREFERRED_ELECTIONS);
        // A rolling restart waits for these elections, so the next round follows a full one soon.
        let stable_for = match imbalanced.len() < MAX_PREFERRED_ELECTIONS {
            true => Duration::ZERO,
            false => self.session_timeout * STABLE_SESSION_TIMEOUTS - self.session_timeout / 4,
        };
        self.stable_since = Some(now - stable_for);
        imbalanced
            .into_iter()
            .map(Command::ElectPreferred)
            .collect()
    }

    /// Commands that fence expired brokers and unfence returned ones.
    fn fencing_commands(&self, now: Duration) -> Vec<Command> {
        let changed = self.state.brokers.iter().filter_map(|(broker, member)| {
            let (broker, session) = (*broker, member.session);
            let last_heartbeat = self.last_heartbeats.get(&(broker, session));
            let since = last_heartbeat.copied().unwrap_or(self.since);
            let is_silent = now > since + self.session_timeout;
            let presence = BrokerSession { broker, session };
            match (is_silent, member.is_fenced) {
                (true, false)
                    if now < self.creating_logs_until && now < since + MAX_FENCING_DELAY =>
                {
                    None
                }
                (true, false) => Some(Command::Fence(presence)),
                (false, true) if last_heartbeat.is_some() => Some(Command::Unfence(presence)),
                _ => None,
            }
        });
        changed.collect()
    }
}

/// The broker id at the end of a member's name.
fn broker_id(name: &str) -> Option<i32> {
    name.rsplit_once('-')?.1.parse().ok()
}

fn send(to: i32, message: Message, out: &mut Vec<Effect>) {
    out.push(Effect::Output((to, message)));
}

#[cfg(test)]
mod tests {
    use quorate_kafka::ErrorCode;
    use quorate_multi_raft_core::metadata::Controller as _;

    use super::super::AppliedRequests;
    use super::super::message::BrokerHeartbeat;
    use super::super::scram::AlterScramUser;
    use super::super::state::{
        AlterIsr, BrokerRegistration, CreateTopic, FEATURE_LEVEL, MIN_FEATURE_LEVEL, Register,
    };
    use super::*;

    const SESSION_TIMEOUT: Duration = Duration::from_secs(2);

    struct World {
        controller: Controller,
        state: ClusterMetadata,
        requests: AppliedRequests,
        now: Duration,
        /// The outcomes in the last response.
        outcomes: Vec<Outcome>,
        last_request: i64,
    }

    impl World {
        /// Two brokers.
        fn new() -> Self {
            let mut world = Self {
                controller: Controller::new(0, SESSION_TIMEOUT, Duration::ZERO),
                state: ClusterMetadata::default(),
                requests: AppliedRequests::default(),
                now: Duration::ZERO,
                outcomes: Vec::new(),
                last_request: 0,
            };
            world.step(Input::Leader(Some("log-0".into())));
            world.request(0, Command::Bootstrap(ClusterMetadata::default()));
            for broker in 0..2 {
                let member = BrokerRegistration {
                    session: 1,
                    ..BrokerRegistration::default()
                };
                let register = Register {
                    broker,
                    replaces: 0,
                    registration: member,
                    ends: None,
                };
                world.request(broker, Command::Register(register));
                world.heartbeat(broker);
            }
            world
        }

        /// Handles an event and commits proposals immediately.
        fn step(&mut self, input: Input) {
            let mut effects = Vec::new();
            self.controller.step(input, self.now, &mut effects);
            for effect in effects {
                match effect {
                    Effect::Propose { id, command, .. } => {
                        let response =
                            MetadataMachine::run(&mut self.state, &mut self.requests, command)
                                .unwrap();
                        self.step(Input::State(Arc::new(self.state.clone())));
                        let outcome = metadata::Outcome::Applied(response);
                        self.step(Input::Proposed { id, outcome });
                    }
                    Effect::Output((_, Message::Response(response))) => {
                        self.outcomes = response.outcomes
                    }
                    Effect::Output(_) | Effect::Read { .. } => {}
                }
            }
        }

        fn receive(&mut self, from: i32, message: Message) {
            self.now += SESSION_TIMEOUT / 10;
            self.step(Input::Event(Envelope {
                from,
                session: 1,
                number: 0,
                message,
            }));
        }

        fn heartbeat(&mut self, from: i32) {
            self.receive(from, Message::Heartbeat(BrokerHeartbeat::default()));
        }

        /// Submits a command and returns its outcome.
        fn request(&mut self, from: i32, command: Command) -> Outcome {
            let commands = vec![command];
            self.last_request += 1;
            let controller_request = ControllerRequest {
                number: self.last_request,
                commands,
            };
            self.receive(from, Message::Request(controller_request));
            self.outcomes.pop().unwrap()
        }
    }

    fn presence(broker: i32) -> BrokerSession {
        BrokerSession { broker, session: 1 }
    }

    #[test]
    fn a_stopped_or_expired_broker_is_fenced_until_it_heartbeats() {
        let mut world = World::new();
        let leaves = ControllerRequest {
            number: 0,
            commands: vec![Command::Fence(presence(1))],
        };
        world.receive(1, Message::Request(leaves));
        for _ in 0..3 {
            world.heartbeat(0);
            assert!(
                !world.state.is_live(1),
                "a controlled shutdown keeps it fenced"
            );
        }
        world.heartbeat(1);
        assert!(world.state.is_live(1));
        for _ in 0..12 {
            world.heartbeat(0);
        }
        assert!(world.state.is_live(0) && !world.state.is_live(1));
    }

    #[test]
    fn a_delayed_copy_of_a_request_gets_the_first_response_and_changes_nothing() {
        let mut world = World::new();
        let fenced = world.request(0, Command::Fence(presence(1)));
        let number = world.last_request;
        world.heartbeat(1);
        let version = world.state.version;
        let commands = vec![Command::Fence(presence(1))];
        world.receive(0, Message::Request(ControllerRequest { number, commands }));
        assert_eq!(world.outcomes, [fenced]);
        assert_eq!(world.state.version, version);
    }

    #[test]
    fn a_new_controller_does_not_restore_a_revoked_password() {
        let mut world = World::new();
        world.step(Input::Level(FEATURE_LEVEL));
        let grant = Command::AlterScramUser(AlterScramUser {
            name: "u".into(),
            upsertions: [(1, Default::default())].into(),
            ..AlterScramUser::default()
        });
        let granted = world.request(1, grant.clone());
        let number = world.last_request;
        assert_eq!(world.state.scram_users.len(), 1);
        let revoke = AlterScramUser {
            name: "u".into(),
            deletions: [1].into(),
            ..AlterScramUser::default()
        };
        world.request(0, Command::AlterScramUser(revoke));

        world.controller = Controller::new(0, SESSION_TIMEOUT, world.now);
        world.step(Input::State(Arc::new(world.state.clone())));
        world.step(Input::Level(FEATURE_LEVEL));
        world.step(Input::Leader(Some("log-0".into())));
        let commands = vec![grant];
        world.receive(1, Message::Request(ControllerRequest { number, commands }));
        assert_eq!(world.outcomes, [granted]);
        assert!(world.state.scram_users.is_empty());
    }

    #[test]
    fn a_command_above_the_feature_level_is_refused() {
        let mut world = World::new();
        let known = world.state.version;
        world.step(Input::Level(MIN_FEATURE_LEVEL));
        let refused = world.request(1, Command::BeginRequest(BeginRequest::default()));
        assert_eq!(refused.error, ErrorCode::UNSUPPORTED_VERSION);
        let error_message = refused.message.unwrap();
        assert!(error_message.contains("feature level 8"), "{error_message}");
        assert_eq!(world.state.version, known);
    }

    #[test]
    fn the_preferred_replica_leads_again_once_the_cluster_is_stable() {
        let mut world = World::new();
        let create = CreateTopic {
            id: 7,
            name: "t".into(),
            partitions: 1,
            replicas: 2,
            min_isr: 1,
            max_partitions_per_broker: 9,
            ..CreateTopic::default()
        };
        world.request(0, Command::CreateTopic(create));
        let partition_state = |world: &World| world.state.topics["t"].partitions[0].clone();
        let first = partition_state(&world).leader;
        world.request(first, Command::Fence(presence(first)));
        world.heartbeat(first);
        let other = partition_state(&world);
        assert_ne!(other.leader, first);
        // The time until the preferred replica leads again.
        let waits = |world: &mut World| {
            let started = world.now;
            while partition_state(world).leader != first
                && world.now < started + SESSION_TIMEOUT * 3 * STABLE_SESSION_TIMEOUTS
            {
                world.heartbeat(0);
                world.heartbeat(1);
            }
            world.now - started
        };
        world.step(Input::Level(FEATURE_LEVEL));
        assert!(
            waits(&mut world) >= SESSION_TIMEOUT * 3 * STABLE_SESSION_TIMEOUTS,
            "it is not in the ISR"
        );
        let sync = AlterIsr {
            topic: 7,
            index: 0,
            epoch: other.epoch,
            revision: partition_state(&world).revision,
            isr: [(0, 1), (1, 1)].into(),
        };
        world.request(other.leader, Command::AlterIsr(sync));
        assert!(waits(&mut world) <= SESSION_TIMEOUT * (STABLE_SESSION_TIMEOUTS + 1));
        assert_eq!(partition_state(&world).leader, first);
    }
}

//! The Cache cluster's controller: grants leases to primaries and decides failovers. One runs beside each Raft member; the
//! leader's is the active one.
//!
//! It uses only the map, the nodes' requests and its own clock. The map validates each decision again when it is applied.
//! At most one proposal is in flight.

mod failover;
mod lossy_failovers;
mod placement;
mod rebalance;
mod recovery;
#[cfg(test)]
mod safety_tests;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_multi_raft_core::metadata::{self, Outcome};

pub use lossy_failovers::LossyFailover;

use self::failover::Failover;
use self::lossy_failovers::LossyFailovers;
use super::bus::{ControllerRequest, ControllerResponse, MIN_FEATURE_LEVEL, Message, Position};
use super::map::{ClusterMap, Command, Layout, MapStateMachine, Member, Name, ProcessId, Role};
use super::settings::Settings;
use crate::planted::planted;

/// An input to the controller.
pub type Input = metadata::Input<ClusterMap, Event>;
/// An effect of the controller. Its outputs are messages to nodes.
pub type Effect = metadata::Effect<(Name, Message)>;

/// An input from a node or the operator.
#[derive(Clone, Debug)]
pub enum Event {
    /// A request from a node.
    Request(ProcessId, ControllerRequest),
    /// Sets the desired layout. The caller repeats it until the map shows it.
    SetLayout(Layout),
}

/// A node's latest heartbeat.
#[derive(Clone, Copy, Debug)]
struct LastHeartbeat {
    incarnation: u64,
    at: Duration,
    map_version: u64,
    position: Option<Position>,
}

/// A primary's request to renew its lease.
#[derive(Clone, Debug)]
struct Renewal {
    from: ProcessId,
    sent: u64,
    received: Duration,
}

/// The period in which this controller is the active one.
#[derive(Clone, Copy, Debug)]
struct ActiveEpoch {
    epoch: u64,
    since: Duration,
}

/// The controller's state machine. It does no I/O.
#[derive(Debug)]
pub struct Controller {
    id: ProcessId,
    settings: Settings,
    leader: Option<Name>,
    /// The cluster's feature level (like Kafka's `metadata.version`).
    level: u32,
    map: Arc<ClusterMap>,
    /// Identifies the latest attempt to become active. Earlier attempts count as another controller's.
    token: u64,
    active_epoch: Option<ActiveEpoch>,
    heartbeats: BTreeMap<Name, LastHeartbeat>,
    /// When each node last sent any request. A registration may commit before the node's first heartbeat arrives.
    last_requests: BTreeMap<Name, Duration>,
    /// Map changes requested by nodes: the latest per node and request type.
    pending_commands: BTreeMap<(Name, u8), Command>,
    /// The latest desired layout, until it is proposed.
    layout: Option<Layout>,
    pending_renewals: BTreeMap<Name, Renewal>,
    reading: Option<(u64, Vec<Renewal>)>,
    proposal: Option<u64>,
    /// The map version that resulted from the latest proposal.
    applied_version: u64,
    /// The counter for read rounds and proposal tickets.
    last_number: u64,
    failover: Failover,
    lossy_failovers: LossyFailovers,
    next_tick: Duration,
}

impl metadata::Controller for Controller {
    type Machine = MapStateMachine;
    type Event = Event;
    type Output = (Name, Message);

    fn step(&mut self, input: Input, now: Duration, out: &mut Vec<Effect>) {
        match input {
            Input::Tick | Input::Members(_) => {}
            Input::Leader(leader) => self.leader = leader.map(Name::from),
            Input::Level(level) => {
                if std::mem::replace(&mut self.level, level) != level {
                    self.map
                        .nodes
                        .keys()
                        .for_each(|name| self.announce_level(name, out));
                }
            }
            Input::State(map) => self.update_map(map, now, out),
            Input::Read { id, state } => self.on_read(id, state, now, out),
            Input::Proposed { id, outcome } => self.on_proposed(id, outcome),
            Input::Event(Event::Request(from, request)) => {
                self.handle_request(from, request, now, out)
            }
            Input::Event(Event::SetLayout(layout)) => self.layout = Some(layout),
        }
        if self.is_leader() {
            self.decide(now, out);
            self.start_lease_read(out);
        }
        self.next_tick = now + self.settings.renew_interval / 4;
    }

    fn deadline(&self) -> Duration {
        self.next_tick
    }

    fn failed_members(&self, now: Duration) -> Vec<String> {
        let failed = self.failed_processes(now).into_iter().flatten();
        failed.map(|id| id.name.to_string()).collect()
    }
}

impl Controller {
    /// Creates an inactive controller.
    pub fn new(id: ProcessId, settings: Settings, now: Duration) -> Self {
        Self {
            id,
            settings,
            leader: None,
            level: MIN_FEATURE_LEVEL,
            map: Arc::default(),
            token: 0,
            active_epoch: None,
            heartbeats: BTreeMap::new(),
            last_requests: BTreeMap::new(),
            pending_commands: BTreeMap::new(),
            layout: None,
            pending_renewals: BTreeMap::new(),
            reading: None,
            proposal: None,
            applied_version: 0,
            last_number: 0,
            failover: Failover::default(),
            lossy_failovers: LossyFailovers::default(),
            next_tick: now,
        }
    }

    /// Whether this is the active controller, as far as it knows.
    pub fn is_active(&self) -> bool {
        self.is_leader() && self.active_epoch.is_some()
    }

    /// The latest lossy failover that this controller has decided, by shard.
    pub fn lossy_failovers(&self) -> &BTreeMap<u32, LossyFailover> {
        &self.lossy_failovers.applied
    }

    fn is_leader(&self) -> bool {
        self.leader.as_ref() == Some(&self.id.name)
    }

    fn heartbeat_since(&self, id: &ProcessId, since: Duration) -> Option<&LastHeartbeat> {
        let heartbeat = self.heartbeats.get(&id.name);
        heartbeat
            .filter(|heartbeat| heartbeat.incarnation == id.incarnation && heartbeat.at >= since)
    }

    /// The latest heartbeat of a process that counts as alive.
    fn recent_heartbeat(&self, id: &ProcessId, now: Duration) -> Option<&LastHeartbeat> {
        self.heartbeat_since(id, now.saturating_sub(self.settings.replication_timeout))
    }

    fn announce_level(&self, to: &Name, out: &mut Vec<Effect>) {
        send_response(to, ControllerResponse::Level(self.level), out);
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn update_map(&mut self, map: Arc<ClusterMap>, now: Duration, out: &mut Vec<Effect>) {
        if map.version <= self.map.version {
            return;
        }
        let before = std::mem::replace(&mut self.map, map);
        let active = self.map.controller.as_ref();
        let is_active =
            active.is_some_and(|active| active.id == self.id && active.token == self.token);
        let number = self.map.controller_epoch;
        if !is_active {
            self.active_epoch = None;
        } else if self
            .active_epoch
            .is_none_or(|active_epoch| active_epoch.epoch != number)
        {
            self.active_epoch = Some(ActiveEpoch {
                epoch: number,
                since: now,
            });
            self.failover = Failover::default();
        }
        self.failover.update_map(&before, &self.map, now);
        self.lossy_failovers.update_map(&self.map);
        if self.is_active() {
            for name in self.map.nodes.keys() {
                let map = self.map.clone();
                send_response(name, ControllerResponse::Map(map), out);
            }
        }
    }

    fn handle_request(
        &mut self,
        from: ProcessId,
        request: ControllerRequest,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        if !self.is_leader() {
            if matches!(request, ControllerRequest::Renew { .. }) {
                // An inactive controller names the leader, never itself: that would be a redirect loop.
                let leader = self.leader.clone();
                send_response(
                    &from.name,
                    ControllerResponse::ActiveController(leader),
                    out,
                );
            }
            return;
        }
        self.last_requests.insert(from.name.clone(), now);
        match request {
            _ if request == ControllerRequest::FAILURES => {
                self.report_failures(&from.name, now, out)
            }
            ControllerRequest::Register { replaces, endpoint } => {
                let key = (from.name.clone(), 0);
                let register = Command::Register {
                    id: from,
                    replaces,
                    endpoint,
                };
                self.pending_commands.insert(key, register);
            }
            ControllerRequest::UpdateInSync {
                shard,
                epoch,
                revision,
                in_sync,
            } => {
                let sync = Command::UpdateInSync {
                    shard,
                    epoch,
                    revision,
                    in_sync,
                };
                self.pending_commands.insert((from.name, 1), sync);
            }
            ControllerRequest::FinishMigration {
                shard,
                epoch,
                migration,
                to_epoch,
            } => {
                let finish = Command::FinishMigration {
                    shard,
                    epoch,
                    migration,
                    to_epoch,
                };
                self.pending_commands.insert((from.name, 2), finish);
            }
            ControllerRequest::Resign { shard, epoch } => {
                let is_primary = self.map.role(&from) == (Role::Primary { shard, epoch });
                if is_primary {
                    self.failover.on_resigned(shard, epoch);
                }
            }
            ControllerRequest::Renew {
                sent,
                version,
                position,
            } => self.renew(from, (sent, version, position), now, out),
        }
    }

    /// Tells a node which processes are silent. A new controller waits until all have had time to find it.
    fn report_failures(&self, to: &Name, now: Duration, out: &mut Vec<Effect>) {
        if let Some(failed) = self.failed_processes(now) {
            send_response(to, ControllerResponse::Failed(failed), out);
        }
    }

    /// `None` unless this controller has been active for long enough to have heard from every node.
    fn failed_processes(&self, now: Duration) -> Option<BTreeSet<ProcessId>> {
        let timeout = self.settings.failure_timeout();
        if !self.is_leader() || now < self.active_epoch?.since + timeout {
            return None;
        }
        let nodes = self.map.nodes.iter();
        let ids = nodes.map(|(name, member)| ProcessId::of((name, &member.incarnation)));
        let failed = ids.filter(|id| {
            let heartbeat = self.heartbeats.get(&id.name);
            heartbeat.is_none_or(|it| it.incarnation != id.incarnation || now >= it.at + timeout)
        });
        Some(failed.collect())
    }

    fn renew(
        &mut self,
        from: ProcessId,
        (sent, version, position): (u64, u64, Option<Position>),
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        let heartbeat = LastHeartbeat {
            incarnation: from.incarnation,
            at: now,
            map_version: version,
            position,
        };
        self.heartbeats.insert(from.name.clone(), heartbeat);
        self.announce_level(&from.name, out);
        send_response(
            &from.name,
            ControllerResponse::ActiveController(self.leader.clone()),
            out,
        );
        self.advise_damaged_node(&from.name, now, out);
        if version < self.map.version {
            let map = self.map.clone();
            send_response(&from.name, ControllerResponse::Map(map), out);
        }
        if let Role::Primary { .. } = self.map.role(&from) {
            let renewal = Renewal {
                from: from.clone(),
                sent,
                received: now,
            };
            self.pending_renewals.insert(from.name, renewal);
        }
    }

    /// Starts one linearizable read for all pending lease renewals, to confirm that this controller is still active. Later
    /// renewals wait for the next read.
    fn start_lease_read(&mut self, out: &mut Vec<Effect>) {
        if self.active_epoch.is_none() || self.reading.is_some() || self.pending_renewals.is_empty()
        {
            return;
        }
        let renewals = std::mem::take(&mut self.pending_renewals)
            .into_values()
            .collect();
        let round = self.next_number();
        if planted!(DeposedControllerGrants) {
            return self.grant(renewals, out);
        }
        self.reading = Some((round, renewals));
        out.push(Effect::Read { id: round });
    }

    fn on_read(
        &mut self,
        round: u64,
        map: Option<Arc<ClusterMap>>,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        let Some((_, renewals)) = self.reading.take_if(|(reading, _)| *reading == round) else {
            return;
        };
        if let Some(map) = map {
            self.update_map(map, now, out);
            self.grant(renewals, out);
        }
    }

    /// Grants leases from a map that was read after the renewals arrived. [`crate::cluster`] has the safety argument.
    fn grant(&mut self, renewals: Vec<Renewal>, out: &mut Vec<Effect>) {
        if self.active_epoch.is_none() || self.map.version < self.applied_version {
            return;
        }
        for renewal in renewals {
            let Role::Primary { shard, epoch } = self.map.role(&renewal.from) else {
                continue;
            };
            if self.failover.grant(shard, epoch, renewal.received) {
                let lease = ControllerResponse::Lease {
                    to: renewal.from.incarnation,
                    sent: renewal.sent,
                    shard,
                    epoch,
                };
                send_response(&renewal.from.name, lease, out);
            }
        }
    }

    fn on_proposed(&mut self, proposal_id: u64, outcome: Outcome) {
        if self
            .proposal
            .take_if(|in_flight| *in_flight == proposal_id)
            .is_none()
        {
            return;
        }
        match outcome {
            Outcome::Applied(reply) => {
                self.applied_version = self.applied_version.max(MapStateMachine::version(&reply));
                self.failover.on_proposal_done();
            }
            Outcome::Refused => self.failover.on_proposal_done(),
            // The proposal may still be applied at any time. Only a new controller epoch fences it.
            Outcome::Unknown => {
                self.active_epoch = None;
                self.token += 1;
            }
        }
    }

    fn decide(&mut self, now: Duration, out: &mut Vec<Effect>) {
        if self.proposal.is_some() || self.map.version < self.applied_version {
            return;
        }
        let mut commands = Vec::new();
        match self.active_epoch {
            None => {
                self.token += 1;
                commands.push(Command::Activate {
                    controller: self.id.clone(),
                    token: self.token,
                });
            }
            Some(active_epoch) => {
                let mut wanted = std::mem::take(&mut self.pending_commands);
                if !wanted.is_empty() {
                    // Drop the commands that the map would reject anyway.
                    let mut map = ClusterMap::clone(&self.map);
                    wanted.retain(|_, command| {
                        !drops_last_live_replicas(&map, command)
                            && !migrates_to_replaced_primary(&map, command)
                            && map.apply(command.clone())
                    });
                }
                commands.extend(wanted.into_values());
                let layout = self.layout.take();
                commands.extend(layout.map(|layout| Command::SetLayout {
                    controller_epoch: active_epoch.epoch,
                    layout,
                }));
                self.forget_unused_nodes(active_epoch, now, &mut commands);
                self.fail_over(active_epoch, now, &mut commands, out);
                self.assign_nodes(active_epoch, now, &mut commands);
                self.rebalance(active_epoch, &mut commands);
            }
        }
        // The group would refuse the whole batch for one command above its level.
        commands.retain(|command| command.level() <= self.level);
        let Some(level) = commands.iter().map(Command::level).max() else {
            return;
        };
        let (id, command) = (self.next_number(), MapStateMachine::encode(commands));
        self.proposal = Some(id);
        out.push(Effect::Propose { id, level, command });
    }

    /// Forgets nodes that the layout does not need, that hold no data, and that have long been silent.
    fn forget_unused_nodes(
        &self,
        active_epoch: ActiveEpoch,
        now: Duration,
        commands: &mut Vec<Command>,
    ) {
        let map = &self.map;
        let timeout = self.settings.forget_timeout();
        let gone = |(name, member): &(&Name, &Member)| {
            let id = ProcessId::of((*name, &member.incarnation));
            let since = self.last_requests.get(*name).copied().unwrap_or_default();
            // A restarted process may have no role, while its disk is in sync.
            let is_needed = map.layout.keeps(name)
                || map.role(&id) != Role::Idle
                || map.shards.iter().any(|it| it.in_sync.contains_key(*name));
            !is_needed && now >= since.max(active_epoch.since) + timeout
        };
        commands.extend(
            map.nodes
                .iter()
                .filter(gone)
                .map(|(name, _)| Command::Forget {
                    controller_epoch: active_epoch.epoch,
                    name: name.clone(),
                }),
        );
    }
}

/// Whether a command would leave no live process in sync. A dead primary's last request may drop the replicas that now have the
/// only copy. Ignoring it is safe: while the map lists them, the primary has acknowledged nothing without them.
fn drops_last_live_replicas(map: &ClusterMap, command: &Command) -> bool {
    let Command::UpdateInSync { in_sync, .. } = command else {
        return false;
    };
    !in_sync
        .iter()
        .any(|one| map.is_registered(&ProcessId::of(one)))
}

/// Whether a command would make a source delete slots whose importer has since restarted, and may have lost them. The migration
/// starts again once the target has a new primary.
fn migrates_to_replaced_primary(map: &ClusterMap, command: &Command) -> bool {
    let Command::FinishMigration { shard, .. } = command else {
        return false;
    };
    let migration = map.shard(*shard).and_then(|it| it.migration.as_ref());
    let importer = migration.and_then(|it| map.shard(it.to)?.primary.as_ref());
    importer.is_some_and(|id| !map.is_registered(id))
}

fn send_response(to: &Name, response: ControllerResponse, out: &mut Vec<Effect>) {
    out.push(Effect::Output((to.clone(), Message::Response(response))));
}

//! The controller: grants leases and decides failovers. One runs beside each Raft member; the leader's is the active one.
//!
//! It uses only the map, the nodes' requests and its own clock. The map validates each decision again when it is applied.
//! At most one proposal is in flight.

mod balance;
mod placement;
mod succession;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_group_core::FIRST_LEVEL;

use self::succession::Succession;
use super::bus::{Ask, Message, Position, Tell};
use super::map::{Command, Id, Layout, Machine, Map, Member, Name, Role};
use super::settings::Settings;
use crate::planted::planted;

/// A node that the layout does not need is forgotten after this many replication timeouts without a heartbeat.
const SILENCES: u32 = 4;

/// An input to the controller.
#[derive(Clone, Debug)]
pub enum Input {
    /// The deadline has passed.
    Tick,
    /// The Raft leader, as the local member knows it.
    Leader(Option<Name>),
    /// The group's feature level, as the local member has applied it.
    Level(u32),
    /// The map, as the local member has applied it.
    Map(Arc<Map>),
    /// A request from a node.
    Ask {
        /// The sender.
        from: Id,
        /// The request.
        ask: Ask,
    },
    /// A linearizable read has completed.
    Read {
        /// The number from [`Effect::Read`].
        round: u64,
        /// The map that was read; `None` if the read failed.
        map: Option<Arc<Map>>,
    },
    /// A proposal has completed.
    Proposed {
        /// The number from [`Effect::Propose`].
        ticket: u64,
        /// The result.
        outcome: Outcome,
    },
    /// Sets the desired layout. The caller repeats it until the map shows it.
    Want(Layout),
}

/// The result of a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Applied, with the state machine's response.
    Applied(Bytes),
    /// Certain to have no effect.
    Refused,
    /// May have been applied, or may be applied later.
    Unknown,
}

/// An action for the controller's driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send a message.
    Send {
        /// The receiving node.
        to: Name,
        /// The message.
        message: Message,
    },
    /// Start a linearizable read. An earlier read must not be reused.
    Read {
        /// Identifies the read.
        round: u64,
    },
    /// Propose a command to the Raft group.
    Propose {
        /// Identifies the proposal.
        ticket: u64,
        /// The command.
        command: Bytes,
    },
}

/// A node's latest heartbeat.
#[derive(Clone, Copy, Debug)]
struct Heard {
    incarnation: u64,
    at: Duration,
    position: Option<Position>,
}

/// A primary's request to renew its lease.
#[derive(Clone, Debug)]
struct Renewal {
    from: Id,
    sent: u64,
    received: Duration,
}

/// The period in which this controller is the active one.
#[derive(Clone, Copy, Debug)]
struct Reign {
    number: u64,
    since: Duration,
}

/// The controller's state machine. It does no I/O.
#[derive(Debug)]
pub struct Controller {
    id: Id,
    settings: Settings,
    leader: Option<Name>,
    /// The group's feature level.
    level: u32,
    map: Arc<Map>,
    /// Identifies the latest attempt to become active. Earlier attempts count as another controller's.
    token: u64,
    reign: Option<Reign>,
    heard: BTreeMap<Name, Heard>,
    /// Map changes requested by nodes: the latest per node and request type.
    wanted: BTreeMap<(Name, u8), Command>,
    /// The latest desired layout, until it is proposed.
    layout: Option<Layout>,
    waiting: BTreeMap<Name, Renewal>,
    reading: Option<(u64, Vec<Renewal>)>,
    proposal: Option<u64>,
    /// The map version that resulted from the latest proposal.
    answered: u64,
    /// The counter for read rounds and proposal tickets.
    last_number: u64,
    succession: Succession,
    next: Duration,
}

impl Controller {
    /// Creates an inactive controller.
    pub fn new(id: Id, settings: Settings, now: Duration) -> Self {
        Self {
            id,
            settings,
            leader: None,
            level: FIRST_LEVEL,
            map: Arc::default(),
            token: 0,
            reign: None,
            heard: BTreeMap::new(),
            wanted: BTreeMap::new(),
            layout: None,
            waiting: BTreeMap::new(),
            reading: None,
            proposal: None,
            answered: 0,
            last_number: 0,
            succession: Succession::default(),
            next: now,
        }
    }

    /// Handles one input.
    pub fn step(&mut self, input: Input, now: Duration, out: &mut Vec<Effect>) {
        match input {
            Input::Tick => {}
            Input::Leader(leader) => self.leader = leader,
            Input::Level(level) => self.level = level,
            Input::Map(map) => self.learn(map, now, out),
            Input::Ask { from, ask } => self.asked(from, ask, now, out),
            Input::Read { round, map } => self.read(round, map, now, out),
            Input::Proposed { ticket, outcome } => self.proposed(ticket, outcome),
            Input::Want(layout) => self.layout = Some(layout),
        }
        if self.leads() {
            self.decide(now, out);
            self.confirm(out);
        }
        self.next = now + self.settings.renew_every / 4;
    }

    /// The latest time for the next [`Input::Tick`].
    pub fn deadline(&self) -> Duration {
        self.next
    }

    /// Whether this is the active controller, as far as it knows.
    pub fn reigns(&self) -> bool {
        self.leads() && self.reign.is_some()
    }

    fn leads(&self) -> bool {
        self.leader.as_ref() == Some(&self.id.name)
    }

    fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn learn(&mut self, map: Arc<Map>, now: Duration, out: &mut Vec<Effect>) {
        if map.version <= self.map.version {
            return;
        }
        self.map = map;
        let ruler = self.map.ruler.as_ref();
        let reigns = ruler.is_some_and(|ruler| ruler.id == self.id && ruler.token == self.token);
        let number = self.map.reign;
        if !reigns {
            self.reign = None;
        } else if self.reign.is_none_or(|reign| reign.number != number) {
            self.reign = Some(Reign { number, since: now });
            self.succession = Succession::default();
        }
        self.succession.learn(&self.map, now);
        if self.reigns() {
            for name in self.map.nodes.keys() {
                let map = self.map.clone();
                tell(name, Tell::Map(map), out);
            }
        }
    }

    fn asked(&mut self, from: Id, ask: Ask, now: Duration, out: &mut Vec<Effect>) {
        if !self.leads() {
            if matches!(ask, Ask::Renew { .. }) {
                // An inactive controller names the leader, never itself: that would be a redirect loop.
                let leader = self.leader.clone();
                tell(&from.name, Tell::Ruler(leader), out);
            }
            return;
        }
        match ask {
            _ if ask == Ask::FAILURES => self.report_failures(&from.name, now, out),
            Ask::Register { replaces, contact } => {
                let key = (from.name.clone(), 0);
                let register = Command::Register {
                    id: from,
                    replaces,
                    contact,
                };
                self.wanted.insert(key, register);
            }
            Ask::Sync {
                shard,
                epoch,
                revision,
                in_sync,
            } => {
                let sync = Command::Sync {
                    shard,
                    epoch,
                    revision,
                    in_sync,
                };
                self.wanted.insert((from.name, 1), sync);
            }
            Ask::Hand {
                shard,
                epoch,
                gift,
                to_epoch,
            } => {
                let hand = Command::Hand {
                    shard,
                    epoch,
                    gift,
                    to_epoch,
                };
                self.wanted.insert((from.name, 2), hand);
            }
            Ask::Resign { shard, epoch } => {
                let is_primary = self.map.role(&from) == (Role::Primary { shard, epoch });
                if is_primary {
                    self.succession.resigned(shard, epoch);
                }
            }
            Ask::Renew {
                sent,
                version,
                position,
            } => self.renew(from, (sent, version, position), now, out),
        }
    }

    /// Tells a member which processes are silent. A new controller waits until all have had time to find it.
    fn report_failures(&self, to: &Name, now: Duration, out: &mut Vec<Effect>) {
        let timeout = self.settings.failure_timeout();
        if self.reign.is_none_or(|reign| now < reign.since + timeout) {
            return;
        }
        let nodes = self.map.nodes.iter();
        let ids = nodes.map(|(name, member)| Id::of((name, &member.incarnation)));
        let failed = ids.filter(|id| {
            let heard = self.heard.get(&id.name);
            heard.is_none_or(|it| it.incarnation != id.incarnation || now >= it.at + timeout)
        });
        tell(to, Tell::Failed(failed.collect()), out);
    }

    fn renew(
        &mut self,
        from: Id,
        (sent, version, position): (u64, u64, Option<Position>),
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        let heard = Heard {
            incarnation: from.incarnation,
            at: now,
            position,
        };
        self.heard.insert(from.name.clone(), heard);
        tell(&from.name, Tell::Ruler(self.leader.clone()), out);
        if version < self.map.version {
            let map = self.map.clone();
            tell(&from.name, Tell::Map(map), out);
        }
        if let Role::Primary { .. } = self.map.role(&from) {
            let renewal = Renewal {
                from: from.clone(),
                sent,
                received: now,
            };
            self.waiting.insert(from.name, renewal);
        }
    }

    /// Starts one linearizable read for all pending renewals, to confirm that it is still active. Later ones wait for the next.
    fn confirm(&mut self, out: &mut Vec<Effect>) {
        if self.reign.is_none() || self.reading.is_some() || self.waiting.is_empty() {
            return;
        }
        let renewals = std::mem::take(&mut self.waiting).into_values().collect();
        let round = self.number();
        if planted!(DeposedRulerGrants) {
            return self.grant(renewals, out);
        }
        self.reading = Some((round, renewals));
        out.push(Effect::Read { round });
    }

    fn read(&mut self, round: u64, map: Option<Arc<Map>>, now: Duration, out: &mut Vec<Effect>) {
        let Some((_, renewals)) = self.reading.take_if(|(reading, _)| *reading == round) else {
            return;
        };
        if let Some(map) = map {
            self.learn(map, now, out);
            self.grant(renewals, out);
        }
    }

    /// Grants leases from a map that was read after the renewals arrived. [`crate::cluster`] has the safety argument.
    fn grant(&mut self, renewals: Vec<Renewal>, out: &mut Vec<Effect>) {
        if self.reign.is_none() || self.map.version < self.answered {
            return;
        }
        for renewal in renewals {
            let Role::Primary { shard, epoch } = self.map.role(&renewal.from) else {
                continue;
            };
            if self.succession.grant(shard, epoch, renewal.received) {
                let lease = Tell::Lease {
                    to: renewal.from.incarnation,
                    sent: renewal.sent,
                    shard,
                    epoch,
                };
                tell(&renewal.from.name, lease, out);
            }
        }
    }

    fn proposed(&mut self, ticket: u64, outcome: Outcome) {
        if self
            .proposal
            .take_if(|under_way| *under_way == ticket)
            .is_none()
        {
            return;
        }
        match outcome {
            Outcome::Applied(answer) => {
                self.answered = self.answered.max(Machine::version(&answer));
                self.succession.decided();
            }
            Outcome::Refused => self.succession.decided(),
            // The proposal may still be applied at any time. Only a new controller epoch fences it.
            Outcome::Unknown => {
                self.reign = None;
                self.token += 1;
            }
        }
    }

    fn decide(&mut self, now: Duration, out: &mut Vec<Effect>) {
        if self.proposal.is_some() || self.map.version < self.answered {
            return;
        }
        let mut commands = Vec::new();
        match self.reign {
            None => {
                self.token += 1;
                commands.push(Command::Reign {
                    ruler: self.id.clone(),
                    token: self.token,
                });
            }
            Some(reign) => {
                let mut wanted = std::mem::take(&mut self.wanted);
                if !wanted.is_empty() {
                    // Drop the commands that the map would reject anyway.
                    let mut map = Map::clone(&self.map);
                    wanted.retain(|_, command| {
                        !disinherits(&map, command) && map.apply(command.clone())
                    });
                }
                commands.extend(wanted.into_values());
                let layout = self.layout.take();
                commands.extend(layout.map(|layout| Command::Want {
                    reign: reign.number,
                    layout,
                }));
                self.forget(reign, now, &mut commands);
                self.succeed(reign, now, &mut commands, out);
                self.place(reign, now, &mut commands);
                self.balance(reign, &mut commands);
            }
        }
        // The group would refuse the whole batch for one command above its level.
        commands.retain(|command| command.level() <= self.level);
        if commands.is_empty() {
            return;
        }
        let ticket = self.number();
        self.proposal = Some(ticket);
        let command = Machine::encode(commands);
        out.push(Effect::Propose { ticket, command });
    }

    /// Forgets nodes that the layout does not need, that hold no data, and that have long been silent.
    fn forget(&self, reign: Reign, now: Duration, commands: &mut Vec<Command>) {
        let (map, long) = (&self.map, self.settings.silence * SILENCES);
        let gone = |(name, member): &(&Name, &Member)| {
            let id = Id::of((*name, &member.incarnation));
            let since = self.heard.get(*name).map_or(reign.since, |heard| heard.at);
            let is_needed = map.layout.keeps(name) || map.role(&id) != Role::Idle;
            !is_needed && now >= since.max(reign.since) + long
        };
        commands.extend(
            map.nodes
                .iter()
                .filter(gone)
                .map(|(name, _)| Command::Forget {
                    reign: reign.number,
                    name: name.clone(),
                }),
        );
    }
}

/// Whether a command would leave no live process in sync. A dead primary's last request may drop the replicas that now have the
/// only copy. Ignoring it is safe: while the map lists them, the primary has acknowledged nothing without them.
fn disinherits(map: &Map, command: &Command) -> bool {
    let Command::Sync { in_sync, .. } = command else {
        return false;
    };
    !in_sync.iter().any(|one| map.knows(&Id::of(one)))
}

fn tell(to: &Name, tell: Tell, out: &mut Vec<Effect>) {
    out.push(Effect::Send {
        to: to.clone(),
        message: Message::Tell(tell),
    });
}

//! Decides who is a primary. One runs beside each member of the group; the one beside the group's leader reigns.
//!
//! It decides by nothing but the map, what nodes tell it, and its own clock; each decision is checked by the map again.
//! At most one proposal is under way.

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

/// After so many silences a node that shall hold nothing is forgotten.
const SILENCES: u32 = 4;

/// What happens to a controller.
#[derive(Clone, Debug)]
pub enum Input {
    /// Its deadline has come.
    Tick,
    /// The group's leader, as the member beside it knows.
    Leader(Option<Name>),
    /// The group's feature level, as the local member has applied it.
    Level(u32),
    /// The map as the member beside it has it now.
    Map(Arc<Map>),
    /// A node asks something.
    Ask {
        /// Who.
        from: Id,
        /// What.
        ask: Ask,
    },
    /// A linearizable read has ended.
    Read {
        /// Which.
        round: u64,
        /// The map then; `None` if it failed.
        map: Option<Arc<Map>>,
    },
    /// A proposal has ended.
    Proposed {
        /// Which.
        ticket: u64,
        /// How.
        outcome: Outcome,
    },
    /// There shall be such shards. Whoever wants it says so until the map does.
    Want(Layout),
}

/// What became of a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was applied, and this is the machine's answer.
    Applied(Bytes),
    /// It certainly has no effect.
    Refused,
    /// Nobody knows, or it may have an effect later.
    Unknown,
}

/// What a controller wants done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// This is to be sent.
    Send {
        /// To the node of this name.
        to: Name,
        /// What.
        message: Message,
    },
    /// The group is to be asked for a linearizable read: it must begin after this.
    Read {
        /// Its number.
        round: u64,
    },
    /// The group is to apply this.
    Propose {
        /// Its number.
        ticket: u64,
        /// The command.
        command: Bytes,
    },
}

/// What is known of a node.
#[derive(Clone, Copy, Debug)]
struct Heard {
    incarnation: u64,
    at: Duration,
    position: Option<Position>,
}

/// A primary's wish to go on.
#[derive(Clone, Debug)]
struct Renewal {
    from: Id,
    sent: u64,
    received: Duration,
}

/// The present reign, if it is this controller's.
#[derive(Clone, Copy, Debug)]
struct Reign {
    number: u64,
    since: Duration,
}

/// See the module.
#[derive(Debug)]
pub struct Controller {
    id: Id,
    settings: Settings,
    leader: Option<Name>,
    /// The group's feature level.
    level: u32,
    map: Arc<Map>,
    /// The latest of its attempts to reign: those before count as somebody else's.
    token: u64,
    reign: Option<Reign>,
    heard: BTreeMap<Name, Heard>,
    /// What nodes want to have changed, by who asked last.
    wanted: BTreeMap<(Name, u8), Command>,
    /// What was wanted last, until it is decided.
    layout: Option<Layout>,
    waiting: BTreeMap<Name, Renewal>,
    reading: Option<(u64, Vec<Renewal>)>,
    proposal: Option<u64>,
    /// The version of the map that its latest proposal led to.
    answered: u64,
    /// What it numbers reads and proposals by.
    last_number: u64,
    succession: Succession,
    next: Duration,
}

impl Controller {
    /// One that has just begun.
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

    /// Takes something in.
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

    /// When it wants to be called, at the latest.
    pub fn deadline(&self) -> Duration {
        self.next
    }

    /// Whether it decides, as far as it knows.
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
                // Nobody is said to reign by anybody but himself: a rumour of oneself would go in circles.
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

    /// Asks the group whether it still reigns, for all renewals that wait; those that come meanwhile wait for the next.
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

    /// Each lease rests on a map that was the latest when the primary had asked already: see the cluster's module.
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
            // It may be applied at any time from now on: only a new reign ends that.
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
                    // What is too late already need not be written.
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

    /// Nodes that shall hold nothing, hold nothing, and have not been heard for long are no more.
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

/// The last wish of a primary that has died since may be to go on without the replicas that alone have its keys now. As long as the
/// map lists them it has acknowledged nothing that rests on being rid of them.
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

//! The controller: tracks broker heartbeats, fences brokers whose session expires, and proposes broker requests to the metadata
//! group. One runs beside each raft member. The one beside the raft leader is active.
//!
//! Safety does not depend on the controller, because the state machine validates every command. A stale controller can at worst
//! fence a live broker, whose next heartbeat unfences it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::machine::Machine;
use super::message::{Answer, Ask, Controls, Envelope, Message};
use super::state::{Command, Outcome, Presence, State, level_of};

/// The number of commands after which a proposal is closed.
const MOST_AT_ONCE: usize = 4096;
/// Limit on queued requests. Further ones are dropped, and the broker retries.
const MOST_WAITING: usize = 100_000;
/// Preferred leader elections start after all replicas have been in sync for this many session timeouts. A flapping broker
/// therefore moves no leadership.
const CALM: u32 = 4;
/// Preferred leader elections per round. Each makes clients refresh their metadata.
const PUT_BACK: usize = 100;

/// An event for the controller.
#[derive(Clone, Debug)]
pub enum Input {
    /// The deadline has passed.
    Tick,
    /// The broker that hosts the raft leader, as the local member knows it.
    Leader(Option<i32>),
    /// The group's feature level, as the local member knows it.
    Level(u32),
    /// The local member's current metadata.
    State(Arc<State>),
    /// A message from a broker.
    Heard(Envelope),
    /// A proposal has completed.
    Proposed {
        /// The proposal's id.
        ticket: u64,
        /// The state machine's response; `None` if the outcome is unknown.
        answer: Option<Bytes>,
    },
}

/// An action for the controller's driver.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a message.
    Send {
        /// The destination broker.
        to: i32,
        /// The message.
        message: Message,
    },
    /// Propose commands to the metadata group.
    Propose {
        /// The proposal's id.
        ticket: u64,
        /// The feature level that the commands need.
        level: u32,
        /// The commands.
        commands: Bytes,
    },
}

/// Identifies a request: broker id, session and request number.
type Asker = (i32, i64, i64);

/// The in-flight proposal, with each requester and its number of commands.
#[derive(Debug, Default)]
struct Proposal {
    ticket: u64,
    askers: Vec<(Asker, usize)>,
}

/// The sans-I/O controller.
#[derive(Debug)]
pub struct Controller {
    own: i32,
    /// A broker is fenced after this long without a heartbeat.
    silence: Duration,
    leader: Option<i32>,
    /// When the raft leader last changed.
    since: Duration,
    /// The feature level that all brokers support.
    level: u32,
    state: Arc<State>,
    /// Since when all replicas are in sync, or the last preferred election round. `None` while a partition is under-replicated.
    well_since: Option<Duration>,
    heard: BTreeMap<i32, (i64, Duration)>,
    waiting: BTreeMap<Asker, Vec<Command>>,
    /// Commands that need no response.
    unasked: Vec<Command>,
    proposal: Option<Proposal>,
    last_ticket: u64,
    next: Duration,
}

impl Controller {
    /// Creates the controller that runs beside broker `own`.
    pub fn new(own: i32, silence: Duration, now: Duration) -> Self {
        Self {
            own,
            silence,
            leader: None,
            since: now,
            level: 0,
            state: Arc::default(),
            well_since: None,
            heard: BTreeMap::new(),
            waiting: BTreeMap::new(),
            unasked: Vec::new(),
            proposal: None,
            last_ticket: 0,
            next: now,
        }
    }

    /// Handles an event and appends the resulting effects to `out`.
    pub fn step(&mut self, input: Input, now: Duration, out: &mut Vec<Effect>) {
        match input {
            Input::Tick => {}
            Input::Leader(leader) => self.lead(leader, now),
            Input::Level(level) => self.level = level,
            Input::State(state) => self.learn(state, now, out),
            Input::Heard(envelope) => self.hear(envelope, now, out),
            Input::Proposed { ticket, answer } => self.proposed(ticket, answer, out),
        }
        if self.acts() && self.proposal.is_none() {
            self.propose(now, out);
        }
        self.next = now + self.silence / 8;
    }

    /// When the next [`Input::Tick`] is due.
    pub fn deadline(&self) -> Duration {
        self.next
    }

    /// Whether this controller believes that it is the active one.
    pub fn acts(&self) -> bool {
        self.leader == Some(self.own)
    }

    fn lead(&mut self, leader: Option<i32>, now: Duration) {
        if leader != self.leader {
            self.leader = leader;
            // Every broker gets a full session timeout to reach the new controller.
            self.since = now;
            self.well_since = self.well_since.map(|_| now);
            self.heard.clear();
            self.waiting.clear();
            self.unasked.clear();
        }
    }

    fn learn(&mut self, state: Arc<State>, now: Duration, out: &mut Vec<Effect>) {
        if state.version <= self.state.version {
            return;
        }
        self.state = state;
        let is_whole = self.state.is_whole();
        self.well_since = is_whole.then(|| self.well_since.unwrap_or(now));
        if self.acts() {
            for broker in self.state.brokers.keys() {
                send(*broker, Message::State(Arc::clone(&self.state)), out);
            }
        }
    }

    fn hear(&mut self, envelope: Envelope, now: Duration, out: &mut Vec<Effect>) {
        let Envelope {
            from,
            session,
            message,
            ..
        } = envelope;
        if !self.acts() {
            // Redirect the broker to the active controller, if that is known.
            let broker = self.leader.unwrap_or(-1);
            return send(from, Message::Controls(Controls { broker }), out);
        }
        match message {
            Message::Beat(beat) => {
                self.heard.insert(from, (session, now));
                send(from, Message::Controls(Controls { broker: self.own }), out);
                if beat.version < self.state.version {
                    send(from, Message::State(Arc::clone(&self.state)), out);
                }
            }
            Message::Ask(ask) if level_of(&ask.commands) > self.level => {
                let refused = Outcome::too_new(level_of(&ask.commands), self.level);
                let (number, outcomes) = (ask.number, vec![refused; ask.commands.len()]);
                send(from, Message::Answer(Answer { number, outcomes }), out);
            }
            Message::Ask(Ask { number: 0, .. }) if self.unasked.len() > MOST_WAITING => {}
            Message::Ask(Ask {
                number: 0,
                commands,
            }) => {
                let leaves = |command: &Command| matches!(command, Command::Fence(whom) if whom.broker == from);
                if commands.iter().any(leaves) {
                    // Otherwise its last heartbeat would unfence it again.
                    self.heard.remove(&from);
                }
                self.unasked.extend(commands);
            }
            Message::Ask(Ask { number, commands }) => {
                let asker = (from, session, number);
                let is_under_way = |proposal: &Proposal| {
                    let mut askers = proposal.askers.iter();
                    askers.any(|(other, _)| *other == asker)
                };
                let is_known = self.proposal.as_ref().is_some_and(is_under_way);
                if !is_known && self.waiting.len() < MOST_WAITING {
                    self.waiting.insert(asker, commands);
                }
            }
            _ => {}
        }
    }

    fn proposed(&mut self, ticket: u64, answer: Option<Bytes>, out: &mut Vec<Effect>) {
        let ended = self.proposal.take_if(|proposal| proposal.ticket == ticket);
        // Brokers that get no response retry.
        let (Some(Proposal { askers, .. }), Some(answer)) = (ended, answer) else {
            return;
        };
        let mut outcomes: Vec<Outcome> = Machine::outcomes(answer);
        for ((broker, _, number), many) in askers {
            let rest = outcomes.split_off(many.min(outcomes.len()));
            let outcomes = std::mem::replace(&mut outcomes, rest);
            send(broker, Message::Answer(Answer { number, outcomes }), out);
        }
    }

    fn propose(&mut self, now: Duration, out: &mut Vec<Effect>) {
        let (mut commands, mut askers) = (Vec::new(), Vec::new());
        while let Some((asker, asked)) = self.waiting.pop_first() {
            askers.push((asker, asked.len()));
            commands.extend(asked);
            if commands.len() > MOST_AT_ONCE {
                break;
            }
        }
        commands.extend(self.presence(now));
        commands.append(&mut self.unasked);
        commands.extend(self.put_back(now));
        if commands.is_empty() {
            return;
        }
        self.last_ticket += 1;
        let (ticket, level) = (self.last_ticket, level_of(&commands));
        self.proposal = Some(Proposal { ticket, askers });
        let commands = Machine::encode(&commands);
        out.push(Effect::Propose {
            ticket,
            level,
            commands,
        });
    }

    /// Preferred leader elections, once the cluster has been stable for long enough.
    fn put_back(&mut self, now: Duration) -> Vec<Command> {
        let is_calm = |since: Duration| now > since + self.silence * CALM;
        if !self.well_since.is_some_and(is_calm) {
            return Vec::new();
        }
        self.well_since = Some(now);
        let astray = self.state.astray(PUT_BACK).into_iter();
        let commands = astray.map(Command::Elect);
        commands.filter(|one| one.level() <= self.level).collect()
    }

    /// Commands that fence expired brokers and unfence returned ones.
    fn presence(&self, now: Duration) -> Vec<Command> {
        let changed = self.state.brokers.iter().filter_map(|(broker, member)| {
            let (broker, session) = (*broker, member.session);
            let heard = self.heard.get(&broker);
            let heard = heard.filter(|heard| heard.0 == session);
            let since = heard.map_or(self.since, |heard| heard.1);
            let is_silent = now > since + self.silence;
            let presence = Presence { broker, session };
            match (is_silent, member.is_fenced) {
                (true, false) => Some(Command::Fence(presence)),
                (false, true) if heard.is_some() => Some(Command::Return(presence)),
                _ => None,
            }
        });
        changed.collect()
    }
}

fn send(to: i32, message: Message, out: &mut Vec<Effect>) {
    out.push(Effect::Send { to, message });
}

#[cfg(test)]
mod tests {
    use quorate_kafka::ErrorCode;

    use super::super::message::Beat;
    use super::super::state::{Create, Elect, FEATURE_LEVEL, Member, Register, Sync};
    use super::*;

    const SILENCE: Duration = Duration::from_secs(2);

    struct World {
        controller: Controller,
        state: State,
        now: Duration,
        /// The outcomes in the last response.
        answered: Vec<Outcome>,
    }

    impl World {
        /// Two brokers.
        fn new() -> Self {
            let mut world = Self {
                controller: Controller::new(0, SILENCE, Duration::ZERO),
                state: State::default(),
                now: Duration::ZERO,
                answered: Vec::new(),
            };
            world.take(Input::Leader(Some(0)));
            world.ask(0, Command::Begin(State::default()));
            for broker in 0..2 {
                let member = Member {
                    session: 1,
                    ..Member::default()
                };
                let register = Register {
                    broker,
                    replaces: 0,
                    member,
                    ends: None,
                };
                world.ask(broker, Command::Register(register));
                world.beat(broker);
            }
            world
        }

        /// Handles an event and commits proposals immediately.
        fn take(&mut self, input: Input) {
            let mut effects = Vec::new();
            self.controller.step(input, self.now, &mut effects);
            for effect in effects {
                match effect {
                    Effect::Propose {
                        ticket, commands, ..
                    } => {
                        let answer = Some(Machine::run(&mut self.state, commands).unwrap());
                        self.take(Input::State(Arc::new(self.state.clone())));
                        self.take(Input::Proposed { ticket, answer });
                    }
                    Effect::Send {
                        message: Message::Answer(answer),
                        ..
                    } => self.answered = answer.outcomes,
                    Effect::Send { .. } => {}
                }
            }
        }

        fn hear(&mut self, from: i32, message: Message) {
            self.now += SILENCE / 10;
            self.take(Input::Heard(Envelope {
                from,
                session: 1,
                number: 0,
                message,
            }));
        }

        fn beat(&mut self, from: i32) {
            self.hear(from, Message::Beat(Beat::default()));
        }

        /// Submits a command and returns its outcome.
        fn ask(&mut self, from: i32, command: Command) -> Outcome {
            let commands = vec![command];
            let ask = Ask {
                number: 1,
                commands,
            };
            self.hear(from, Message::Ask(ask));
            self.answered.pop().unwrap()
        }
    }

    fn presence(broker: i32) -> Presence {
        Presence { broker, session: 1 }
    }

    #[test]
    fn who_leaves_or_is_silent_is_fenced_until_he_says_that_he_is_there() {
        let mut world = World::new();
        let leaves = Ask {
            number: 0,
            commands: vec![Command::Fence(presence(1))],
        };
        world.hear(1, Message::Ask(leaves));
        for _ in 0..3 {
            world.beat(0);
            assert!(!world.state.is_live(1), "a controlled shutdown keeps it fenced");
        }
        world.beat(1);
        assert!(world.state.is_live(1));
        for _ in 0..12 {
            world.beat(0);
        }
        assert!(world.state.is_live(0) && !world.state.is_live(1));
    }

    #[test]
    fn what_not_all_brokers_know_is_refused_until_they_do() {
        let mut world = World::new();
        let elect = || Command::Elect(Elect { topic: 7, index: 0 });
        let known = world.state.version;
        world.take(Input::Level(1));
        let refused = world.ask(1, elect());
        assert_eq!(refused.error, ErrorCode::UNSUPPORTED_VERSION);
        let words = refused.message.unwrap();
        assert!(words.contains("feature level 2"), "{words}");
        assert_eq!(world.state.version, known);
        world.take(Input::Level(FEATURE_LEVEL));
        let judged = world.ask(1, elect());
        assert_eq!(judged.error, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }

    #[test]
    fn who_is_back_leads_again_when_all_has_been_well_for_a_while() {
        let mut world = World::new();
        let create = Create {
            id: 7,
            name: "t".into(),
            partitions: 1,
            replicas: 2,
            least_in_sync: 1,
            most_on_broker: 9,
            ..Create::default()
        };
        world.ask(0, Command::Create(create));
        let keepers = |world: &World| world.state.topics["t"].partitions[0].clone();
        let first = keepers(&world).leader;
        world.ask(first, Command::Fence(presence(first)));
        world.beat(first);
        let other = keepers(&world);
        assert_ne!(other.leader, first);
        // The time until the preferred replica leads again.
        let waits = |world: &mut World| {
            let begun = world.now;
            while keepers(world).leader != first && world.now < begun + SILENCE * 3 * CALM {
                world.beat(0);
                world.beat(1);
            }
            world.now - begun
        };
        world.take(Input::Level(FEATURE_LEVEL));
        assert!(waits(&mut world) >= SILENCE * 3 * CALM, "it is not in the ISR");
        let sync = Sync {
            topic: 7,
            index: 0,
            epoch: other.epoch,
            revision: keepers(&world).revision,
            in_sync: [(0, 1), (1, 1)].into(),
        };
        world.ask(other.leader, Command::Sync(sync));
        world.take(Input::Level(1));
        assert!(waits(&mut world) >= SILENCE * 3 * CALM, "the feature level is too low");
        world.take(Input::Level(FEATURE_LEVEL));
        assert!(waits(&mut world) <= SILENCE * (CALM + 1));
        assert_eq!(keepers(&world).leader, first);
    }
}

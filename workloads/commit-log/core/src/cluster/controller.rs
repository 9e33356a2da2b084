//! Hears who is there, and brings before the group what brokers ask for. One runs beside each member of the group; the one beside
//! the group's leader acts.
//!
//! Nothing that must be true hangs on it: the state takes a command only if that fits. A controller that is out of date can fence
//! somebody who is there, who then says so.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::machine::Machine;
use super::message::{Answer, Ask, Controls, Envelope, Message};
use super::state::{Command, Outcome, Presence, State, level_of};

/// So many commands are applied together.
const MOST_AT_ONCE: usize = 4096;
/// So many may wait; whoever comes then asks again.
const MOST_WAITING: usize = 100_000;
/// Leaders are put back when all has been well for so many times the silence after which a broker is fenced: one that comes and goes
/// moves nothing.
const CALM: u32 = 4;
/// So many at a time: the clients of each look for their leader.
const PUT_BACK: usize = 100;

/// What happens to a controller.
#[derive(Clone, Debug)]
pub enum Input {
    /// Its deadline has come.
    Tick,
    /// The broker beside which the group's leader runs, as the member here knows.
    Leader(Option<i32>),
    /// The feature level that the group was raised to, as the member here knows.
    Level(u32),
    /// The state as the member here has it now.
    State(Arc<State>),
    /// A broker says something.
    Heard(Envelope),
    /// A proposal has ended; without an answer nobody knows what became of it.
    Proposed {
        /// Which.
        ticket: u64,
        /// The machine's answer.
        answer: Option<Bytes>,
    },
}

/// What a controller wants done.
#[derive(Clone, Debug)]
pub enum Effect {
    /// This is to be sent.
    Send {
        /// To this broker.
        to: i32,
        /// What.
        message: Message,
    },
    /// The group is to apply this.
    Propose {
        /// Its number.
        ticket: u64,
        /// The feature level that the commands need.
        level: u32,
        /// The commands.
        commands: Bytes,
    },
}

/// Who asks, in which session, and by which number.
type Asker = (i32, i64, i64);

/// What is under way: who asked, and for how many of the commands.
#[derive(Debug, Default)]
struct Proposal {
    ticket: u64,
    askers: Vec<(Asker, usize)>,
}

/// See the module.
#[derive(Debug)]
pub struct Controller {
    own: i32,
    /// A broker that is silent for so long is fenced.
    silence: Duration,
    leader: Option<i32>,
    /// Since when it acts.
    since: Duration,
    /// What all brokers know.
    level: u32,
    state: Arc<State>,
    /// Since when every replica has had everything, or leaders were put back last; none if some lack something.
    well_since: Option<Duration>,
    heard: BTreeMap<i32, (i64, Duration)>,
    waiting: BTreeMap<Asker, Vec<Command>>,
    /// What nobody waits for.
    unasked: Vec<Command>,
    proposal: Option<Proposal>,
    last_ticket: u64,
    next: Duration,
}

impl Controller {
    /// One beside this broker.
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

    /// Takes something in.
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

    /// When it wants to be called, at the latest.
    pub fn deadline(&self) -> Duration {
        self.next
    }

    /// Whether it decides, as far as it knows.
    pub fn acts(&self) -> bool {
        self.leader == Some(self.own)
    }

    fn lead(&mut self, leader: Option<i32>, now: Duration) {
        if leader != self.leader {
            self.leader = leader;
            // Nobody has spoken to it yet.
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
            // A rumour of oneself would go in circles.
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
                    // Else it would be taken for one that is there again.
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
        // Who has no answer asks again.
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

    /// Who is to lead again, now and then.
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

    /// Who is gone, and who is there again.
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
        /// What was answered last.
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

        /// Takes something in, and does at once what is proposed.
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

        /// What becomes of a command.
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
            assert!(!world.state.is_live(1), "it has said goodbye");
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
        // How long until it leads again.
        let waits = |world: &mut World| {
            let begun = world.now;
            while keepers(world).leader != first && world.now < begun + SILENCE * 3 * CALM {
                world.beat(0);
                world.beat(1);
            }
            world.now - begun
        };
        world.take(Input::Level(FEATURE_LEVEL));
        assert!(waits(&mut world) >= SILENCE * 3 * CALM, "it lacks records");
        let sync = Sync {
            topic: 7,
            index: 0,
            epoch: other.epoch,
            revision: keepers(&world).revision,
            in_sync: [(0, 1), (1, 1)].into(),
        };
        world.ask(other.leader, Command::Sync(sync));
        world.take(Input::Level(1));
        assert!(waits(&mut world) >= SILENCE * 3 * CALM, "not all know how");
        world.take(Input::Level(FEATURE_LEVEL));
        assert!(waits(&mut world) <= SILENCE * (CALM + 1));
        assert_eq!(keepers(&world).leader, first);
    }
}

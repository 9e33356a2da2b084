//! The metadata group: one Raft group that stores a cluster's metadata, as in Kafka's KRaft. A workload's controller runs beside
//! each member, and is active on the leader.
//!
//! A workload implements [`Machine`] and [`Controller`]. The [`Driver`] connects them to the group. It does no I/O except reading
//! the state store, so the runtime and the simulator run the same code.
//!
//! # Ordering
//! - The feature level arrives before the leader, so a new active controller knows which commands it may propose.
//! - No leader arrives while the group is below [`StateMachine::min_level`].
//! - The state arrives before a proposal's outcome, and already reflects the proposal.
//! - A read returns the state as of the read index or later.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_raft::MemberAddress;
use quorate_store::{Read, StateError, StateStore};
use quorate_wire::GroupStatus;

use crate::config::Config;
use crate::machine::{StateMachine, machine_prefix};
use crate::meta::read_state;
use crate::request::{Reply, Request, Write};
use crate::types::{self, GroupId};

/// The id of the metadata group.
pub const GROUP: GroupId = 1;

/// The configuration of a metadata group. An election must take less time than the leases that depend on the group.
pub fn config(member_address: MemberAddress, feature_level: u32, seed: u64) -> Config {
    Config {
        election_timeout: Duration::from_millis(500),
        heartbeat_interval: Duration::from_millis(50),
        feature_level,
        ..Config::new(member_address, seed)
    }
}

/// A state machine whose state is small enough to be read as one value.
pub trait Machine: StateMachine + Default {
    /// The decoded state.
    type State;

    /// Decodes the state. `get` returns the value of one of the machine's keys.
    fn read(get: Get<'_>) -> Result<Self::State, StateError>;
}

/// Looks up a key in a consistent view of a [`Machine`]'s state.
pub type Get<'a> = &'a dyn Fn(&[u8]) -> Result<Option<Bytes>, StateError>;

/// The state that a member has applied; `None` during a snapshot install.
pub fn applied<M: Machine>(store: &dyn StateStore) -> Result<Option<M::State>, StateError> {
    let read =
        |view: Box<dyn Read>| M::read(&|key| view.get(&[&machine_prefix(GROUP)[..], key].concat()));
    read_state(store, GROUP)?.map(read).transpose()
}

/// The request that proposes `command`. The group refuses it until it has reached feature level `level`.
pub fn proposal(level: u32, command: Bytes) -> Request {
    let session = None;
    let write = Write { session, command };
    Request::VersionedWrite { level, write }
}

/// A workload's sans-io controller. Times are on a monotonic clock of the caller's choice.
pub trait Controller {
    /// The group's state machine.
    type Machine: Machine;
    /// An input that does not come from the group, such as a heartbeat.
    type Event;
    /// An effect that does not go to the group, such as a message and its recipient.
    type Output;

    /// Handles one input and appends the effects to `out`.
    fn step(
        &mut self,
        input: Input<State<Self>, Self::Event>,
        now: Duration,
        out: &mut Vec<Effect<Self::Output>>,
    );

    /// The latest time for the next [`Input::Tick`].
    fn deadline(&self) -> Duration;

    /// The names of the members that the active controller considers dead; none on a standby. The
    /// default suits a kind whose members all vote, because Raft tracks those.
    fn failed_members(&self, _now: Duration) -> Vec<String> {
        Vec::new()
    }
}

/// The state that a controller reads.
pub type State<C> = <<C as Controller>::Machine as Machine>::State;

/// An input to a [`Controller`].
#[derive(Clone, Debug)]
pub enum Input<S, E> {
    /// The deadline has passed.
    Tick,
    /// The group's feature level, as the local member has applied it, but at least [`StateMachine::min_level`].
    Level(u32),
    /// The names of the group's members, each with whether it is reachable and caught up. Only the leader reports `false`.
    Members(Vec<(String, bool)>),
    /// The name of the Raft leader, as the local member knows it.
    Leader(Option<String>),
    /// The state, as the local member has applied it.
    State(Arc<S>),
    /// A linearizable read has completed.
    Read {
        /// The id from [`Effect::Read`].
        id: u64,
        /// `None` if the read failed.
        state: Option<Arc<S>>,
    },
    /// A proposal has completed.
    Proposed {
        /// The id from [`Effect::Propose`].
        id: u64,
        /// The result.
        outcome: Outcome,
    },
    /// See [`Controller::Event`].
    Event(E),
}

/// An effect of a [`Controller`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect<O> {
    /// Start a linearizable read.
    Read {
        /// Returned in [`Input::Read`].
        id: u64,
    },
    /// Propose a command.
    Propose {
        /// Returned in [`Input::Proposed`].
        id: u64,
        /// The feature level that the command requires.
        level: u32,
        /// The encoded command.
        command: Bytes,
    },
    /// See [`Controller::Output`].
    Output(O),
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

impl From<Reply> for Outcome {
    fn from(reply: Reply) -> Self {
        match reply {
            Reply::Outcome {
                outcome: types::Outcome::Response(response),
                ..
            } => Self::Applied(response),
            Reply::Refused(_) => Self::Refused,
            _ => Self::Unknown,
        }
    }
}

/// An action for the host of a [`Driver`].
#[derive(Debug)]
pub enum Action<O> {
    /// Send a request to group [`GROUP`], and pass the reply to [`Driver::on_reply`].
    Request {
        /// Counts up from 1.
        id: u64,
        request: Request,
    },
    /// See [`Controller::Output`].
    Output(O),
    /// The state cannot be read. The member is damaged, or too old for the state.
    ReadFailed(StateError),
}

/// A request in flight, with the controller's id for it.
#[derive(Clone, Copy, Debug)]
enum Pending {
    Read(u64),
    Proposal(u64),
}

/// Connects a [`Controller`] to the local member of the metadata group.
#[derive(Debug)]
pub struct Driver<C: Controller> {
    controller: C,
    pending: BTreeMap<u64, Pending>,
    last_request_id: u64,
    /// The applied index in the last status whose state was delivered.
    delivered: Option<u64>,
    actions: Vec<Action<C::Output>>,
}

impl<C: Controller> Driver<C> {
    /// Wraps a controller.
    pub fn new(controller: C) -> Self {
        Self {
            controller,
            pending: BTreeMap::new(),
            last_request_id: 0,
            delivered: None,
            actions: Vec::new(),
        }
    }

    /// When [`Self::tick`] is due.
    pub fn deadline(&self) -> Duration {
        self.controller.deadline()
    }

    pub fn controller(&self) -> &C {
        &self.controller
    }

    /// Takes the actions of the calls so far. The host executes them in order.
    pub fn take_actions(&mut self) -> Vec<Action<C::Output>> {
        std::mem::take(&mut self.actions)
    }

    /// Handles the deadline.
    pub fn tick(&mut self, now: Duration) {
        self.step(Input::Tick, now);
    }

    /// Handles an event from outside the group.
    pub fn on_event(&mut self, event: C::Event, now: Duration) {
        self.step(Input::Event(event), now);
    }

    /// Handles the group's status, which is `None` while the member is not in the group. Call it at startup, on
    /// [`crate::Effect::Changed`], when the applied index has advanced, and periodically on a leader.
    pub fn on_status(
        &mut self,
        status: Option<&GroupStatus>,
        store: &dyn StateStore,
        now: Duration,
    ) {
        let Some(status) = status else {
            return self.step(Input::Leader(None), now);
        };
        let members = &status.configuration.members;
        let in_sync = members
            .iter()
            .map(|member| (member.name.clone(), member.caught_up != Some(false)));
        let min_level = C::Machine::default().min_level();
        let leader = members
            .iter()
            .find(|member| Some(&member.id) == status.leader.as_ref())
            .filter(|_| status.level >= min_level);
        self.step(Input::Level(status.level.max(min_level)), now);
        self.step(Input::Members(in_sync.collect()), now);
        self.step(Input::Leader(leader.map(|it| it.name.clone())), now);
        if self.delivered != Some(status.applied)
            && let Some(state) = self.read(store)
        {
            self.delivered = Some(status.applied);
            self.step(Input::State(state), now);
        }
    }

    /// Handles the reply to an [`Action::Request`].
    pub fn on_reply(&mut self, id: u64, reply: Reply, store: &dyn StateStore, now: Duration) {
        match self.pending.remove(&id) {
            Some(Pending::Read(id)) => {
                let state = (reply == Reply::Ready).then(|| self.read(store)).flatten();
                self.step(Input::Read { id, state }, now);
            }
            Some(Pending::Proposal(id)) => {
                if let Some(state) = self.read(store) {
                    self.step(Input::State(state), now);
                }
                let outcome = reply.into();
                self.step(Input::Proposed { id, outcome }, now);
            }
            None => {}
        }
    }

    fn read(&mut self, store: &dyn StateStore) -> Option<Arc<State<C>>> {
        let state = applied::<C::Machine>(store);
        let state = state.map_err(|error| self.actions.push(Action::ReadFailed(error)));
        state.ok()?.map(Arc::new)
    }

    fn step(&mut self, input: Input<State<C>, C::Event>, now: Duration) {
        let mut effects = Vec::new();
        self.controller.step(input, now, &mut effects);
        for effect in effects {
            let action = match effect {
                Effect::Output(output) => Action::Output(output),
                Effect::Read { id } => self.request(Pending::Read(id), Request::Read),
                Effect::Propose { id, level, command } => {
                    self.request(Pending::Proposal(id), proposal(level, command))
                }
            };
            self.actions.push(action);
        }
    }

    fn request(&mut self, pending: Pending, request: Request) -> Action<C::Output> {
        self.last_request_id += 1;
        let id = self.last_request_id;
        self.pending.insert(id, pending);
        Action::Request { id, request }
    }
}

#[cfg(test)]
mod tests {
    use quorate_store::{Batch, BatchWrite, MapStore};
    use quorate_wire::{ConfigurationStatus, ConfiguredMember, Role, Suffrage};

    use super::*;
    use crate::keys::{self, Space};
    use crate::machine::{Txn, undecodable};
    use crate::request::Refused;

    const NOW: Duration = Duration::ZERO;

    /// Its state is one byte.
    #[derive(Debug, Default)]
    struct Register;

    impl StateMachine for Register {
        fn required_level(&self, _: &Bytes) -> Result<u32, StateError> {
            Ok(0)
        }

        fn apply(&self, txn: &mut Txn<'_, '_>, _: u64, value: Bytes) -> Result<Bytes, StateError> {
            txn.put(b"value", value.clone());
            Ok(value)
        }

        fn min_level(&self) -> u32 {
            2
        }

        fn needs_space(&self, _: &Bytes) -> bool {
            true
        }

        fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
            Ok(value)
        }

        fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
            Ok(())
        }
    }

    impl Machine for Register {
        type State = u8;

        fn read(get: Get<'_>) -> Result<u8, StateError> {
            match get(b"value")?.as_deref() {
                Some([value]) => Ok(*value),
                _ => Err(undecodable("the value", "it is not one byte")),
            }
        }
    }

    /// Emits each event as an effect, and each other input as text.
    struct Echo;

    impl Controller for Echo {
        type Machine = Register;
        type Event = Effect<String>;
        type Output = String;

        fn step(&mut self, input: Input<u8, Self::Event>, _: Duration, out: &mut Vec<Self::Event>) {
            out.push(match input {
                Input::Event(effect) => effect,
                input => Effect::Output(format!("{input:?}")),
            });
        }

        fn deadline(&self) -> Duration {
            Duration::MAX
        }
    }

    fn store(value: &'static [u8]) -> MapStore {
        let key = keys::key(GROUP, Space::Machine, b"value");
        let (store, writes) = (
            MapStore::default(),
            vec![BatchWrite::Put(key, value.into())],
        );
        store.write(Batch { writes }).unwrap();
        store
    }

    fn actions(driver: &mut Driver<Echo>) -> Vec<String> {
        let text = |action| match action {
            Action::Output(text) => text,
            Action::Request { request, .. } => format!("{request:?}"),
            Action::ReadFailed(_) => "ReadFailed".into(),
        };
        driver.take_actions().into_iter().map(text).collect()
    }

    #[test]
    fn the_state_precedes_the_outcome_of_a_proposal() {
        let mut driver = Driver::new(Echo);
        let applied = Reply::Outcome {
            index: 1,
            outcome: types::Outcome::Response("ok".into()),
        };
        let replies = [
            (applied, r#"Applied(b"ok")"#),
            (Reply::Refused(Refused::ReadOnly), "Refused"),
            (Reply::Unknown, "Unknown"),
        ];
        for (request_id, (reply, outcome)) in (1..).zip(replies) {
            let (id, level, command) = (9, 2, Bytes::new());
            driver.on_event(Effect::Propose { id, level, command }, NOW);
            assert!(actions(&mut driver)[0].starts_with("VersionedWrite { level: 2,"));
            driver.on_reply(request_id, reply, &store(&[7]), NOW);
            let proposed = format!("Proposed {{ id: 9, outcome: {outcome} }}");
            assert_eq!(actions(&mut driver), ["State(7)", &proposed]);
        }
    }

    #[test]
    fn only_a_confirmed_read_returns_the_state() {
        let mut driver = Driver::new(Echo);
        let failed = "Read { id: 9, state: None }";
        let cases: [(_, &[u8], &[&str]); 3] = [
            (Reply::Ready, &[7], &["Read { id: 9, state: Some(7) }"]),
            (Reply::Unknown, &[7], &[failed]),
            (Reply::Ready, &[], &["ReadFailed", failed]),
        ];
        for (request_id, (reply, stored, expected)) in (1..).zip(cases) {
            driver.on_event(Effect::Read { id: 9 }, NOW);
            assert_eq!(actions(&mut driver), ["Read"]);
            driver.on_reply(request_id, reply, &store(stored), NOW);
            assert_eq!(actions(&mut driver), expected);
        }
    }

    #[test]
    fn a_status_delivers_the_level_first_and_each_state_once() {
        let member = |id: &str, caught_up| ConfiguredMember {
            id: id.into(),
            name: format!("a-{id}"),
            address: String::new(),
            suffrage: Suffrage::Voter,
            match_index: None,
            caught_up,
        };
        let mut status = GroupStatus {
            group: GROUP,
            role: Role::Leader,
            term: 1,
            leader: Some("1".into()),
            last: 1,
            commit: 1,
            applied: 1,
            caught_up: true,
            level: 2,
            configuration: ConfigurationStatus {
                members: vec![member("0", Some(false)), member("1", None)],
                ..ConfigurationStatus::default()
            },
        };
        let expected = [
            "Level(2)",
            r#"Members([("a-0", false), ("a-1", true)])"#,
            r#"Leader(Some("a-1"))"#,
            "State(7)",
        ];
        let mut driver = Driver::new(Echo);
        for (applied, inputs) in [(1, 4), (1, 3), (2, 4)] {
            status.applied = applied;
            driver.on_status(Some(&status), &store(&[7]), NOW);
            assert_eq!(actions(&mut driver), expected[..inputs]);
        }
        status.level = 1;
        driver.on_status(Some(&status), &store(&[7]), NOW);
        let below_minimum = ["Level(2)", expected[1], "Leader(None)"];
        assert_eq!(actions(&mut driver), below_minimum);
        driver.on_status(None, &store(&[7]), NOW);
        assert_eq!(actions(&mut driver), ["Leader(None)"]);
    }
}

//! A real Raft group inside the simulated processes: `quorate-multi-raft-core` with its WAL, snapshots and state store on the
//! nodes' disks.
//!
//! | module | contents |
//! |---|---|
//! | `member` | a member's start, its rounds and its messages |
//! | `storage` | its WAL writer and its disk tasks |
//! | `admin` | forms the group and replaces lost members, as the operator does |
//! | `controller` | connects a kind's controller to its member |
//! | `machine` | records the commands that are applied |
//! | `replay` | compares the members' states with a replay of the log |

mod admin;
mod controller;
mod machine;
mod member;
mod replay;
mod storage;

use std::sync::Arc;

pub use quorate_multi_raft_core::metadata::GROUP;
use quorate_multi_raft_core::{
    Effect, Input, PeerMessage, Record, Reply, Request, StateMachine, TaskResult,
};
use quorate_raft::{CorrelationId, Index, MemberAddress, MemberId, Raft, Role, Term};
use quorate_store::TornTail;

pub(crate) use controller::MetadataKind;
pub(crate) use machine::Applied;
use machine::RecordingMachine;
pub(super) use member::{Member, MemberEvent};

use super::{FaultRates, Kind, World};
use crate::queue::Time;

/// The Raft group of a seed. [`Kind::configure_member`] sets timeouts and limits.
pub struct GroupConfig {
    /// The nodes `0..members` run a member.
    pub members: usize,
    pub machine: Arc<dyn StateMachine>,
    /// The members' feature level.
    pub feature_level: u32,
    /// Until this time the group stays one level lower, as during a rolling upgrade.
    pub upgrade_at: Time,
    /// The fault rates of Raft messages.
    pub network: FaultRates,
    /// Whether the harness bootstraps the group, makes all members voters and raises the feature level.
    pub is_managed: bool,
    /// Whether processes sometimes die in the middle of a disk task.
    pub crashes_in_tasks: bool,
    /// Whether installing a snapshot may take longer than an election.
    pub slow_installs: bool,
}

impl GroupConfig {
    /// A managed group without faults of its own.
    pub fn new(members: usize, machine: impl StateMachine) -> Self {
        GroupConfig {
            members,
            machine: Arc::new(machine),
            feature_level: quorate_multi_raft_core::FIRST_LEVEL,
            upgrade_at: 0,
            network: FaultRates::default(),
            is_managed: true,
            crashes_in_tasks: false,
            slow_installs: false,
        }
    }
}

/// What a member did. A kind with a metadata group needs only the first three. The others are for checkers of Raft itself.
pub enum GroupEvent<'a> {
    /// The reply to a [`World::group_request`].
    Reply(CorrelationId, Reply),
    /// The member's status or applied state has changed.
    Changed,
    /// A command was applied for the first time on any member. Commands come in log order, before a process can see them.
    Committed(&'a Applied),
    /// The member applied a command.
    Applied(&'a Applied),
    /// The member has recovered from its disk. [`Kind::start`] follows.
    Recovered {
        /// The torn tail that was truncated from the WAL.
        torn: Option<TornTail>,
        /// The member has a new identity and no data.
        is_fresh: bool,
        /// The data of the previous identity was quarantined.
        quarantined: bool,
    },
    /// A round begins with these inputs.
    RoundStarted(&'a [Input]),
    /// An effect is about to be executed.
    Effect(&'a Effect),
    /// All effects of a round were executed.
    RoundEnded,
    /// Records are about to be appended to the WAL.
    Appending(&'a [Record]),
    /// A sync of the WAL has started, which covers this many writes.
    SyncStarted(usize),
    /// All appended records are durable.
    Synced,
    /// A message is about to be sent to this member.
    Sending(MemberId, &'a PeerMessage),
    /// A disk task has finished.
    TaskDone(&'a TaskResult),
}

/// The state of the group that belongs to no member.
pub(super) struct Group {
    config: GroupConfig,
    machine: Arc<RecordingMachine>,
    /// The index of the last [`GroupEvent::Committed`].
    committed: Index,
    /// The latest term that had a leader.
    led_term: Term,
    admin: admin::Admin,
    replay: replay::Replay,
    /// The index that every member must reach after the faults.
    catch_up_index: Option<Index>,
}

impl Group {
    pub fn new(config: GroupConfig) -> Self {
        Group {
            machine: Arc::new(RecordingMachine::new(config.machine.clone())),
            committed: 0,
            led_term: 0,
            admin: admin::Admin::default(),
            replay: replay::Replay::default(),
            catch_up_index: None,
            config,
        }
    }
}

impl<K: Kind> World<K> {
    /// Sends a request to a node's member. The id must be below 2^63 and unique within the process.
    pub fn group_request(&mut self, at: usize, correlation_id: CorrelationId, request: Request) {
        let (now, name) = (self.now(), &self.nodes[at].name);
        self.trace
            .event(now, &[110, at as u64, correlation_id], || {
                format!("{name} receives request {correlation_id}: {request:?}")
            });
        let input = Input::Request {
            correlation_id,
            group: GROUP,
            request,
        };
        self.push_input(at, input);
    }

    /// The Raft core of a node's member, if it runs and has joined.
    pub fn raft(&self, at: usize) -> Option<&Raft> {
        self.nodes[at].member.as_ref()?.groups.raft(GROUP)
    }

    /// The node that leads the latest term. It may be paused or partitioned.
    pub fn group_leader(&self) -> Option<usize> {
        let rafts = (0..self.nodes.len()).filter_map(|at| Some((at, self.raft(at)?)));
        let leaders = rafts.filter(|(_, raft)| raft.role() == Role::Leader);
        let leader = leaders.max_by_key(|(_, raft)| raft.term());
        leader.map(|(at, _)| at)
    }

    /// The peer address of a node's member.
    pub fn member_address(&self, at: usize) -> MemberAddress {
        let name = &self.nodes[at].name;
        MemberAddress {
            name: name.to_string(),
            address: [name, ":7071"].concat(),
        }
    }

    /// Describes a member of the leader's configuration that lacks commands from before the faults ended.
    pub(super) fn lagging_member(&mut self) -> Option<String> {
        let group = self.group.as_mut()?;
        let index = *group.catch_up_index.get_or_insert(group.committed);
        let Some(leader) = self.group_leader().and_then(|at| self.raft(at)) else {
            return Some("the Raft group has no leader".into());
        };
        let lags =
            |raft: &Raft| leader.configuration().contains(raft.id()) && raft.applied() < index;
        let at = (0..self.nodes.len()).find(|at| self.raft(*at).is_some_and(lags))?;
        Some(format!("n-{at} does not apply entry {index}"))
    }

    fn group(&mut self) -> &mut Group {
        self.group.as_mut().expect("the kind has a Raft group")
    }
}

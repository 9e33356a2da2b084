//! Four members with real stores and one real range. A shared list stands in for its Raft log.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_multi_raft_core::{
    self as raft, GroupId, ReplicaStatus, Reply, applied_meta, machine_prefix,
};
use quorate_raft::{Configuration, Entry, MemberAddress, MemberId, Payload};
use quorate_store::{Batch, BatchWrite, Disk, MapStore, MemFs, StateStore};

use crate::api::{Error, Request, Response};
use crate::context::{Action, Context, Effect, LocalReplica, Message, Store, Time};
use crate::eventual::{Eventual, EventualConfig};
use crate::node::Config;
use crate::range::{Command, Op, RangeMachine, RangeState, RangeView, Record, first_range};

pub const GROUP: GroupId = 2;
const TICK: Duration = Duration::from_millis(50);

pub struct Member {
    pub eventual: Eventual,
    pub ctx: Context,
    pub is_isolated: bool,
    state: Arc<MapStore>,
    pending: Arc<MapStore>,
}

/// Member 0 leads while it is connected. Members 0 to 2 are the first voters.
pub struct Cluster {
    pub members: Vec<Member>,
    log: Vec<Payload>,
    reply: Option<Result<Response, Error>>,
    collected: Option<bool>,
}

impl Member {
    fn new(id: u64, config: EventualConfig) -> Self {
        let (state, pending) = (Arc::new(MapStore::default()), Arc::new(MapStore::default()));
        let put = |(key, value): (Bytes, Bytes)| {
            BatchWrite::Put(
                [&machine_prefix(GROUP)[..], &key[..]].concat().into(),
                value,
            )
        };
        state
            .write(Batch {
                writes: first_range(GROUP).into_iter().map(put).collect(),
            })
            .unwrap();
        let node = Config::new(MemberAddress::default(), id, 3, config.request_timeout);
        let time = Time {
            now: Duration::ZERO,
            wall: Duration::from_secs(1_000_000),
        };
        let ctx = Context::new(node.context(), MemberId(id), state.clone(), time);
        let eventual = Eventual::open(config, pending.clone(), id).unwrap();
        Self {
            eventual,
            ctx,
            is_isolated: false,
            state,
            pending,
        }
    }

    /// Loses a random part of what is not synced.
    pub fn crash(&mut self, seed: u64) {
        let rng = &mut fastrand::Rng::with_seed(seed);
        self.state.crash(rng);
        self.pending.crash(rng);
        self.eventual = Eventual::open(
            self.eventual.config.clone(),
            self.pending.clone(),
            rng.u64(..),
        )
        .unwrap();
    }

    pub fn range(&self) -> RangeState {
        RangeView::open(&*self.state, GROUP).unwrap().unwrap().state
    }

    pub fn committed(&self, key: &[u8]) -> Option<Record> {
        RangeView::open(&*self.state, GROUP)
            .unwrap()
            .unwrap()
            .record(key)
            .unwrap()
    }

    fn catch_up(&mut self, log: &[Payload]) {
        let store = &*self.state;
        let applied = applied_meta(store, GROUP).unwrap().index;
        for (index, payload) in (1..).zip(log.iter().cloned()).skip(applied as usize) {
            if let Payload::Command(command) = payload {
                raft::conformance::apply_command(&RangeMachine, store, GROUP, command).unwrap();
                continue;
            }
            let disk: Disk = Arc::new(MemFs::default());
            let context = raft::Context {
                disk: &disk,
                store,
                machine: &RangeMachine,
                feature_level: 1,
                group: GROUP,
            };
            raft::run(
                raft::Task::Apply(vec![Entry {
                    index,
                    term: 1,
                    payload,
                }]),
                &context,
            );
        }
        let meta = applied_meta(store, GROUP).unwrap();
        let status = ReplicaStatus {
            leader: Some(MemberId(0)),
            configuration: meta.configuration,
            configuration_index: meta.configuration_index,
            ..ReplicaStatus::default()
        };
        let replica = LocalReplica {
            status,
            descriptor: Some(self.range().descriptor),
        };
        self.ctx.routes.insert(replica.route().unwrap());
        self.ctx.replicas.clear();
        if replica.configuration.voters.contains(&self.ctx.me) {
            self.ctx.replicas.insert(GROUP, replica);
        }
    }
}

impl Cluster {
    pub fn new(config: EventualConfig) -> Self {
        let members = (0..4).map(|id| Member::new(id, config.clone())).collect();
        let mut cluster = Self {
            members,
            log: Vec::new(),
            reply: None,
            collected: None,
        };
        cluster.set_voters(&[0, 1, 2]);
        cluster
            .members
            .iter()
            .for_each(|member| member.state.flush().unwrap());
        cluster.tick();
        cluster
    }

    pub fn set_voters(&mut self, voters: &[u64]) {
        let voters = voters.iter().copied().map(MemberId).collect();
        self.append(Payload::Configuration(Configuration {
            voters,
            ..Configuration::default()
        }));
    }

    pub fn commit(&mut self, op: Op) {
        self.append(Payload::Command(Command::single(
            op,
            self.members[0].ctx.wall_ms(),
        )));
    }

    fn append(&mut self, payload: Payload) {
        self.log.push(payload);
        for member in self.members.iter_mut().filter(|member| !member.is_isolated) {
            member.catch_up(&self.log);
        }
    }

    /// Cuts each of these members off, and connects the others.
    pub fn isolate(&mut self, isolated: &[usize]) {
        for (id, member) in self.members.iter_mut().enumerate() {
            member.is_isolated = isolated.contains(&id);
        }
    }

    pub fn request(&mut self, at: usize, request: Request) -> Result<Response, Error> {
        let Member { eventual, ctx, .. } = &mut self.members[at];
        eventual.on_request(0, request, ctx).unwrap();
        self.poll(|cluster| cluster.reply.take()).unwrap()
    }

    pub fn collect(&mut self, spans: Vec<(Bytes, Bytes)>) -> bool {
        let Member { eventual, ctx, .. } = &mut self.members[0];
        eventual.collect(0, GROUP, spans, ctx).unwrap();
        self.poll(|cluster| cluster.collected.take()).unwrap()
    }

    pub fn drain(&mut self, lost: &[MemberId]) -> bool {
        let is_drained = |cluster: &mut Self| {
            let Member { eventual, ctx, .. } = &mut cluster.members[0];
            eventual.drain(GROUP, lost, ctx).unwrap().then_some(())
        };
        self.poll(is_drained).is_some()
    }

    /// Runs until there is a result, for up to ten simulated seconds.
    fn poll<T>(&mut self, result: impl Fn(&mut Self) -> Option<T>) -> Option<T> {
        self.deliver();
        (0..200).find_map(|_| {
            result(self).or_else(|| {
                self.tick();
                None
            })
        })
    }

    pub fn run(&mut self, seconds: u32) {
        (0..20 * seconds).for_each(|_| self.tick());
    }

    pub fn tick(&mut self) {
        let connected: Vec<_> = self
            .members
            .iter()
            .filter(|member| !member.is_isolated)
            .map(|member| member.ctx.me)
            .collect();
        for member in &mut self.members {
            member.ctx.now += TICK;
            member.ctx.wall += TICK;
            if !member.is_isolated {
                member.catch_up(&self.log);
                for peer in &connected {
                    member.ctx.peers.on_heartbeat(
                        *peer,
                        MemberAddress::default(),
                        String::new(),
                        member.ctx.now,
                    );
                }
            }
            member.eventual.tick(&mut member.ctx).unwrap();
        }
        self.deliver();
    }

    fn deliver(&mut self) {
        let next = |(id, member): (usize, &mut Member)| {
            member.eventual.flush(&mut member.ctx).unwrap();
            Some((id, member.ctx.actions.pop_front()?))
        };
        while let Some((id, action)) = self.members.iter_mut().enumerate().find_map(next) {
            self.execute(id, action);
        }
    }

    fn execute(&mut self, id: usize, action: Action) {
        let is_connected = !self.members[id].is_isolated;
        match action {
            Action::Send(to, Message::Eventual(message)) => {
                let to = &mut self.members[to.0 as usize];
                if is_connected && !to.is_isolated {
                    to.eventual
                        .on_message(MemberId(id as u64), message, &mut to.ctx)
                        .unwrap();
                }
            }
            Action::Raft(_, token, _, raft::Request::Write(write)) => {
                let mut reply = Reply::Unknown;
                if is_connected {
                    self.append(Payload::Command(write.command));
                    reply = Reply::Outcome {
                        index: self.log.len() as u64,
                        outcome: raft::Outcome::Response(Bytes::new()),
                    };
                }
                let Member { eventual, ctx, .. } = &mut self.members[id];
                eventual.on_raft_reply(token, reply, ctx).unwrap();
            }
            Action::Effect(Effect::Sync { store, id: sync }) => {
                let Member {
                    eventual,
                    ctx,
                    state,
                    pending,
                    ..
                } = &mut self.members[id];
                let store = if store == Store::State {
                    state
                } else {
                    pending
                };
                store.flush().unwrap();
                eventual.on_synced(sync, ctx).unwrap();
            }
            Action::Effect(Effect::Reply { result, .. }) => {
                assert_eq!(self.reply.replace(result), None)
            }
            Action::Collected(_, is_folded) => self.collected = Some(is_folded),
            other => panic!("unexpected {other:?}"),
        }
    }
}

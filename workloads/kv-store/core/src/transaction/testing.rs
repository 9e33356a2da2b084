//! The fixture of the coordinator's unit tests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_raft::MemberId;

use super::{Config, Coordinator};
use crate::api::{Error, LatchId, Request, Response};
use crate::context::{Action, Context, Effect, LocalReplica, Time, Token};
use crate::node;
use crate::range::layout::Space;
use crate::range::testing::{TestRanges, put};
use crate::range::{self, Latch, LatchMode, Op, Outcome, RequestIds};

pub const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// A coordinator that leads all ranges. The test delivers its calls, except those for latches.
pub struct Fixture {
    pub ranges: TestRanges,
    pub coordinator: Coordinator,
    pub ctx: Context,
    ids: RequestIds,
    latches: BTreeMap<Bytes, LatchId>,
    /// The requests that wait for a latch.
    pub waiting: Vec<(Token, Latch)>,
    pub calls: Vec<(Token, range::Request)>,
    pub delivered: Vec<range::Request>,
    pub replies: BTreeMap<Token, Result<Response, Error>>,
}

impl Fixture {
    pub fn new() -> Self {
        let ranges = TestRanges::split_at(&["b", "d"]);
        for name in NAMES {
            ranges.write(put(name, 0));
        }
        let time = Time {
            now: Duration::ZERO,
            wall: Duration::from_millis(ranges.now_ms),
        };
        let mut fixture = Self {
            ctx: Context::new(
                node::Config::new(Default::default(), 1, 1, Duration::MAX).context(),
                MemberId(1),
                Arc::new(ranges.store.clone()),
                time,
            ),
            ranges,
            coordinator: Coordinator::new(Config::default()),
            ids: RequestIds::new(1),
            latches: BTreeMap::new(),
            waiting: Vec::new(),
            calls: Vec::new(),
            delivered: Vec::new(),
            replies: BTreeMap::new(),
        };
        fixture.advance(0);
        fixture
    }

    pub fn request(&mut self, client: Token, request: Request) {
        self.coordinator
            .on_request(client, request, &mut self.ctx)
            .unwrap();
        self.take_actions();
    }

    fn take_actions(&mut self) {
        loop {
            match self.ctx.actions.pop_front() {
                Some(Action::Call(caller, request)) => self.call(caller.token, request),
                Some(Action::Effect(Effect::Reply { token, result })) => {
                    assert!(self.replies.insert(token, result).is_none());
                }
                Some(other) => panic!("{other:?}"),
                None => {
                    let is_free = |it: &(Token, Latch)| !self.latches.contains_key(&it.1.keys[0]);
                    let Some(first) = self.waiting.iter().position(is_free) else {
                        return;
                    };
                    let (token, latch) = self.waiting.remove(first);
                    self.latch(token, latch);
                }
            }
        }
    }

    fn call(&mut self, token: Token, mut request: range::Request) {
        match request.op {
            Some(Op::Latch(latch)) => self.latch(token, latch),
            Some(Op::Unlatch(unlatch)) => {
                self.release(&unlatch.key, unlatch.latch);
                self.respond(token, Outcome::Done(()));
            }
            _ => {
                request.id = request.needs_id().then(|| self.ids.begin());
                self.calls.push((token, request));
            }
        }
    }

    /// Latches exclude each other as in a range's leader. Otherwise parallel prepares would deadlock.
    fn latch(&mut self, token: Token, latch: Latch) {
        let (owner, mode) = (latch.owner, latch.mode());
        let mut taken = None;
        for key in &latch.keys {
            if mode == LatchMode::Release {
                self.release(key, owner);
            } else if *self.latches.entry(key.clone()).or_insert(owner) != owner {
                taken = Some(key.clone());
                break;
            }
        }
        match taken {
            None => self.respond(token, Outcome::Count(latch.keys.len() as u32)),
            Some(_) if mode == LatchMode::Wait => self.waiting.push((token, latch)),
            Some(key) => self.respond(token, Outcome::Locked(key)),
        }
    }

    fn release(&mut self, key: &Bytes, owner: LatchId) {
        if self.latches.get(key) == Some(&owner) {
            self.latches.remove(key);
        }
    }

    fn respond(&mut self, token: Token, outcome: Outcome) {
        self.coordinator
            .on_call_result(token, Ok(outcome.into()), &mut self.ctx)
            .unwrap();
    }

    pub fn deliver(&mut self, index: usize) {
        match self.ranges.call(self.calls[index].1.clone()) {
            Outcome::Locked(_) => self.calls[index..].rotate_left(1),
            outcome => self.complete(index, Ok(outcome.into())),
        }
    }

    pub fn complete(&mut self, index: usize, result: Result<range::Response, Error>) {
        let (token, request) = self.calls.remove(index);
        if let Some(id) = request.id {
            self.ids.finish(id);
        }
        if let Some(Op::Prepare(prepare)) = &request.op
            && let Some(owner) = prepare.batch.latch
            && let Ok(response) = &result
            && let Some(Outcome::Prepared(prepared)) = &response.outcome
        {
            for operation in &prepare.batch.operations[..prepared.count as usize] {
                self.release(&operation.key, owner);
            }
        }
        self.delivered.push(request);
        self.coordinator
            .on_call_result(token, result, &mut self.ctx)
            .unwrap();
        self.take_actions();
    }

    pub fn deliver_many(&mut self, count: usize) {
        for _ in 0..count {
            if !self.calls.is_empty() {
                self.deliver(0);
            }
        }
    }

    pub fn run(&mut self, request: Request) -> Result<Response, Error> {
        self.request(0, request);
        self.deliver_many(100);
        self.replies.remove(&0).unwrap()
    }

    /// Also refreshes the routes, which are stale after a split or a merge.
    pub fn advance(&mut self, ms: u64) {
        self.ctx.replicas.clear();
        for view in self.ranges.views() {
            let group = view.state.descriptor.id;
            let mut replica = LocalReplica {
                descriptor: Some(view.state.descriptor),
                ..LocalReplica::default()
            };
            replica.status.leader = Some(self.ctx.me);
            self.ctx.routes.insert(replica.route().unwrap());
            self.ctx.replicas.insert(group, replica);
            self.coordinator
                .on_replica_changed(group, &mut self.ctx)
                .unwrap();
        }
        self.ranges.now_ms += ms;
        self.ctx.now += Duration::from_millis(ms);
        self.ctx.wall += Duration::from_millis(ms);
        self.coordinator.tick(&mut self.ctx).unwrap();
        self.take_actions();
    }

    pub fn restart(&mut self) {
        self.coordinator = Coordinator::new(Config::default());
        self.latches.clear();
        self.waiting.clear();
        self.ids = RequestIds::new(self.ctx.rng.u64(..));
        self.delivered
            .extend(self.calls.drain(..).map(|(_, request)| request));
    }

    pub fn recover(&mut self) {
        for _ in 0..4 {
            self.advance(1_000);
            self.deliver_many(500);
        }
    }

    pub fn assert_finished(&self) {
        assert!(self.coordinator.is_idle(), "{:?}", self.calls);
        assert!(self.latches.is_empty(), "{:?}", self.latches);
        assert_eq!(
            [Space::Intent, Space::Transaction].map(|it| self.ranges.count(it)),
            [0, 0]
        );
    }

    pub fn values(&self) -> [i64; 5] {
        NAMES.map(|name| self.ranges.value(name).unwrap())
    }
}

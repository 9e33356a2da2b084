//! The fixture of the coordinator's unit tests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_raft::MemberId;

use super::{Config, Coordinator};
use crate::api::{Error, Request, Response};
use crate::context::{Action, Context, Effect, LocalReplica, Time, Token};
use crate::level;
use crate::node;
use crate::range::layout::Space;
use crate::range::testing::{TestRanges, put};
use crate::range::{self, Op, Outcome, RequestIds};

pub const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// A coordinator that leads all ranges. The test delivers its calls.
pub struct Fixture {
    pub ranges: TestRanges,
    pub coordinator: Coordinator,
    pub ctx: Context,
    ids: RequestIds,
    pub calls: Vec<(Token, range::Request)>,
    pub delivered: Vec<range::Request>,
    pub replies: BTreeMap<Token, Result<Response, Error>>,
}

impl Fixture {
    /// At the latest feature level. Every latch is free, and its request is not in `calls`.
    pub fn parallel() -> Self {
        let mut fixture = Self::new();
        fixture.ctx.level = level::LATEST;
        fixture
    }

    /// At the first feature level.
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
        while let Some(action) = self.ctx.actions.pop_front() {
            match action {
                Action::Call(
                    caller,
                    range::Request {
                        op: Some(Op::Latch(latch)),
                        ..
                    },
                ) => {
                    let granted = Outcome::Count(latch.keys.len() as u32).into();
                    self.coordinator
                        .on_call_result(caller.token, Ok(granted), &mut self.ctx)
                        .unwrap();
                }
                Action::Call(caller, mut request) => {
                    request.id = request.needs_id().then(|| self.ids.begin());
                    self.calls.push((caller.token, request));
                }
                Action::Effect(Effect::Reply { token, result }) => {
                    assert!(self.replies.insert(token, result).is_none())
                }
                other => panic!("{other:?}"),
            }
        }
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
        assert_eq!(
            [Space::Intent, Space::Transaction].map(|it| self.ranges.count(it)),
            [0, 0]
        );
    }

    pub fn values(&self) -> [i64; 5] {
        NAMES.map(|name| self.ranges.value(name).unwrap())
    }
}

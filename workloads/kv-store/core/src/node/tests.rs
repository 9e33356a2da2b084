//! The router and the executor of a member that leads every range, with a fake Raft.

use quorate_multi_raft_core::conformance::apply_command;
use quorate_multi_raft_core::{self as raft, ReplicaStatus, StateMachine};
use quorate_raft::MemberAddress;
use quorate_store::MapStore;

use super::*;
use crate::api::Batch;
use crate::range::testing::{TestRanges, batch, key, put};
use crate::range::{
    Decide, Descriptor, Get, Latch, LatchMode, Op, Outcome, Prepare, RangeMachine, TransactionId,
};

const ME: MemberId = MemberId(1);

fn config() -> Config {
    Config::new(MemberAddress::default(), 1, 1, Duration::from_secs(5))
}

struct Leader {
    ctx: Context,
    router: Router,
    executor: Executor,
    /// Replaces Raft's replies. A command is applied before an `Unknown`.
    fault: Option<Reply>,
    is_disk_full: bool,
    commands: usize,
    results: BTreeMap<Token, Result<Outcome, Error>>,
}

impl Leader {
    fn new(config: Config) -> Self {
        Self::with_ranges(config, TestRanges::split_at(&[]))
    }

    /// Leads only the range of the key `a`.
    fn with_ranges(config: Config, ranges: TestRanges) -> Self {
        let descriptor = ranges.view("a").state.descriptor;
        let group = descriptor.id;
        let status = ReplicaStatus {
            leader: Some(ME),
            ..ReplicaStatus::default()
        };
        let mut replica = LocalReplica {
            status,
            descriptor: Some(descriptor),
        };
        replica.status.configuration.voters.insert(ME);
        let mut ctx = Context::new(
            config.context(),
            ME,
            Arc::new(ranges.store),
            Time::default(),
        );
        ctx.routes.insert(replica.route().unwrap());
        ctx.replicas.insert(group, replica);
        Self {
            router: Router::new(&config, &mut ctx.rng),
            executor: Executor::new(&config),
            ctx,
            fault: None,
            is_disk_full: false,
            commands: 0,
            results: BTreeMap::new(),
        }
    }

    /// Returns the tokens of all calls that have finished so far.
    fn call(&mut self, calls: impl IntoIterator<Item = (Token, Op)>) -> Vec<Token> {
        let ctx = &mut self.ctx;
        calls
            .into_iter()
            .for_each(|(token, op)| ctx.call(token, op.into()));
        loop {
            if ctx.actions.is_empty() {
                self.executor.flush(ctx).unwrap();
            }
            match ctx.actions.pop_front() {
                None => return self.results.keys().copied().collect(),
                Some(Action::Call(caller, request)) => self.router.call(caller, request, ctx),
                Some(Action::Send(_, Message::Request(it))) => {
                    self.executor.on_request(ME, it, ctx)
                }
                Some(Action::Send(_, Message::Response(it))) => self.router.on_response(it, ctx),
                Some(Action::Collect(token, ..)) => self.executor.on_collected(token, true, ctx),
                Some(Action::CallResult(caller, result)) => {
                    let result = result.map(|response| response.outcome.unwrap());
                    assert_eq!(self.results.insert(caller.token, result), None);
                }
                Some(Action::Raft(_, token, _, raft::Request::Write(write)))
                    if self.is_disk_full && RangeMachine.needs_space(&write.command) =>
                {
                    let refused = Reply::Refused(raft::Refused::ReadOnly);
                    self.executor.on_raft_reply(token, refused, ctx).unwrap();
                }
                Some(Action::Raft(_, token, group, request)) => {
                    let mut reply = Reply::Ready;
                    if let raft::Request::Write(write) = request
                        && !matches!(self.fault, Some(Reply::Refused(_)))
                    {
                        self.commands += 1;
                        let response =
                            apply_command(&RangeMachine, &*ctx.state, group, write.command);
                        reply = Reply::Outcome {
                            index: 0,
                            outcome: raft::Outcome::Response(response.unwrap()),
                        };
                    }
                    self.executor
                        .on_raft_reply(token, self.fault.clone().unwrap_or(reply), ctx)
                        .unwrap();
                }
                Some(_) => {}
            }
        }
    }

    fn wait(&mut self, ms: u64) -> Vec<Token> {
        for _ in 0..ms / 50 {
            self.ctx.now += Duration::from_millis(50);
            self.router.retry_due(&mut self.ctx);
            self.router.tick(&mut self.ctx);
            self.executor.tick(&mut self.ctx).unwrap();
            self.call([]);
        }
        self.call([])
    }
}

fn create(name: &str) -> Op {
    Op::Write(batch([put(name, 1).when(crate::api::ABSENT)]))
}

fn get(latch: Option<u64>) -> Op {
    Op::Get(Get {
        keys: vec![key("a")],
        latch,
        ..Get::default()
    })
}

fn prepare(nonce: u64) -> Op {
    let transaction = TransactionId {
        primary: key("a"),
        nonce,
    };
    Op::Prepare(Prepare {
        transaction,
        batch: batch([put("a", nonce)]),
        extra_timeouts: 0,
        all_keys: vec![key("a")],
    })
}

fn abort(nonce: u64) -> Op {
    Op::Decide(Decide {
        transaction: TransactionId {
            primary: key("a"),
            nonce,
        },
        commit: None,
    })
}

#[test]
fn the_writes_of_one_flush_share_a_command_up_to_its_size_limit() {
    for (command_bytes, commands) in [(1 << 20, 1), (1, 2)] {
        let mut leader = Leader::new(Config {
            command_bytes,
            ..config()
        });
        assert_eq!(leader.call([(1, create("a")), (2, create("b"))]), [1, 2]);
        assert_eq!(leader.commands, commands);
    }
}

#[test]
fn a_write_with_a_lost_result_is_retried_and_applies_once() {
    let mut leader = Leader::new(config());
    leader.fault = Some(Reply::Unknown);
    assert!(leader.call([(1, create("a"))]).is_empty());
    leader.fault = None;
    leader.wait(50);
    assert!(matches!(leader.results[&1], Ok(Outcome::Committed(_))));
}

#[test]
fn only_a_request_that_holds_intents_stops_waiting_for_a_frozen_range() {
    let ranges = TestRanges::split_at(&["a"]);
    let freeze = Op::Freeze(ranges.view("a").state.descriptor);
    assert_eq!(ranges.call(freeze), Outcome::Done(()));
    let mut leader = Leader::with_ranges(config(), ranges);
    let later_prepare = Op::Prepare(Prepare {
        batch: batch([put("a", 1)]),
        ..Prepare::default()
    });
    let read_with_locks = Op::Get(Get {
        keys: vec![key("a")],
        holds_locks: true,
        ..Get::default()
    });
    leader.call([(1, prepare(1)), (2, get(None)), (3, create("a"))]);
    leader.call([(4, later_prepare), (5, read_with_locks)]);
    assert!(leader.wait(150).is_empty());
    assert_eq!(leader.wait(1_000), [4, 5]);
    assert!((leader.results.values()).all(|it| *it == Ok(Outcome::Frozen(()))));
}

#[test]
fn a_failure_is_definite_only_if_every_attempt_was_refused() {
    let mut leader = Leader::new(config());
    leader.fault = Some(Reply::Unknown);
    leader.call([(1, create("a"))]);
    leader.fault = Some(Reply::Refused(raft::Refused::ReadOnly));
    leader.call([(2, create("b"))]);
    assert_eq!(leader.wait(100), [2]);
    leader.fault = Some(Reply::Refused(raft::Refused::NoLeader { hint: None }));
    leader.call([(3, create("c"))]);
    leader.wait(5_000);
    assert!(matches!(leader.results[&1], Err(Error::Unknown(_))));
    assert_eq!(leader.results[&2], Err(Error::ReadOnly));
    assert!(matches!(leader.results[&3], Err(Error::Unavailable(_))));
}

#[test]
fn a_latch_passes_on_in_order_after_a_write_or_a_timeout() {
    let mut leader = Leader::new(config());
    assert_eq!(
        leader.call([1, 2, 3, 4].map(|owner| (owner, get(Some(owner))))),
        [1]
    );
    let write = Op::Write(Batch {
        latch: Some(1),
        ..batch([put("a", 1)])
    });
    assert_eq!(leader.call([(9, write)]), [1, 2, 9]);
    assert_eq!(leader.wait(1_000), [1, 2, 3, 9]);
    assert_eq!(leader.wait(1_000), [1, 2, 3, 4, 9]);
    assert!(leader.results.values().all(Result::is_ok));
}

fn latch(names: &[&str], owner: u64, mode: LatchMode) -> Op {
    Op::Latch(Latch {
        keys: names.iter().map(|name| key(name)).collect(),
        owner,
        mode: mode.into(),
    })
}

#[test]
fn a_latch_lasts_while_its_owner_runs() {
    let mut leader = Leader::new(config());
    leader.ctx.running = vec![1];
    leader.call([
        (1, latch(&["b", "c"], 1, LatchMode::Try)),
        (2, latch(&["a", "b"], 2, LatchMode::Try)),
        (3, latch(&["b"], 2, LatchMode::Wait)),
    ]);
    assert_eq!(leader.results[&1], Ok(Outcome::Count(2)));
    assert_eq!(leader.results[&2], Ok(Outcome::Locked(key("b"))));
    assert_eq!(leader.wait(4_000), [1, 2]);
    leader.ctx.running.clear();
    leader.wait(50);
    assert_eq!(leader.results[&3], Ok(Outcome::Count(1)));
}

#[test]
fn a_prepare_waits_for_an_intent_only_while_it_holds_the_latch() {
    let latched = |owner| {
        let Op::Prepare(mut prepare) = prepare(owner) else {
            unreachable!()
        };
        prepare.batch.latch = Some(owner);
        (owner, Op::Prepare(prepare))
    };
    let mut leader = Leader::new(config());
    leader.call([latched(1)]);
    leader.call([latched(2)]);
    leader.wait(50);
    leader.call([
        (9, latch(&["a"], 3, LatchMode::Try)),
        latched(3),
        latched(4),
    ]);
    assert_eq!(leader.wait(500), [1, 2, 4, 9]);
    for lost in [2, 4] {
        assert_eq!(leader.results[&lost], Ok(Outcome::Locked(key("a"))));
    }
    leader.call([(8, abort(1))]);
    assert!(matches!(leader.results[&3], Ok(Outcome::Prepared(_))));
}

#[test]
fn requests_queue_for_an_intent_and_a_full_queue_admits_its_removal() {
    let mut leader = Leader::new(Config {
        max_queued_requests: 3,
        ..config()
    });
    leader.call([(1, prepare(1))]);
    assert_eq!(
        leader.call([
            (2, get(None)),
            (3, prepare(3)),
            (4, prepare(4)),
            (5, get(None))
        ]),
        [1, 5]
    );
    assert!(matches!(leader.results[&5], Err(Error::Busy(_))));
    assert_eq!(leader.call([(6, abort(1))]), [1, 2, 3, 5, 6]);
    // The newcomer could share the abort's command, but does not overtake the waiter.
    assert_eq!(
        leader.call([(7, abort(3)), (8, prepare(8))]),
        [1, 2, 3, 4, 5, 6, 7]
    );
    leader.wait(5_000);
    assert!(matches!(leader.results[&8], Err(Error::Unavailable(_))));
    assert_eq!(leader.executor.queued_requests(), 0);
}

#[test]
fn the_routing_table_converges_whatever_the_order_of_updates() {
    // Range 2 splits at m, range 3 splits at t, 3 merges into 2, and 2 splits at m again.
    let mut history = [
        (2, "", "z", 1),
        (2, "", "m", 2),
        (3, "m", "z", 2),
        (3, "m", "t", 3),
        (4, "t", "z", 3),
        (2, "", "t", 4),
        (2, "", "m", 5),
        (5, "m", "t", 5),
    ];
    for seed in 0..500 {
        fastrand::Rng::with_seed(seed).shuffle(&mut history);
        let mut table = RoutingTable::default();
        for (id, start, end, generation) in history {
            let descriptor = Descriptor {
                id,
                start: start.into(),
                end: end.into(),
                generation,
            };
            table.insert(Route {
                descriptor,
                voters: vec![ME],
                configuration_index: 1,
                leader: None,
                term: 1,
            });
        }
        let found = [
            table.find(b"a"),
            table.find(b"m"),
            table.find_before(b"t"),
            table.find(b"t"),
            table.find(b"z"),
            table.get(3),
        ];
        assert_eq!(
            found.map(|route| Some(route?.descriptor.id)),
            [Some(2), Some(5), Some(5), Some(4), None, None],
            "{history:?}"
        );
    }
}

#[test]
fn a_frame_for_a_former_identity_only_introduces_its_sender() {
    let member = |id| {
        (
            Bus::new(&config()),
            Context::new(
                config().context(),
                MemberId(id),
                Arc::new(MapStore::default()),
                Time::default(),
            ),
        )
    };
    let ((mut bus, mut ctx), mut effects) = (member(1), Vec::new());
    ctx.peers.insert(MemberId(2), MemberAddress::default());
    bus.tick(&mut ctx);
    bus.send(MemberId(2), Message::Response(Default::default()));
    bus.flush(&ctx, &mut effects);
    let [Effect::Send { message, .. }] = &effects[..] else {
        panic!("{effects:?}")
    };
    for (id, is_delivered) in [(2, true), (3, false)] {
        let (mut bus, mut ctx) = member(id);
        assert!(
            bus.receive(message.slice(..message.len() - 1), &mut ctx)
                .is_none()
        );
        assert!(!ctx.is_alive(ME));
        assert_eq!(
            bus.receive(message.clone(), &mut ctx).is_some(),
            is_delivered
        );
        assert!(ctx.is_alive(ME));
    }
}

#[test]
fn a_full_disk_refuses_only_the_puts_of_a_command() {
    let mut leader = Leader::new(config());
    let Op::Prepare(open) = prepare(1) else {
        unreachable!()
    };
    leader.call([(1, create("b")), (2, prepare(1))]);
    leader.is_disk_full = true;
    let delete = Op::Write(batch([crate::api::Operation::delete(key("b"))]));
    let abort = Op::Decide(Decide {
        transaction: open.transaction,
        commit: None,
    });
    leader.call([(3, create("c")), (4, delete), (5, abort)]);
    leader.wait(100);
    assert_eq!(leader.results[&3], Err(Error::ReadOnly));
    assert!(matches!(leader.results[&4], Ok(Outcome::Committed(_))));
    assert!(matches!(leader.results[&5], Ok(Outcome::Decided(_))));
}

//! Redis commands on several members: the first replica, transactions, and the merging of effects.

use super::*;
use crate::redis::{Pipeline, Replies, Watch};
use crate::replica::tests::redis_client::{pipeline, words};

const INCREMENT: &str = "eval return(redis.call('set','n',(redis.call('get','n')or(0))+1)) 1 n";

pub(super) fn redis_request(pipeline: Pipeline) -> Request {
    Request {
        command: pipeline.into(),
        ..request(Describe)
    }
}

impl Cluster {
    fn replies(&mut self, at: usize, pipeline: Pipeline) -> Replies {
        Replies::of(self.send(at, redis_request(pipeline)).0.unwrap().outcomes).unwrap()
    }

    /// The replies without their lengths.
    pub(super) fn redis(&mut self, at: usize, commands: &str) -> String {
        self.now.unix_ms += 1;
        words(&self.replies(at, pipeline(commands)))
    }
}

#[test]
fn concurrent_scripts_are_isolated_through_a_planned_restart_of_the_first_replica() {
    let mut cluster = Cluster::start();
    for round in 0..40 {
        for at in [1, 2] {
            cluster.step(at, Input::Request(0, redis_request(pipeline(INCREMENT))));
        }
        if round == 5 {
            cluster.step(0, Input::Drain);
        }
        if round == 10 {
            cluster.restart(0);
        }
        cluster.wait(50);
    }
    cluster.response = None;
    let forwarded = cluster.status(0).counters.forwarded_requests;
    assert_eq!(cluster.redis(0, "get n"), "80");
    assert_eq!(cluster.status(0).counters.forwarded_requests, forwarded);
}

#[test]
fn the_next_replica_fetches_acknowledged_writes_before_it_runs_a_script() {
    let mut cluster = Cluster::start();
    cluster.is_lost = |to, message| to == 1 && matches!(message, Message::Deltas(_));
    cluster.redis(0, INCREMENT);
    cluster.isolated = vec![0];
    cluster.step(1, Input::Disconnected(cluster.id(0)));
    assert_eq!(cluster.redis(1, &format!("{INCREMENT}, get n")), "+OK 2");
}

#[test]
fn a_watch_notices_writes_of_any_region_and_expiry() {
    for (at, change, aborts) in [
        (0, "set other 1", false),
        (0, "srem k a", true),
        (1, "sadd k c, srem k c", true),
        (0, "time", true),
    ] {
        let mut cluster = Cluster::two_regions();
        cluster.redis(0, "sadd k a b, expire k 10");
        let watches = vec![Watch {
            key: "k".into(),
            version: cluster.replies(0, pipeline("keyversion k")).output,
        }];
        cluster.redis(at, change);
        cluster.wait(500);
        if change == "time" {
            cluster.now.unix_ms += 10_000;
        }
        let replies = cluster.replies(
            0,
            Pipeline {
                watches,
                is_transaction: true,
                ..pipeline("incr n")
            },
        );
        assert_eq!(replies.output == b"*-1\r\n", aborts, "{change}");
        assert_eq!(cluster.redis(0, "get n").is_empty(), aborts);
    }
}

#[test]
fn a_transaction_that_cannot_finish_on_its_replica_leaves_no_trace() {
    let mut cluster = Cluster::start();
    cluster.redis(0, "zadd z 1 a, zcard z, incr n");
    let state = |it: &Cluster| {
        let replica = &it.nodes[0].0.replica;
        (
            replica.version(0).clone(),
            replica.tree(0).root(),
            replica.stats(),
            replica.key_counts(),
        )
    };
    let before = state(&cluster);
    let transaction = Pipeline {
        is_transaction: true,
        ..pipeline("zadd z 0 b, incr n, del n, set s 1, dbsize")
    };
    let replies = cluster.replies(0, transaction);
    assert!(replies.is_remote && replies.output.is_empty());
    assert_eq!(state(&cluster), before);
    assert_eq!(
        cluster.redis(0, "zrange z 0 -1, incr n, exists s"),
        "a :2 :0"
    );
}

/// The first three are examples of Redis Active-Active's documentation.
#[test]
fn concurrent_effects_merge() {
    let scores = "zrange z 0 -1 withscores";
    for (before, eu, us, read, expected) in [
        ("del z", "zadd z 1.1 x", "zadd z 2.1 x", scores, "x 2.1"),
        (
            "zadd z 1.1 x",
            "zincrby z 1 x",
            "zincrby z 1 x",
            scores,
            "x 3.1",
        ),
        ("zadd z 4.1 x", "zrem z x", "zincrby z 2 x", scores, "x 2"),
        ("zadd z 1 x 2 y", "del z", "zadd z 1 x", scores, "x 1"),
        (
            "zincrby z 5 x",
            "zincrby z 1 x",
            "zadd z 20 x 3 y",
            scores,
            "y 3 x 21",
        ),
        (
            "zadd z 1 x, pexpire z 3",
            "expire z 100",
            "zadd z 2 y, zcard z",
            scores,
            "x 1 y 2",
        ),
        ("set n 1", "incrbyfloat n 0.5", "incr n", "get n", "2.5"),
        (
            "set n 1",
            "incrbyfloat n 0.5",
            "set n text",
            "get n",
            "text",
        ),
        ("set n 1", INCREMENT, INCREMENT, "get n", "2"),
        ("pfadd h a", "pfadd h b c", "pfadd h c d", "pfcount h", ":4"),
        (
            "rpush l a",
            "rpush l b, lpop l",
            "rpush l c",
            "lrange l 0 -1",
            "b c",
        ),
    ] {
        let mut cluster = Cluster::two_regions();
        cluster.redis(0, before);
        cluster.wait(100);
        cluster.isolated = vec![1];
        cluster.redis(0, &format!("{eu}, {read}"));
        cluster.redis(1, read);
        cluster.redis(1, us);
        cluster.isolated.clear();
        cluster.wait(3000);
        for at in 0..2 {
            assert_eq!(cluster.redis(at, read), expected, "{eu} | {us}");
        }
        cluster.restart(0);
        assert_eq!(cluster.redis(0, read), expected);
    }
}

#[test]
fn sequential_increments_round_as_one_double_does() {
    let (mut cluster, mut rng, mut sum) =
        (Cluster::two_regions(), fastrand::Rng::with_seed(1), 100.0);
    cluster.redis(0, "zadd z 100 x");
    cluster.wait(0);
    for _ in 0..200 {
        let by = f64::from(rng.i32(-999..999)) / 10.0;
        sum += by;
        assert_eq!(
            cluster.redis(rng.usize(..2), &format!("zincrby z {by} x, zscore z x")),
            format!("{sum} {sum}")
        );
        cluster.wait(0);
    }
}

#[test]
fn the_shortcuts_store_what_the_steps_do() {
    let (mut fast, mut general, mut rng) = (
        Cluster::two_regions(),
        Cluster::two_regions(),
        fastrand::Rng::with_seed(1),
    );
    for _ in 0..300 {
        let (at, kind) = (rng.usize(..2), rng.usize(..3));
        fast.redis(at, ["set k 7", "incr k", "del k"][kind]);
        let steps = [vec![Delete, set("7")], vec![increment(1)], vec![Delete]][kind].clone();
        general.now.unix_ms += 1;
        general
            .send(
                at,
                Request {
                    command: command("k", steps),
                    ..request(Describe)
                },
            )
            .0
            .unwrap();
        let millis = rng.u64(..2) * 1000;
        let [fast, general] = [&mut fast, &mut general].map(|it| {
            it.wait(millis);
            it.nodes[1 - at].0.replica.tree(0).root()
        });
        assert_eq!(fast, general);
    }
}

#[test]
fn regions_that_pop_at_once_both_receive_the_element() {
    let mut cluster = Cluster::two_regions();
    cluster.redis(0, "rpush l a b c, sadd s x");
    cluster.wait(500);
    cluster.isolated = vec![1];
    for at in [0, 1] {
        assert_eq!(
            cluster.redis(at, "blpop l 0, lmove l m left left, spop s"),
            "l a b x"
        );
    }
    cluster.isolated.clear();
    cluster.wait(5000);
    for at in [0, 1] {
        assert_eq!(
            cluster.redis(at, "lrange l 0 -1, lrange m 0 -1, scard s"),
            "c b b :0"
        );
    }
}

#[test]
fn a_message_reaches_each_member_of_its_region_unless_its_transaction_is_undone() {
    let mut cluster = Cluster::of(&[("eu", 3, 2), ("us", 1, 1)]);
    let undone = Pipeline {
        is_transaction: true,
        ..pipeline("publish c m, dbsize")
    };
    assert!(cluster.replies(1, undone).is_remote);
    cluster.redis(1, "publish c m");
    cluster.wait(500);
    cluster.notified.sort_unstable();
    assert_eq!(cluster.notified, [0, 1, 2]);
}

#[test]
fn spop_draws_from_the_whole_set_and_returns_each_member_once() {
    let mut cluster = Cluster::of(&[("eu", 1, 1)]);
    let members: Vec<_> = (100..500).map(|it| it.to_string()).collect();
    cluster.redis(0, &format!("sadd s {}", members.join(" ")));
    let first = cluster.redis(0, &["spop s"; 10].join(", "));
    assert!(first.split(' ').any(|it| it >= "400"), "{first}");
    let rest = cluster.redis(0, "spop s 200, spop s 150, spop s 99");
    let mut popped: Vec<_> = first.split(' ').chain(rest.split(' ')).collect();
    popped.sort_unstable();
    assert_eq!(popped, members);
}

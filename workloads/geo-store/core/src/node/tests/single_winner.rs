//! Requests that promise one winner either have one, or are refused.

use super::redis::redis_request;
use super::*;
use crate::api::MULTIPLE_WINNERS;
use crate::redis::{Pipeline, Replies, Watch};
use crate::replica::tests::redis_client::{pipeline, words};

const CONDITIONAL: &str = "set n v NX, set k v xx px 100, set k v get, setnx n v, hsetnx h n v, getset k v, getdel k, \
    rename k n, renamenx k n, expire k 10 nx, pexpire k 10 GT, zadd z nx 1 b, zadd z ch gt 2 a, zpopmin z, zpopmax z, \
    lpop l, rpop l 2, spop s, lmove l m left left, rpoplpush l m, blpop l 0, brpop l 0, bzpopmin z 0, bzpopmax z 0, \
    blmove l m left left 0, brpoplpush l m 0, keyversion k, \
    eval redis.call('incr','c');redis.call('set','k',redis.call('get','k')..'x') 0, \
    eval redis.call('incr','c');pcall(redis.pcall,'lpop','l') 0";
const SETUP: &str = "set k v, rpush l a b, sadd s a, zadd z 1 a, hset h f v";

impl Cluster {
    fn requiring_single_winner(regions: &[(&str, u32, u32)]) -> Self {
        let mut cluster = Self::of(regions);
        for (node, _) in &mut cluster.nodes {
            node.config.requires_single_winner = true;
        }
        cluster.redis(0, SETUP);
        cluster.wait(500);
        cluster
    }

    fn stored_rows(&self) -> Vec<u64> {
        let roots = self.nodes.iter().flat_map(|(node, _)| {
            let partitions = node.all_partitions();
            partitions.map(|it| node.replica.tree(it).root())
        });
        roots.collect()
    }

    fn transaction(&mut self, commands: &str, watches: Vec<Watch>) -> String {
        let request = redis_request(Pipeline {
            is_transaction: true,
            watches,
            ..pipeline(commands)
        });
        words(&Replies::of(self.send(0, request).0.unwrap().outcomes).unwrap())
    }

    fn create_if_absent(&mut self) -> Result<(), Error> {
        let request = Request {
            command: command("new", [Operation::Require { exists: false }, set("v")]),
            ..request(Describe)
        };
        self.send(0, request).0.map(drop)
    }
}

fn refusal() -> String {
    format!("-ERR {MULTIPLE_WINNERS}")
}

#[test]
fn several_replicas_refuse_conditional_writes_and_change_nothing() {
    for regions in [&[("eu", 1, 1), ("us", 1, 1)][..], &[("eu", 3, 3)]] {
        let mut cluster = Cluster::requiring_single_winner(regions);
        let before = cluster.stored_rows();
        for command in CONDITIONAL.split(", ") {
            for at in 0..2 {
                assert_eq!(cluster.redis(at, command), refusal(), "{command}");
            }
            let commands = format!("incr c, {command}");
            assert_eq!(cluster.transaction(&commands, Vec::new()), refusal());
        }
        let watches = vec![Watch::default()];
        assert_eq!(cluster.transaction("incr c", watches), refusal());
        let refused = Err(Error::Invalid(MULTIPLE_WINNERS.into()));
        assert_eq!(cluster.create_if_absent(), refused);
        cluster.wait(500);
        assert_eq!(cluster.stored_rows(), before);
    }
}

#[test]
fn writes_that_merge_are_not_refused() {
    let mut cluster = Cluster::requiring_single_winner(&[("eu", 1, 1), ("us", 1, 1)]);
    for (command, reply) in [
        ("set nx get ex 100", "+OK"),
        ("zadd z 2 nx", ":1"),
        ("expire nx 100", ":1"),
        ("eval return(redis.call('get','k')) 0", "v"),
        (
            "eval redis.call('time');redis.call('incr','c');return(redis.call('get','c')) 0",
            "1",
        ),
    ] {
        assert_eq!(cluster.redis(1, command), reply, "{command}");
    }
    assert_eq!(cluster.transaction("get k, incr d", Vec::new()), "v :1");
    let replies = cluster.redis(0, "incr d, lpop l, incr d");
    assert_eq!(replies, format!(":2 {} :3", refusal()));
}

#[test]
fn a_sole_member_runs_conditional_writes() {
    for command in CONDITIONAL.split(", ") {
        let mut cluster = Cluster::requiring_single_winner(&[("eu", 1, 3), ("drained", 0, 3)]);
        assert!(!cluster.redis(0, command).starts_with('-'), "{command}");
        assert_eq!(cluster.create_if_absent(), Ok(()));
        assert_eq!(cluster.create_if_absent(), Err(Error::PreconditionFailed));
    }
}

#[test]
fn a_new_region_never_grants_what_the_first_one_may_still_grant() {
    let both = [("eu", 1, 1), ("us", 1, 1)];
    let mut cluster = Cluster::requiring_single_winner(&both);
    // The first region has not loaded the topology that adds the second.
    cluster.isolated = vec![0];
    cluster.step(0, Input::Topology(topology(&both[..1])));
    assert_eq!(cluster.redis(0, "setnx lock eu"), ":1");
    assert_eq!(cluster.redis(1, "setnx lock us"), refusal());
    cluster.step(0, Input::Topology(topology(&both)));
    assert_eq!(cluster.redis(0, "setnx other eu"), refusal());
}

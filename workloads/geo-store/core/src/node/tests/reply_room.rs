//! Requests whose responses do not fit the memory that is reserved for them.

use super::redis::redis_request;
use super::*;
use crate::redis::{Pipeline, Replies};
use crate::replica::tests::redis_client::{pipeline, words};

const VALUE_BYTES: usize = 100_000;

fn within(room: usize, request: Request) -> Request {
    Request {
        reply_room: Some(room),
        ..request
    }
}

impl Cluster {
    /// Runs a request that must not fit, and checks that it leaves no trace. Then runs it again
    /// with the room that it has named.
    fn run_twice(&mut self, at: usize, request: &Request) -> Response {
        let state = |it: &Self| {
            let replicas = it.nodes.iter().map(|(node, _)| &node.replica);
            Vec::from_iter(replicas.map(|it| (it.version(0).clone(), it.tree(0).root())))
        };
        self.wait(3000);
        let before = state(self);
        let result = self.send(at, within(1000, request.clone())).0;
        let Err(Error::NeedsReplyRoom(bytes)) = result else {
            panic!("{:?}", result.map(|it| it.bytes()));
        };
        assert_eq!(state(self), before);
        let response = self.send(at, within(bytes, request.clone())).0.unwrap();
        assert!(bytes > VALUE_BYTES && response.bytes() == bytes, "{bytes}");
        response
    }
}

#[test]
fn redis_commands_without_room_are_undone_and_then_run_once() {
    let value = "x".repeat(VALUE_BYTES);
    let script = "eval redis.call('incr','n')return(redis.call('lpop','l')) 0";
    for (commands, is_transaction, expected) in [
        ("get s", false, ":1 :2 :1"),
        ("getdel s", false, ":0 :2 :1"),
        ("mget s n", false, ":1 :2 :1"),
        ("lpop l", false, ":1 :1 :1"),
        ("blpop l 0", false, ":1 :1 :1"),
        (script, false, ":1 :1 :2"),
        ("incr n, rpop l", true, ":1 :1 :2"),
    ] {
        // One member is the first replica, and the other forwards.
        for at in 0..2 {
            let mut cluster = Cluster::of(&[("eu", 2, 2)]);
            cluster.redis(0, &format!("set s {value}, rpush l {value} {value}"));
            let request = redis_request(Pipeline {
                is_transaction,
                ..pipeline(commands)
            });
            cluster.run_twice(at, &request);
            let found = cluster.redis(at, "exists s, llen l, incr n");
            assert_eq!(found, expected, "{commands}");
        }
    }
}

#[test]
fn a_pipeline_stops_before_the_command_that_does_not_fit() {
    let mut cluster = Cluster::start();
    cluster.redis(0, &format!("set s {}", "x".repeat(VALUE_BYTES)));
    let request = redis_request(pipeline("incr n, getdel s, incr n"));
    let response = cluster.send(1, within(1000, request)).0.unwrap();
    let replies = Replies::of(response.outcomes).unwrap();
    assert_eq!((words(&replies), replies.count), (":1".into(), 1));
    assert!(!replies.is_remote);
    assert_eq!(cluster.redis(1, "get n, exists s"), "1 :1");
}

#[test]
fn operations_without_room_are_undone_and_then_run_once() {
    for at in 0..2 {
        let mut cluster = Cluster::of(&[("eu", 2, 1)]);
        cluster.write(at, WriteLevel::One, set(&"x".repeat(VALUE_BYTES)));
        cluster.run_twice(at, &request(get(None)));
        let take = Request {
            command: command("k", [get(None), Delete]),
            ..request(Describe)
        };
        assert_eq!(cluster.run_twice(at, &take).outcomes[1], Outcome::Count(1));
        assert!(!cluster.has_key(at));
    }
}

#[test]
fn one_round_makes_a_bounded_amount_of_responses_for_other_members() {
    let mut cluster = Cluster::of(&[("eu", 2, 1)]);
    let replica = usize::from(cluster.status(1).owned_partitions == 1);
    cluster.write(replica, WriteLevel::One, set(&"x".repeat(1 << 20)));
    let read = within(2 << 20, request(get(None)));
    cluster.is_lost = |_, message| matches!(message, Message::Forward(_));
    for id in 0..20 {
        cluster.step(1 - replica, Input::Request(id, read.clone()));
    }
    cluster.is_lost = |_, _| false;
    assert_eq!(cluster.lost.len(), 20);
    for forward in std::mem::take(&mut cluster.lost) {
        let (node, _) = &mut cluster.nodes[replica];
        node.step(Input::Message(forward), cluster.now).unwrap();
    }
    cluster.sent_bytes = 0;
    cluster.step(replica, Input::Tick);
    assert_eq!(cluster.sent_bytes >> 20, 4);
    cluster.wait(0);
    let last = cluster.response.take();
    assert!(matches!(last, Some(Err(Error::NeedsReplyRoom(_)))));
    assert!(cluster.send(1 - replica, read).0.is_ok());
}

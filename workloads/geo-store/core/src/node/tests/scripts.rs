//! Scripts that are slow or large: their limits, and the first replica while they run.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use super::redis::redis_request;
use super::*;
use crate::node::BUSY_INTERVAL;
use crate::redis::{Pipeline, Replies, ScriptLimits, Shared};
use crate::replica::tests::redis_client::{pipeline, words};

/// Moves all due jobs to a queue, with a notification for each, and returns them.
const MOVE_DUE_JOBS: &str = "
    local due = redis.call('zrangebyscore', KEYS[1], '-inf', ARGV[1])
    if #due > 0 then redis.call('zremrangebyrank', KEYS[1], 0, #due - 1) end
    for first = 1, #due, 100 do
        local last = math.min(first + 99, #due)
        redis.call('rpush', KEYS[2], unpack(due, first, last))
        for _ = first, last do redis.call('rpush', KEYS[3], 1) end
    end
    return due";

impl Cluster {
    fn eval(&mut self, at: usize, script: &str, args: &str) -> Replies {
        let words = ["eval", script].into_iter().chain(args.split(' '));
        let pipeline = Pipeline {
            max_reply_bytes: u32::MAX,
            ..Pipeline::default().with(&Vec::from_iter(words.map(str::as_bytes)))
        };
        Replies::of(self.send(at, redis_request(pipeline)).0.unwrap().outcomes).unwrap()
    }
}

#[test]
fn a_sweep_that_exceeds_a_limit_is_reported_and_finishes_with_more_memory() {
    let mut cluster = Cluster::of(&[("eu", 1, 1)]);
    for first in (0..500).step_by(100) {
        let jobs = (first..first + 100).map(|it| format!(" 1 {it:x<1000}"));
        cluster.redis(0, &format!("zadd delayed{}", String::from_iter(jobs)));
    }
    let aborts = Arc::new(Mutex::new(Vec::new()));
    let mut sweep = |reply_bytes, write_bytes| {
        let (mut shared, aborts) = (Shared::default(), Arc::clone(&aborts));
        shared.on_abort = Box::new(move |error| aborts.lock().unwrap().push(error.to_owned()));
        shared.script_limits = ScriptLimits {
            heap_bytes: 32 << 20,
            reply_bytes,
            write_bytes,
        };
        cluster.nodes[0].0.set_redis_state(Arc::new(shared));
        let reply = cluster.eval(0, MOVE_DUE_JOBS, "3 delayed queue notify 1");
        let counts = cluster.redis(0, "zcard delayed, llen queue, llen notify");
        (reply.output, counts)
    };
    assert_eq!(sweep(100 << 10, 32 << 20).1, ":500 :0 :0");
    assert_eq!(sweep(16 << 20, 100 << 10).1, ":500 :0 :0");
    let (reply, counts) = sweep(16 << 20, 32 << 20);
    assert_eq!(counts, ":0 :500 :500");
    assert!(reply.starts_with(b"*500\r\n") && reply.len() > 500 * 1000);
    let fill = |megabytes| {
        let push = "redis.call('rpush', 'l', string.rep('x', 1e6))";
        format!("redis.call('del', 'l') for _ = 1, {megabytes} do {push} end return 1")
    };
    assert!(words(&cluster.eval(0, &fill(40), "0")).contains("its writes (32 MiB)"));
    assert_eq!(words(&cluster.eval(0, &fill(20), "0")), ":1");
    let read = cluster.eval(0, "return redis.call('lrange', 'l', 0, 11)", "0");
    assert!(read.output.len() > 12_000_000);
    let aborts = aborts.lock().unwrap();
    assert_eq!(aborts.len(), 3);
    assert!(aborts[0].contains("a reply (0 MiB). Raise spec.resources"));
    assert!(aborts[1].contains("its writes (0 MiB). Raise spec.resources"));
}

#[test]
fn a_script_has_more_time_while_it_calls_commands() {
    static MILLIS: AtomicU64 = AtomicU64::new(0);
    let shared = Arc::new(Shared::new(|| {
        Duration::from_millis(MILLIS.fetch_add(1, Relaxed))
    }));
    let mut cluster = Cluster::of(&[("eu", 1, 1)]);
    cluster.nodes[0].0.set_redis_state(Arc::clone(&shared));
    let mut run = |script| {
        let start = MILLIS.load(Relaxed);
        let reply = words(&cluster.eval(0, script, "0"));
        (reply, (MILLIS.load(Relaxed) - start) / 1000)
    };
    let (reply, seconds) = run("while true do end");
    assert!(reply.starts_with("-ERR Script ran for more than 1s") && seconds == 1);
    assert!(!shared.is_busy());
    let (reply, seconds) = run("for _ = 1, 2000 do redis.call('incr', 'n') end return 1");
    assert!(reply == ":1" && seconds >= 2 && shared.is_busy());
    let (reply, seconds) = run("while true do redis.call('incr', 'n') end");
    assert!(reply.contains("60s in total") && seconds == 60, "{reply}");
    assert_eq!(cluster.redis(0, "get n"), "2000");
}

#[test]
fn a_busy_first_replica_is_not_replaced_and_its_forwarded_request_waits() {
    let mut cluster = Cluster::start();
    cluster.redis(1, "set n 0");
    cluster.wait(200);
    cluster.is_lost = |_, message| matches!(message, Message::Forward(_));
    cluster.step(1, Input::Request(0, redis_request(pipeline("incr n"))));
    let forward = cluster.lost.pop().unwrap();
    // Member 0 runs the request, and is blocked before it sends anything.
    let (node, _) = &mut cluster.nodes[0];
    node.step(Input::Message(forward), cluster.now).unwrap();
    let notices = node
        .busy_notices()
        .map(|(to, it)| (to.ordinal as usize, it));
    let notices = Vec::from_iter(notices);
    cluster.isolated = vec![0];
    for _ in 0..20 {
        cluster.messages.extend(notices.clone());
        let end = cluster.now.monotonic + BUSY_INTERVAL;
        while cluster.now.monotonic < end {
            while let Some((to, bytes)) = cluster.messages.pop_front() {
                cluster.step(to, Input::Message(bytes));
            }
            cluster.now.monotonic += TICK_INTERVAL;
            (1..3).for_each(|at| cluster.step(at, Input::Tick));
        }
    }
    cluster.step(2, Input::Request(0, redis_request(pipeline("incr n"))));
    assert!(cluster.response.is_none());
    let forward = message::decode(cluster.lost.pop().unwrap()).unwrap();
    assert_eq!(forward.to_ordinal, 0);
}

//! Tests of the sandbox and the limits of scripts. The transcripts cover their interface.

use std::cell::Cell;
use std::time::Duration;

use quorate_wire::RefusalCause;

use super::collection_tests::replicate;
use super::tests::Client;
use crate::{Eviction, Settings};

/// Advances by a millisecond with each reading, so that the time limit is a number of checks.
pub fn stopwatch() -> Duration {
    thread_local!(static READINGS: Cell<u64> = const { Cell::new(0) });
    Duration::from_millis(READINGS.replace(READINGS.get() + 1))
}

pub fn eval(client: &mut Client, script: &str) -> String {
    String::from_utf8_lossy(&client.send(["eval", script, "0"]).1).into_owned()
}

#[test]
fn a_script_past_a_limit_is_aborted_and_undone() {
    let mut client = Client::new(Settings {
        stopwatch,
        memory: 16 << 20,
        ..Settings::default()
    });
    client.check(&[("set kept old", "+OK")]);
    for (limit, body) in [
        ("time", "while true do end"),
        (
            "time",
            "while true do pcall(function() while true do end end) end",
        ),
        (
            "time",
            "xpcall(function() while true do end end, function() while true do end end)",
        ),
        (
            "time",
            "pcall(string.find, ('a'):rep(100), ('a*'):rep(30) .. 'b')",
        ),
        (
            "time",
            "local t = {} for i = 1, 60 do t = {t, t} end return t",
        ),
        (
            "memory",
            "pcall(cjson.decode, '[' .. ('{},'):rep(3e5) .. '1]')",
        ),
        ("memory", "pcall(string.rep, 'x', 1e9)"),
        (
            "memory",
            "pcall(function() local s = 'x' while true do s = s .. s end end)",
        ),
        (
            "memory",
            "local s = ('x'):rep(1e6) pcall(cjson.encode, {s, s, s, s, s, s, s, s, s, s, s})",
        ),
        (
            "memory",
            "for i = 1, 100 do redis.pcall('setrange', i, 1e6, 'x') end",
        ),
    ] {
        let checks = if limit == "time" { 400 } else { 10_000 };
        client.check(&[(&format!("config set lua-time-limit {checks}"), "+OK")]);
        let reply = eval(
            &mut client,
            &format!("redis.call('set', 'kept', 'new') {body}"),
        );
        assert!(reply.contains(&format!("{limit} limit")), "{body}: {reply}");
        assert_eq!(
            client.engine.take_refusal(),
            Some(RefusalCause::ScriptLimit)
        );
        client.check(&[
            ("get kept", "$3 old"),
            ("dbsize", ":1"),
            ("eval return(7) 0", ":7"),
        ]);
    }
}

#[test]
fn a_script_that_fails_keeps_its_earlier_writes_as_in_redis() {
    let mut client = Client::new(Settings::default());
    let reply = eval(
        &mut client,
        "redis.call('set', 'a', 'x')\nredis.call('lpop', 'a')",
    );
    assert!(
        reply.starts_with("-WRONGTYPE") && reply.contains("@user_script:2"),
        "{reply}"
    );
    client.check(&[("get a", "$1 x")]);
}

#[test]
fn scripts_reach_neither_the_host_nor_each_other() {
    let mut client = Client::new(Settings::default());
    for name in
        "io debug package require load loadstring dofile getfenv newproxy coroutine".split(' ')
    {
        assert!(
            eval(&mut client, &format!("return {name}")).contains("nonexistent global"),
            "{name}"
        );
    }
    for script in [
        "x = 1",
        "redis.call = nil",
        "rawset(_G, 'x', 1)",
        "table.insert(math, 1)",
        "getmetatable('').__index = {}",
    ] {
        assert!(
            eval(&mut client, script).contains("readonly table"),
            "{script}"
        );
    }
    assert!(eval(&mut client, "\x1bLuaQ\0").contains("binary chunk"));
    assert!(
        eval(&mut client, "return ('a'):rep(9999):find(('a?'):rep(9999))").contains("too complex")
    );
    // Around the size of Lua's stack, a call either works or fails cleanly.
    for count in (7950..8005).chain([7000]) {
        let reply = eval(
            &mut client,
            &format!(
                "local t = {{}} for i = 1, {count} do t[i] = 'k' end return redis.call('del', unpack(t))"
            ),
        );
        assert!(
            reply == ":0\r\n" || count > 7000 && reply.starts_with('-'),
            "{count}: {reply}"
        );
    }
}

#[test]
fn generated_scripts_are_evicted_and_loaded_ones_stay() {
    let mut client = Client::new(Settings {
        memory: 16 << 20,
        ..Settings::default()
    });
    let sha = client.request("script load return(1)").split_off(4);
    for number in 0..10_000 {
        client.check(&[(&format!("eval return({number}) 0"), &format!(":{number}"))]);
    }
    client.check(&[(&format!("evalsha {sha} 0"), ":1")]);
}

/// Lua checks its stack frames only in a development build.
#[test]
fn any_number_of_results_fits_the_stack() {
    let mut client = Client::new(Settings::default());
    for count in (1..50).chain([1000, 3999]) {
        for body in [
            "return unpack(t)",
            "return select(-1, pcall(unpack, t))",
            "return select(-1, xpcall(function() return unpack(t) end, error))",
            "return cmsgpack.unpack(cmsgpack.pack(unpack(t)))",
            "return struct.unpack(('b'):rep(#t), string.char(unpack(t)))",
        ] {
            let script = format!("local t = {{}} for i = 1, {count} do t[i] = 7 end {body}");
            assert_eq!(eval(&mut client, &script), ":7\r\n", "{script}");
        }
    }
}

#[test]
fn cjson_decodes_numbers_exactly() {
    let script = "for i = 1, 1000 do
        local text = string.format('%.17g', 1.7e9 + math.random() * 1e8)
        if cjson.decode(text) ~= tonumber(text) then return text end
    end";
    assert_eq!(
        eval(&mut Client::new(Settings::default()), script),
        "$-1\r\n"
    );
}

#[test]
fn gsub_needs_memory_for_its_result_and_not_for_each_match() {
    let mut client = Client::new(Settings {
        memory: 16 << 20,
        ..Settings::default()
    });
    let script = "local text, count = ('ab'):rep(4e4):gsub('a', 'x') return text == ('xb'):rep(4e4) and count";
    assert_eq!(eval(&mut client, script), ":40000\r\n");
}

#[test]
fn endless_recursion_and_oversized_values_fail_only_their_script() {
    let mut client = Client::new(Settings {
        memory: 16 << 20,
        ..Settings::default()
    });
    client.request("setrange large 4300000 x");
    for script in [
        "local function f() return 1 + f() end f()",
        "local function f() table.sort({1, 2}, f) end f()",
        "pcall(redis.call, 'get', 'large')",
        "for i = 1, 1e9 do KEYS[1] = {KEYS[1]} end",
    ] {
        assert!(eval(&mut client, script).starts_with('-'), "{script}");
        client.check(&[("eval return#('x'):rep(1e5) 0", ":100000")]);
    }
    assert!(
        client
            .send(["eval", "return 1", "0", &"x".repeat(4 << 20)])
            .1
            .starts_with(b"-OOM")
    );
}

#[test]
fn a_script_sees_nothing_that_an_earlier_one_left_in_its_arguments() {
    let mut client = Client::new(Settings::default());
    let inspect = "eval return{cjson.encode({KEYS,ARGV}),KEYS.x} 1 k a";
    for change in [
        "KEYS.x=1",
        "ARGV[2]=1",
        "KEYS[1]=ARGV",
        "ARGV[1]=nil;ARGV['1']=1",
        "setmetatable(KEYS,{__index={x=1}})",
    ] {
        client.check(&[
            (&format!("eval {change} 1 old old"), "$-1"),
            (inspect, r#"*1 $13 [["k"],["a"]]"#),
        ]);
    }
}

/// BullMQ adds a flow as one transaction with a script per job, and does not check their replies.
#[test]
fn each_script_of_a_transaction_has_its_own_time_limit() {
    let mut client = Client::new(Settings {
        stopwatch,
        ..Settings::default()
    });
    client.request("config set lua-time-limit 20");
    for (scripts, is_aborted) in [(100, false), (20_000, true)] {
        client.request("multi");
        (0..scripts).for_each(|_| drop(eval(&mut client, "redis.call('incr', 'a')")));
        assert_eq!(client.request("exec").contains("time limit"), is_aborted);
    }
}

#[test]
fn a_script_gets_more_time_for_a_large_reply_but_not_for_repeating_it() {
    let mut client = Client::new(Settings {
        stopwatch,
        ..Settings::default()
    });
    client.request("config set lua-time-limit 100");
    client.request("setrange large 3000000 x");
    let mut time_until_abort = |body: &str| {
        let started = stopwatch();
        assert!(eval(&mut client, body).contains("time limit"), "{body}");
        (stopwatch() - started).as_millis() / 100
    };
    assert_eq!(time_until_abort("while true do end"), 1);
    let read = "redis.call('get', 'large')";
    assert_eq!(time_until_abort(&format!("{read} while true do end")), 2);
    let reread = format!("for i = 1, 5 do {read} end while true do end");
    assert_eq!(time_until_abort(&reread), 2);
}

/// Moves all due jobs to the queue, with the commands that Laravel runs before each pop.
const MIGRATE_JOBS: &str = "local jobs = redis.call('zrangebyscore', 'delayed', '-inf', 1)
    redis.call('zremrangebyrank', 'delayed', 0, #jobs - 1)
    for first = 1, #jobs, 100 do
        local last = math.min(first + 99, #jobs)
        redis.call('rpush', 'queue', unpack(jobs, first, last))
        for _ = first, last do redis.call('rpush', 'notify', 1) end
    end
    return jobs";

/// A primary with a log and its replica, with `thousands` of due jobs of 231 bytes. They differ only in their first bytes,
/// which an unpatched Lua does not hash.
fn with_due_jobs(memory: u64, thousands: usize) -> [Client; 2] {
    let [mut primary, mut replica] = [(); 2].map(|()| {
        let mut client = Client::new(Settings {
            memory,
            journal: true,
            eviction: Eviction::Disabled,
            ..Settings::default()
        });
        client.engine.set_write_copies(3);
        client
    });
    replica.engine.set_replica(true);
    for batch in 0..thousands {
        let jobs = (0..1000).map(|job| format!(" 1 {batch:03}{job:03}{}", "x".repeat(225)));
        primary.check(&[(&format!("zadd delayed{}", String::from_iter(jobs)), ":1000")]);
        replicate(&mut primary, &mut replica);
    }
    [primary, replica]
}

#[test]
fn a_script_whose_data_fits_in_the_free_memory_finishes() {
    let [mut primary, mut replica] = with_due_jobs(256 << 20, 100);
    let reply = eval(&mut primary, MIGRATE_JOBS);
    assert!(reply.starts_with("*100000\r\n"), "{reply:.300}");
    replicate(&mut primary, &mut replica);
    for member in [&mut primary, &mut replica] {
        member.check(&[("llen queue", ":100000"), ("exists delayed", ":0")]);
    }
    assert!(primary.engine.scripting.bytes() < 4 << 20);
}

#[test]
fn a_script_that_does_not_fit_is_undone_and_its_error_names_the_limit() {
    let [mut primary, _] = with_due_jobs(64 << 20, 25);
    for (external, copies, output, limit) in [
        (0, 3, 1 << 20, "limits.maxOutputBytes"),
        (0, 20, usize::MAX, "of its writes"),
        (56 << 20, 3, usize::MAX, "of its heap"),
    ] {
        primary.engine.set_external_bytes(external);
        primary.engine.set_write_copies(copies);
        primary.engine.set_size_limits(1 << 20, output);
        let reply = eval(&mut primary, MIGRATE_JOBS);
        assert!(reply.contains(limit), "{limit}: {reply:.300}");
        assert!(primary.engine.journal().bytes().is_empty());
        primary.check(&[("zcard delayed", ":25000"), ("dbsize", ":1")]);
    }
}

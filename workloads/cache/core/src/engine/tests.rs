//! Tests of the Cache's commands from a client's point of view. The transcripts have the comparisons with Redis.

use std::collections::BTreeMap;

use quorate_resp::Request;

use super::*;
use crate::{Eviction, change, slot};

/// A client and its own engine.
pub struct Client {
    pub engine: Engine,
    pub session: Session,
    pub now: Millis,
}

impl Client {
    pub fn new(settings: Settings) -> Self {
        Self {
            engine: Engine::new(settings),
            session: Session::new(1),
            now: 1_700_000_000_000,
        }
    }

    pub fn send<W: AsRef<[u8]>>(
        &mut self,
        args: impl IntoIterator<Item = W>,
    ) -> (Outcome, Vec<u8>) {
        let mut out = Vec::new();
        let request = Request::of(args);
        let outcome = self
            .engine
            .execute(&mut self.session, request.args(), self.now, &mut out);
        (outcome, out)
    }

    /// Sends a space-separated request. Returns the reply's lines joined by spaces.
    pub fn request(&mut self, request: &str) -> String {
        let (_, out) = self.send(request.split(' '));
        String::from_utf8_lossy(&out)
            .trim_end_matches("\r\n")
            .replace("\r\n", " ")
    }

    #[track_caller]
    pub fn check(&mut self, cases: &[(&str, &str)]) {
        for (request, expected) in cases {
            assert_eq!(self.request(request), *expected, "{request}");
        }
    }
}

#[test]
fn strings_take_all_options() {
    let mut client = Client::new(Settings::default());
    client.check(&[
        ("set a 1", "+OK"),
        ("SET a 2 NX", "$-1"),
        ("set a 2 xx get", "$1 1"),
        ("set a 3 px 1500", "+OK"),
        ("set a 4 keepttl", "+OK"),
        ("pttl a", ":1500"),
        ("set a 5 ex 10 px 10", "-ERR syntax error"),
        ("set a 5 ex 0", "-ERR invalid expire time in 'set' command"),
        (
            "set a 5 ex x",
            "-ERR value is not an integer or out of range",
        ),
        ("getex a persist", "$1 4"),
        ("ttl a", ":-1"),
        ("append a bc", ":3"),
        ("setrange a 5 x", ":6"),
        ("get a", "$6 4bc\0\0x"),
        ("getrange a -1 -1", "$1 x"),
        ("incr a", "-ERR value is not an integer or out of range"),
        ("incrby n 9223372036854775807", ":9223372036854775807"),
        ("incr n", "-ERR increment or decrement would overflow"),
        ("getdel n", "$19 9223372036854775807"),
        ("exists a n a", ":2"),
        (
            "mset a 1 b 2 c",
            "-ERR wrong number of arguments for 'mset' command",
        ),
        ("get", "-ERR wrong number of arguments for 'get' command"),
        (
            "nonsense x y",
            "-ERR unknown command 'nonsense', with args beginning with: 'x' 'y' ",
        ),
        (
            "hget a f",
            "-WRONGTYPE Operation against a key holding the wrong kind of value",
        ),
    ]);
}

#[test]
fn expired_keys_are_hidden_and_deleted() {
    let mut client = Client::new(Settings::default());
    client.check(&[
        ("set a 1 px 100", "+OK"),
        ("set b 1 px 100", "+OK"),
        ("set c 1", "+OK"),
    ]);
    client.now += 99;
    client.check(&[("pttl a", ":1"), ("get a", "$1 1")]);
    client.now += 1;
    client.check(&[
        ("get a", "$-1"),
        ("dbsize", ":2"),
        ("keys *", "*1 $1 c"),
        ("ttl b", ":-2"),
    ]);
    client.check(&[("set d 1 px 100", "+OK")]);
    client.now += 1000;
    client.engine.tick(client.now);
    client.check(&[("dbsize", ":1")]);
    assert_eq!(client.engine.statistics().expired, 3);
}

#[test]
fn exec_has_a_reply_for_a_client_subcommand_that_it_cannot_run() {
    Client::new(Settings::default()).check(&[
        ("multi", "+OK"),
        ("client list", "+QUEUED"),
        ("incr a", "+QUEUED"),
        (
            "exec",
            "*2 -ERR Command not allowed inside a transaction :1",
        ),
    ]);
}

#[test]
fn transactions_run_together_or_not_at_all() {
    let mut client = Client::new(Settings::default());
    client.check(&[
        ("watch a", "+OK"),
        ("multi", "+OK"),
        ("incr a", "+QUEUED"),
        ("hget a f", "+QUEUED"),
        ("get a", "+QUEUED"),
        (
            "exec",
            "*3 :1 -WRONGTYPE Operation against a key holding the wrong kind of value $1 1",
        ),
        ("watch a", "+OK"),
        ("set a 5", "+OK"),
        ("multi", "+OK"),
        ("incr a", "+QUEUED"),
        ("exec", "*-1"),
        ("get a", "$1 5"),
        ("multi", "+OK"),
        (
            "nonsense",
            "-ERR unknown command 'nonsense', with args beginning with: ",
        ),
        (
            "exec",
            "-EXECABORT Transaction discarded because of previous errors.",
        ),
        ("exec", "-ERR EXEC without MULTI"),
        ("multi", "+OK"),
        ("multi", "-ERR MULTI calls can not be nested"),
        ("watch a", "-ERR WATCH inside MULTI is not allowed"),
        ("discard", "+OK"),
    ]);
    // The same name in another database is another key.
    client.check(&[
        ("select 5", "+OK"),
        ("watch a", "+OK"),
        ("select 0", "+OK"),
        ("set a 6", "+OK"),
        ("multi", "+OK"),
        ("ping", "+QUEUED"),
        ("exec", "*1 +PONG"),
    ]);
    // Expiring after WATCH is a change. Having expired before WATCH is not.
    client.check(&[
        ("set e 1 px 10", "+OK"),
        ("watch e", "+OK"),
        ("multi", "+OK"),
        ("ping", "+QUEUED"),
    ]);
    client.now += 10;
    client.check(&[
        ("exec", "*-1"),
        ("watch e", "+OK"),
        ("multi", "+OK"),
        ("ping", "+QUEUED"),
        ("exec", "*1 +PONG"),
    ]);
}

#[test]
fn commands_require_authentication() {
    let password = Some(b"secret".to_vec());
    let mut client = Client::new(Settings {
        password,
        ..Settings::default()
    });
    client.check(&[
        ("get a", "-NOAUTH Authentication required. Send the password of the resource's binding, or use `quorate connect`"),
        (
            "auth secre",
            "-WRONGPASS invalid username-password pair or user is disabled.",
        ),
        (
            "auth secrets",
            "-WRONGPASS invalid username-password pair or user is disabled.",
        ),
        (
            "auth other secret",
            "-WRONGPASS invalid username-password pair or user is disabled.",
        ),
        ("auth default secret", "+OK"),
        ("get a", "$-1"),
        ("reset", "+RESET"),
        ("get a", "-NOAUTH Authentication required. Send the password of the resource's binding, or use `quorate connect`"),
    ]);
    assert!(
        client
            .request("hello 3 auth default secret setname me")
            .starts_with("%7 $6 server")
    );
    client.check(&[("get a", "_"), ("client getname", "$2 me")]);
}

#[test]
fn client_reply_suppresses_replies() {
    let mut client = Client::new(Settings::default());
    client.check(&[
        ("client reply skip", ""),
        ("ping", ""),
        ("ping", "+PONG"),
        ("client reply off", ""),
        ("ping", ""),
        ("ping", ""),
        ("client reply on", "+OK"),
    ]);
}

#[test]
fn only_one_client_gets_the_lease() {
    let mut client = Client::new(Settings::default());
    client.check(&[
        ("lease a 100", "*2 $-1 :1"),
        ("lease a 100", "*2 $-1 :-100"),
        ("fill a 2 wrong", "$-1"),
        ("fill a 1 good px 1000", "+OK"),
        ("fill a 1 again", "$-1"),
        ("lease a 100", "*2 $4 good :0"),
    ]);
    // Shortly before the expiry one client refreshes the value, and the others get the old one.
    client.now += 900;
    client.check(&[
        ("lease a 50 early 100", "*2 $4 good :2"),
        ("lease a 50 early 100", "*2 $4 good :-50"),
    ]);
    // A holder that takes too long loses the lease.
    client.now += 50;
    client.check(&[
        ("lease a 200 early 100", "*2 $4 good :3"),
        ("fill a 2 late", "$-1"),
    ]);
    // Expiry of the old value does not invalidate the lease. DEL does, even for a missing key.
    client.now += 60;
    client.check(&[
        ("get a", "$-1"),
        ("del a", ":0"),
        ("fill a 3 old", "$-1"),
        ("get a", "$-1"),
    ]);
    client.check(&[
        ("lease a 100", "*2 $-1 :4"),
        ("set a new", "+OK"),
        ("fill a 4 old", "$-1"),
        ("get a", "$3 new"),
    ]);
}

#[test]
fn early_fetches_become_likely_towards_the_end() {
    let mut client = Client::new(Settings::default());
    let mut won = |left: u32| {
        let tries = 0..2000;
        let wins = tries.filter(|_| {
            client.request(&format!("set a 1 px {left}"));
            !client.request("lease a 100 cost 100").ends_with(":0")
        });
        wins.count()
    };
    // e^(-left/cost): 0.7 %, 37 % and 90 %.
    let (early, late, last) = (won(500), won(100), won(10));
    assert!(
        early < 40 && (600..900).contains(&late) && last > 1700,
        "{early} {late} {last}"
    );
}

#[test]
fn a_cluster_node_serves_only_its_slots() {
    let mut client = Client::new(Settings {
        cluster: true,
        ..Settings::default()
    });
    let served: Slots = [slot::of(b"a")].into_iter().collect();
    client.engine.set_served_slots(&served);
    client.check(&[
        ("set a 1", "+OK"),
        (
            "mget a b",
            "-CROSSSLOT Keys in request don't hash to the same slot",
        ),
        ("mget a {a}b", "*2 $1 1 $-1"),
        ("select 1", "-ERR SELECT is not allowed in cluster mode"),
    ]);
    let elsewhere = slot::of(b"b");
    assert!(
        matches!(client.send(["get", "b"]), (Outcome::Redirect { slot }, out) if slot == elsewhere && out.is_empty())
    );
    // A replica serves READONLY connections, and no writes.
    client.engine.set_replica(true);
    assert!(matches!(
        client.send(["get", "a"]).0,
        Outcome::Redirect { .. }
    ));
    client.session.readonly = true;
    client.check(&[
        ("get a", "$1 1"),
        (
            "flushall",
            "-READONLY You can't write against a read only replica.",
        ),
    ]);
    assert!(matches!(
        client.send(["del", "a"]).0,
        Outcome::Redirect { .. }
    ));
    // A queued transaction is redirected by its keys.
    client.engine.set_replica(false);
    client.check(&[("multi", "+OK"), ("get a", "+QUEUED")]);
    client.engine.set_served_slots(&Slots::none());
    assert!(matches!(client.send(["exec"]).0, Outcome::Redirect { .. }));
}

#[test]
fn server_commands_are_left_to_the_caller() {
    let mut client = Client::new(Settings::default());
    for request in ["info", "cluster slots", "client list"] {
        let (outcome, out) = client.send(request.split(' '));
        assert!(
            matches!(outcome, Outcome::Server(command) if request.starts_with(command.name)),
            "{request}"
        );
        assert!(out.is_empty());
    }
    assert!(matches!(client.send(["quit"]), (Outcome::Close, out) if out == b"+OK\r\n"));
}

#[test]
fn wait_is_left_to_the_caller_and_does_not_block_in_a_transaction() {
    let mut client = Client::new(Settings::default());
    let expected_wait = Wait {
        replicas: 2,
        millis: 50,
    };
    assert!(
        matches!(client.send(["wait", "2", "50"]), (Outcome::Wait(wait), out) if wait == expected_wait && out.is_empty())
    );
    client.session.replicas = 1;
    client.check(&[
        ("wait x 0", "-ERR value is not an integer or out of range"),
        ("wait 1 x", "-ERR timeout is not an integer or out of range"),
        ("wait 1 -1", "-ERR timeout is negative"),
        ("multi", "+OK"),
        ("set a 1", "+QUEUED"),
        ("wait 2 0", "+QUEUED"),
        ("wait 2 -1", "+QUEUED"),
        ("exec", "*3 +OK :1 -ERR timeout is negative"),
    ]);
}

/// Entry sizes shift from small to large and back. Each phase writes twice the memory.
#[test]
fn memory_stays_within_the_budget_whatever_comes() {
    for (eviction, _) in Eviction::ALL {
        let memory = 4 << 20;
        let mut client = Client::new(Settings {
            memory,
            eviction,
            ..Settings::default()
        });
        let mut random = fastrand::Rng::with_seed(3);
        for (phase, size) in [200, 4096, 300, 1 << 18, 30_000, 200]
            .into_iter()
            .enumerate()
        {
            let count = 2 * memory / (size + 64);
            let mut written = BTreeMap::new();
            for number in 0..count {
                let value =
                    vec![number as u8; random.usize(size as usize / 2..size as usize * 3 / 2)];
                let key = format!("{phase}:{:08}", random.u64(0..2 * count));
                let expires = if number % 2 == 0 { "px 100000" } else { "" };
                let args = [&b"set"[..], key.as_bytes(), &value];
                let args = args
                    .into_iter()
                    .chain(expires.split_terminator(' ').map(str::as_bytes));
                assert_eq!(client.send(args).1, b"+OK\r\n");
                let usage = client.engine.memory_usage();
                assert!(usage.used() <= memory, "{eviction} at {size}: {usage:?}");
                written.insert(key, value.len());
                let any = format!("{phase}:{:08}", random.u64(0..2 * count));
                let (_, found) = client.send(["strlen", &any]);
                let length = String::from_utf8_lossy(&found[1..])
                    .trim()
                    .parse::<usize>()
                    .unwrap();
                assert!(
                    length == 0 || written.get(&any) == Some(&length),
                    "{eviction}: {any} has {length} bytes"
                );
            }
            let entries = client.engine.keyspace.entries();
            let held: usize = entries.map(|entry| entry.size()).sum();
            assert!(
                held > memory as usize / 4,
                "{eviction} holds only {held} at {size}"
            );
        }
        client.engine.set_external_bytes(memory / 2);
        assert!(client.engine.memory_usage().used() <= memory);
        client.check(&[("flushall", "+OK"), ("dbsize", ":0")]);
    }
}

#[test]
fn clients_may_not_give_the_cache_more_memory() {
    let mut client = Client::new(Settings {
        memory: 4 << 20,
        ..Settings::default()
    });
    client.check(&[
        ("config set maxmemory 2mb", "+OK"),
        ("config get maxmemory", "*2 $9 maxmemory $7 2097152"),
        (
            "config set maxmemory 1gb",
            "-ERR CONFIG SET failed (possibly related to argument 'maxmemory') - the cache was given less memory than that",
        ),
        ("config set maxmemory 0", "+OK"),
        ("config get maxmemory", "*2 $9 maxmemory $7 4194304"),
    ]);
}

#[test]
fn a_value_larger_than_memory_is_refused() {
    let memory = 2 << 20;
    let mut client = Client::new(Settings {
        memory,
        ..Settings::default()
    });
    client.check(&[("set small 1", "+OK")]);
    let large = vec![0; memory as usize];
    let (_, out) = client.send([&b"set"[..], b"large", &large]);
    assert_eq!(
        out,
        b"-OOM command not allowed when used memory > 'maxmemory'.\r\n"
    );
    client.check(&[("get small", "$1 1")]);
}

#[test]
fn per_entry_overhead_is_small() {
    let mut client = Client::new(Settings {
        memory: 1 << 30,
        ..Settings::default()
    });
    let value = [b'x'; 64];
    let count = 100_000;
    let empty = client.engine.memory_usage().used();
    for number in 0..count {
        client.send([&b"set"[..], format!("key:{number:012}").as_bytes(), &value]);
    }
    let each = (client.engine.memory_usage().used() - empty) / count;
    // Redis 7.0 needs about 170 bytes: two objects, a key, a dictionary entry and its bucket.
    assert!(
        each <= 120,
        "{each} bytes for a key of 16 and a value of 64"
    );
}

#[test]
fn scan_returns_every_stable_key_once() {
    let mut client = Client::new(Settings {
        cluster: true,
        ..Settings::default()
    });
    client.engine.set_served_slots(&Slots::all());
    // Many in one slot, and some everywhere.
    for number in 0..5000 {
        client.request(&format!("set {{tag}}{number} 1"));
        client.request(&format!("set {number} 1"));
    }
    let (mut cursor, mut returned, mut calls) = ("0".to_owned(), Vec::new(), 0);
    loop {
        let reply = client.request(&format!("scan {cursor} match {{tag}}* count 100"));
        let args: Vec<_> = reply.split(' ').collect();
        cursor = args[2].to_owned();
        returned.extend(
            args.into_iter()
                .filter(|word| word.starts_with("{tag}"))
                .map(str::to_owned),
        );
        calls += 1;
        client.request(&format!("set {{tag}}new{calls} 1"));
        if cursor == "0" {
            break;
        }
    }
    let old = returned.iter().filter(|key| !key.contains("new"));
    assert_eq!(old.collect::<std::collections::BTreeSet<_>>().len(), 5000);
    assert!(calls > 30, "{calls} calls");
    returned.sort();
    assert!(
        returned.windows(2).all(|pair| pair[0] != pair[1]),
        "no key is returned twice"
    );
}

/// The sorted keys with their values and expiries.
pub fn contents(client: &mut Client) -> Vec<String> {
    client.now += 1;
    client.session.readonly = true;
    let keys = client.request("keys *");
    let keys = keys.split(' ').skip(2).step_by(2);
    let mut found: Vec<_> = keys
        .map(|key| {
            let value = match &client.request(&format!("type {key}"))[..] {
                "+hash" => client.request(&format!("hgetall {key}")),
                _ => client.request(&format!("get {key}")),
            };
            format!(
                "{key} {value} {}",
                client.request(&format!("pexpiretime {key}"))
            )
        })
        .collect();
    found.sort();
    found
}

#[test]
fn a_snapshot_with_concurrent_writes_converges() {
    let settings = || Settings {
        cluster: true,
        journal: true,
        ..Settings::default()
    };
    let (mut primary, mut replica) = (Client::new(settings()), Client::new(settings()));
    let moved: Slots = (0..9000).collect();
    for client in [&mut primary, &mut replica] {
        client.engine.set_served_slots(&Slots::all());
    }
    for number in 0..3000 {
        primary.request(&format!("set {number} {number}"));
        primary.request(&format!("set {{x}}{number} {number} px 100000"));
    }
    replica.request("set 1 old");
    replica.request("set stays old");
    replica.engine.set_replica(true);
    replica.engine.journal().clear();
    primary.engine.journal().clear();
    let mut random = fastrand::Rng::with_seed(5);
    let (mut snapshot, mut stream) = (Snapshot::of(&Slots::all()), Vec::new());
    assert!(!moved.is_empty());
    loop {
        let more = primary
            .engine
            .snapshot_next(&mut snapshot, 2000, &mut stream);
        for _ in 0..20 {
            let (key, other) = (random.u32(0..3000), random.u32(0..3000));
            primary.request(&format!("append {key} x{other}"));
            primary.request(&format!("pexpire {{x}}{key} {}", random.u32(1..100_000)));
            primary.request(&format!("del {other}"));
            primary.request(&format!("hset h{other} f{key} {other} g {key}"));
            primary.request(&format!("hdel h{key} g"));
            primary.request(&format!("rename {{x}}{key} {{x}}{other}"));
            primary.now += 5;
        }
        let journal = primary.engine.journal();
        stream.extend_from_slice(journal.bytes());
        journal.clear();
        if !more {
            break;
        }
    }
    for frame in change::frames(&stream) {
        replica.engine.apply(frame, primary.now).unwrap();
    }
    replica.now = primary.now;
    assert!(
        replica.engine.journal().bytes().is_empty(),
        "a replica journals nothing"
    );
    let (expected, found) = (contents(&mut primary), contents(&mut replica));
    assert!(expected.len() > 2000);
    assert_eq!(found, expected);
}

#[test]
fn flushall_keeps_importing_slots() {
    let mut client = Client::new(Settings {
        cluster: true,
        journal: true,
        ..Settings::default()
    });
    client.engine.set_served_slots(&Slots::all());
    client.request("set foo 1");
    client.request("set bar 1");
    let mut served = Slots::all();
    served.remove(slot::of(b"foo"));
    client.engine.set_served_slots(&served);
    client.request("flushall");
    client.engine.set_served_slots(&Slots::all());
    assert_eq!(client.request("exists foo"), ":1");
    assert_eq!(client.request("exists bar"), ":0");
}

#[test]
fn only_turning_tracking_off_cancels_client_caching() {
    let mut client = Client::new(Settings::default());
    let on = ("client tracking on optin", "+OK");
    client.check(&[on, ("client caching yes", "+OK"), on]);
    assert!(
        client
            .request("client trackinginfo")
            .contains("caching-yes")
    );
    client.check(&[("client tracking off", "+OK"), on]);
    assert!(
        !client
            .request("client trackinginfo")
            .contains("caching-yes")
    );
}

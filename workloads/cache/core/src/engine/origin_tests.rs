//! Tests which requests need an origin, and what the engine does with its responses.

use super::script_tests::eval;
use super::tests::Client;
use crate::{Io, IoMode, Origin, Outcome, Settings, Slots};

const REFUSED: &str = "-ERR a write-through key";

/// Keys that start with `r` are read from origin 0. Those that start with `rw` are read from and written to origin 1.
fn member() -> Client {
    let origins = ["r", "rw"].map(|prefix| Origin {
        prefix: prefix.into(),
        url: String::new(),
        ttl_seconds: 60,
        stale_seconds: 3,
        timeout_ms: 2000,
        write_through: prefix == "rw",
    });
    Client::new(Settings {
        origins: origins.into(),
        ..Settings::default()
    })
}

pub fn needed_io(client: &mut Client, request: &str) -> Vec<Io> {
    client.request(request);
    client
        .engine
        .take_io()
        .into_iter()
        .map(|(_, io)| io)
        .collect()
}

fn fill(client: &mut Client, value: Option<&[u8]>) {
    client.engine.fill(1, b"rw", value, client.now).unwrap();
}

#[test]
fn a_request_lists_the_origins_that_it_needs() {
    let mut client = member();
    for (request, expected) in [
        ("mget r other rw", &[Io::Fetch(0), Io::Fetch(1)][..]),
        ("strlen r", &[]),
        ("set rw v", &[Io::Put(1)]),
        ("unlink rw", &[Io::Delete(1)]),
        ("set r v", &[]),
        ("get r", &[]),
        ("del r", &[]),
        ("sadd r m", &[]),
        ("expire r 1", &[]),
        ("get r", &[]),
        ("multi", &[]),
        ("get rw", &[]),
        ("watch k", &[]),
        ("exec", &[Io::Fetch(1)]),
        ("nonsense", &[]),
        ("exec", &[]),
        ("select 1", &[]),
        ("get rw", &[]),
    ] {
        assert_eq!(needed_io(&mut client, request), expected, "{request}");
    }
}

#[test]
fn a_probe_runs_nothing() {
    let mut client = Client::new(Settings::default());
    client.session.io = IoMode::Probe;
    assert!(matches!(client.send(["incr", "k"]).0, Outcome::NeedsIo));
    assert!(client.engine.is_empty());
}

#[test]
fn a_value_is_fresh_then_stale_then_expired() {
    let mut client = member();
    fill(&mut client, Some(b"v"));
    client.now += 59_999;
    client.check(&[("get rw", "$1 v")]);
    client.now += 1;
    assert_eq!(needed_io(&mut client, "get rw"), [Io::Fetch(1)]);
    assert!(client.engine.contains(b"rw", client.now + 2999));
    assert!(!client.engine.contains(b"rw", client.now + 3000));
}

#[test]
fn writes_that_would_bypass_the_origin_are_refused() {
    let mut client = member();
    for request in ["set rw v nx", "del other rw", "incr rw"] {
        assert!(client.request(request).starts_with(REFUSED), "{request}");
    }
    assert!(eval(&mut client, "redis.call('del', 'rw')").starts_with(REFUSED));
    client.check(&[
        ("expire rw 0", ":0"),
        ("incr r", ":1"),
        ("eval return(1) 1 rw", ":1"),
        ("multi", "+OK"),
    ]);
    assert!(client.request("del rw").starts_with(REFUSED));
    client.request("discard");
    client.session.io = IoMode::Unavailable;
    assert!(client.request("del rw").starts_with(REFUSED));
}

#[test]
fn a_written_value_gets_the_ttl_of_its_origin() {
    let mut client = member();
    client.session.io = IoMode::Completed;
    client.check(&[
        ("set rw v", "+OK"),
        ("ttl rw", ":63"),
        ("set r v", "+OK"),
        ("ttl r", ":-1"),
    ]);
}

#[test]
fn only_a_write_without_effect_restores_the_ttl() {
    for (before, meanwhile, had_no_effect, expected) in [
        ("ping", "ping", true, ":63"),
        ("ping", "ping", false, ":4"),
        ("ping", "expire rw 9", true, ":9"),
        ("expire rw 2", "ping", false, ":2"),
    ] {
        let mut client = member();
        fill(&mut client, Some(b"v"));
        client.request(before);
        client.engine.begin_write_through(1, b"rw", client.now);
        client.request(meanwhile);
        client.engine.end_write_through(b"rw", had_no_effect);
        client.check(&[("ttl rw", expected)]);
    }
}

#[test]
fn a_later_fetch_or_a_deletion_voids_a_fetch() {
    let mut client = member();
    let now = client.now;
    let tokens = [(); 2].map(|()| client.engine.begin_fill(b"rw", now).unwrap());
    assert_eq!(
        tokens.map(|it| client.engine.end_fill(b"rw", it, now)),
        [false, true]
    );
    let token = client.engine.begin_fill(b"rw", now).unwrap();
    fill(&mut client, None);
    assert!(!client.engine.end_fill(b"rw", token, now));
}

#[test]
fn only_the_serving_primary_changes_a_value() {
    for (is_replica, slots, ttl) in [
        (false, Slots::all(), ":-2"),
        (true, Slots::all(), ":63"),
        (false, Slots::none(), ":63"),
    ] {
        let mut client = member();
        fill(&mut client, Some(b"v"));
        client.engine.set_replica(is_replica);
        client.engine.set_served_slots(&slots);
        client.engine.begin_write_through(1, b"rw", client.now);
        fill(&mut client, None);
        client.check(&[("ttl rw", ttl)]);
    }
}

#[test]
fn a_replica_redirects_a_transaction_that_misses() {
    let mut client = member();
    client.engine.set_replica(true);
    client.check(&[("multi", "+OK"), ("get r", "+QUEUED")]);
    assert!(matches!(client.send(["exec"]).0, Outcome::Redirect { .. }));
    assert!(!client.session.is_in_transaction());
}

#[test]
fn a_failed_fetch_counts_as_one_request_and_one_error() {
    let mut client = member();
    client.request("get r");
    client.engine.count_refusal(b"-ORIGINDOWN timeout\r\n");
    let statistics = client.engine.statistics();
    assert_eq!((statistics.commands, statistics.errors), (1, 1));
}

#[test]
fn every_deletion_of_a_missing_key_voids_its_fetch() {
    for (request, is_current) in [
        ("del r", false),
        ("expire r 0", false),
        ("pexpire r -1", false),
        ("expireat r 0", false),
        ("getdel r", false),
        ("getex r pxat 1", false),
        ("flushall", false),
        ("expire r 100", true),
        ("getex r", true),
    ] {
        let mut client = member();
        let token = client.engine.begin_fill(b"r", client.now).unwrap();
        client.request(request);
        assert_eq!(
            client.engine.end_fill(b"r", token, client.now),
            is_current,
            "{request}"
        );
    }
}

fn pushes_after(client: &mut Client, millis: u64) -> usize {
    client.now += millis;
    client.engine.tick(client.now);
    client.engine.take_outbox().pushes.len()
}

#[test]
fn tracking_clients_are_notified_when_a_read_is_no_longer_fresh() {
    let value = Some(&b"v"[..]);
    for tracking in ["client tracking on", "client tracking on bcast prefix r"] {
        for (value, age, kept_for) in [
            (value, 10_000, 50_000),
            (value, 60_000, 1000),
            (None, 0, 60_000),
        ] {
            let mut client = member();
            fill(&mut client, value);
            client.now += age;
            client.session.io = IoMode::Completed;
            client.check(&[(tracking, "+OK")]);
            client.request("get rw");
            let pushes = [kept_for - 1, 1, 1].map(|millis| pushes_after(&mut client, millis));
            assert_eq!(pushes, [0, 1, 0], "{tracking}, {age}");
            assert_eq!(client.engine.services.tracking.bytes(), 0);
        }
    }
}

#[test]
fn scheduled_invalidations_stay_within_the_tracking_budget() {
    let mut client = member();
    client.request("client tracking on bcast");
    client.request("exists r1 r2 r3");
    let services = &mut client.engine.services;
    services.tracking.shrink(0, 0, &mut services.outbox);
    assert_eq!(services.tracking.bytes(), 0);
    assert_eq!(pushes_after(&mut client, 0), 1);
}

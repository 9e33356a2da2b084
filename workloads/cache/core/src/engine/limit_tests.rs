//! Tests of the Cache engine's limits and edge cases: transactions, reply size, value size, `LEASE` and TTL jitter.

use super::tests::Client;
use super::*;

#[test]
fn a_redirected_exec_ends_its_transaction() {
    let mut client = Client::new(Settings {
        cluster: true,
        ..Settings::default()
    });
    client.engine.set_served_slots(&Slots::all());
    client.check(&[("multi", "+OK"), ("set a 1", "+QUEUED")]);
    client.engine.set_served_slots(&Slots::none());
    assert!(matches!(client.send(["exec"]).0, Outcome::Redirect { .. }));
    client.engine.set_served_slots(&Slots::all());
    client.check(&[
        ("multi", "+OK"),
        ("set a 1", "+QUEUED"),
        ("set b 1", "+QUEUED"),
    ]);
    assert!(client.request("exec").starts_with("-CROSSSLOT"));
    client.check(&[("get a", "$-1")]);
}

#[test]
fn an_oversized_reply_is_not_built() {
    let mut client = Client::new(Settings::default());
    client.engine.set_size_limits(2000, 5000);
    let value = "v".repeat(1000);
    client.send(["set", "a", &value]);
    client.send(["hset", "h", "a", &value]);
    client.request("multi");
    for _ in 0..100 {
        client.request("get a");
    }
    let names = " a".repeat(100);
    for request in [
        "exec",
        &format!("mget{names}"),
        &format!("hmget h{names}"),
        "hrandfield h -100 withvalues",
    ] {
        let (outcome, out) = client.send(request.split(' '));
        assert!(matches!(outcome, Outcome::Overflow), "{request}");
        assert!(out.is_empty() && out.capacity() < 10_000, "{request}");
    }
    assert_eq!(client.request("mget a a a a").matches(&value).count(), 4);
}

#[test]
fn no_value_grows_beyond_its_limit() {
    let mut client = super::journal_tests::cluster_member();
    client.engine.set_size_limits(16, usize::MAX);
    let refused = "-ERR value exceeds maximum allowed size (limits.maxValueBytes)";
    client.check(&[
        ("setrange a 16 x", refused),
        ("setbit a 128 1", refused),
        ("exists a", ":0"),
        ("setrange a 15 x", ":16"),
        ("append a x", refused),
        ("hset h a 1", ":1"),
        ("hset h b 0123456789abcdefg", refused),
        ("hgetall h", "*2 $1 a $1 1"),
    ]);
    // The limit applies to each field, and replaced ones do not count.
    client.engine.set_size_limits(10_000, usize::MAX);
    for (length, reply) in [(9000, ":0"), (9001, ":0"), (9002, ":0"), (10_001, refused)] {
        assert_eq!(
            client.request(&format!("hset h a {}", "v".repeat(length))),
            reply
        );
    }
    client.check(&[("hstrlen h a", ":9002")]);
}

#[test]
fn the_number_of_leases_is_bounded() {
    let mut client = Client::new(Settings {
        memory: 4 << 20,
        ..Settings::default()
    });
    client.request("set a 1");
    for key in 0..200_000 {
        client.request(&format!("lease {key} 1000"));
    }
    assert!(client.request("lease b 1000").starts_with("-OOM"));
    client.check(&[("get a", "$1 1"), ("lease 0 1000", "*2 $-1 :-1000")]);
    client.now += 1000;
    client.engine.tick(client.now);
    assert!(client.request("lease b 1000").starts_with("*2"));
}

#[test]
fn a_lease_token_is_invalid_on_another_primary() {
    let [mut old, mut new] = [u64::MAX / 3, u64::MAX / 5].map(|seed| {
        Client::new(Settings {
            seed,
            ..Settings::default()
        })
    });
    let fill = old.request("lease a 1000").replace("*2 $-1 :", "fill a ") + " old";
    new.request("lease a 1000");
    new.check(&[(&fill, "$-1")]);
    old.check(&[(&fill, "+OK")]);
}

#[test]
fn jitter_shortens_ttls_but_not_absolute_expiries() {
    let mut client = Client::new(Settings {
        jitter_percent: 10,
        ..Settings::default()
    });
    let at = format!("pexpireat a {}", client.now + 100_000);
    for (request, min_ttl) in [("set a 1 ex 100", 90), ("pexpire a 100000", 90), (&at, 100)] {
        let ttls = (0..500).map(|_| {
            client.request(request);
            client.request("ttl a")[1..].parse().unwrap()
        });
        let ttls: std::collections::BTreeSet<u32> = ttls.collect();
        assert_eq!(ttls, (min_ttl..=100).collect(), "{request}");
    }
}

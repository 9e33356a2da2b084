//! Where things end: transactions, replies, values, leases and lives.

use super::tests::Client;
use super::*;

#[test]
fn an_exec_that_is_sent_elsewhere_ends_its_transaction() {
    let mut client = Client::new(Settings {
        cluster: true,
        ..Settings::default()
    });
    client.engine.serve(&Slots::all());
    client.check(&[("multi", "+OK"), ("set a 1", "+QUEUED")]);
    client.engine.serve(&Slots::none());
    assert!(matches!(client.send(["exec"]).0, Outcome::Elsewhere { .. }));
    client.engine.serve(&Slots::all());
    client.check(&[
        ("multi", "+OK"),
        ("set a 1", "+QUEUED"),
        ("set b 1", "+QUEUED"),
    ]);
    assert!(client.ask("exec").starts_with("-CROSSSLOT"));
    client.check(&[("get a", "$-1")]);
}

#[test]
fn a_reply_is_not_made_far_beyond_its_limit() {
    let mut client = Client::new(Settings::default());
    client.engine.limit(2000, 5000);
    let value = "v".repeat(1000);
    client.send(["set", "a", &value]);
    client.send(["hset", "h", "a", &value]);
    client.ask("multi");
    for _ in 0..100 {
        client.ask("get a");
    }
    let names = " a".repeat(100);
    for request in [
        "exec",
        &format!("mget{names}"),
        &format!("hmget h{names}"),
        "hrandfield h -100 withvalues",
    ] {
        let length = client.send(request.split(' ')).1.len();
        assert!((5001..6100).contains(&length), "{request}: {length}");
    }
    assert_eq!(client.ask("mget a a a a").matches(&value).count(), 4);
}

#[test]
fn no_value_grows_beyond_its_limit() {
    let mut client = Client::new(Settings::default());
    client.engine.limit(16, usize::MAX);
    let refused = "-ERR value exceeds maximum allowed size (limits.maxValueBytes)";
    client.check(&[
        ("setrange a 16 x", refused),
        ("setbit a 128 1", refused),
        ("exists a", ":0"),
        ("setrange a 15 x", ":16"),
        ("append a x", refused),
        ("hset h a 1", ":1"),
        ("hset h b 0123456789abc", refused),
        ("hgetall h", "*2 $1 a $1 1"),
    ]);
}

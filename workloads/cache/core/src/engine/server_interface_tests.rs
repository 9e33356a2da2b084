//! Tests what the engine exchanges with the server besides requests and replies.

use super::journal_tests::cluster_member;
use super::tests::Client;
use crate::{Eviction, Outcome, Prefetcher, Settings, render_info};

#[test]
fn a_message_is_relayed_only_in_a_cluster() {
    for prefix in ["", "s"] {
        let [mut sender, mut receiver] = [(); 2].map(|()| cluster_member());
        receiver.request(&format!("{prefix}subscribe c"));
        sender.request(&format!("{prefix}publish c m"));
        assert!(sender.engine.has_effects());
        receiver
            .engine
            .deliver(&sender.engine.take_outbox().publications[0]);
        let outbox = receiver.engine.take_outbox();
        assert_eq!((outbox.pushes.len(), outbox.publications.len()), (1, 0));
    }
    let mut standalone = Client::new(Settings::default());
    standalone.request("publish c m");
    assert!(!standalone.engine.has_effects());
}

#[test]
fn dropped_slots_invalidate_client_caches() {
    let mut client = cluster_member();
    client.request("client tracking on");
    client.engine.drop_slots(&crate::Slots::all());
    assert!(client.engine.has_effects());
    assert!(matches!(
        client.engine.take_outbox().pushes[..],
        [(1, crate::Push::Invalidate(None))]
    ));
}

#[test]
fn a_blocking_timeout_is_rounded_up_to_milliseconds() {
    for (seconds, millis) in [("0", 0), ("0.0001", 1), ("1.5", 1500)] {
        let (outcome, _) = Client::new(Settings::default()).send(["blpop", "k", seconds]);
        assert!(
            matches!(outcome, Outcome::Blocked(it) if it.millis == millis),
            "{outcome:?}"
        );
    }
}

#[test]
fn ticks_come_sooner_while_keys_expire() {
    let mut client = Client::new(Settings::default());
    let now = client.now;
    assert_eq!(client.engine.tick(now), now + 500);
    for key in 0..1500 {
        client.request(&format!("set {key} v px 500"));
    }
    assert_eq!(client.engine.tick(now), now + 100);
    assert_eq!(client.engine.tick(now + 1000), now + 1000);
    assert!(!client.engine.is_empty());
}

#[test]
fn a_transaction_reports_whether_it_writes() {
    let mut client = Client::new(Settings::default());
    for (request, writes) in [
        ("multi", false),
        ("get k", false),
        ("del k", true),
        ("exec", false),
    ] {
        client.request(request);
        assert_eq!(client.session.has_queued_writes(), writes, "{request}");
    }
}

#[test]
fn config_reports_the_settings_of_the_server() {
    let mut client = Client::new(Settings {
        event_classes: "Ex".parse().unwrap(),
        ..Settings::default()
    });
    client.engine.set_max_clients(7);
    client.engine.set_hot_key_requests(8);
    client.check(&[
        ("config get maxclients", "*2 $10 maxclients $1 7"),
        (
            "config get hot-key-requests",
            "*2 $16 hot-key-requests $1 8",
        ),
        ("config get notify-*", "*2 $22 notify-keyspace-events $2 xE"),
    ]);
}

#[test]
fn an_acl_file_cannot_replace_the_configured_password() {
    let mut client = Client::new(Settings {
        password: Some(b"secret".into()),
        ..Settings::default()
    });
    assert!(client.engine.load_acl("user default on nopass").is_err());
    client.engine.load_acl("user shop").unwrap();
    assert!(client.engine.has_user("shop") && !client.engine.has_user("other"));
    client.check(&[("auth secret", "+OK")]);
}

#[test]
fn a_read_on_a_replica_counts_as_a_use() {
    let mut client = Client::new(Settings {
        eviction: Eviction::Lru,
        ..Settings::default()
    });
    client.request("set k v");
    client.now += 60_000;
    assert_ne!(client.request("object idletime k"), ":0");
    client.engine.touch(b"k");
    client.check(&[("object idletime k", ":0")]);
}

#[test]
fn info_has_the_requested_sections() {
    let render = |requested: &str| {
        let sections =
            ["Stats", "Server", "Stats"].map(|name| (name, vec![("a".into(), "1".into())]));
        render_info(
            sections.into(),
            &Vec::from_iter(requested.split_whitespace().map(String::from)),
        )
    };
    assert_eq!(
        render("stats server"),
        "# Server\r\na:1\r\n\r\n# Stats\r\na:1\r\na:1\r\n"
    );
    for (requested, has_commands) in [
        ("", false),
        ("default", false),
        ("all", true),
        ("everything", true),
    ] {
        assert!(render(requested).contains("# Keyspace"), "{requested}");
        assert_eq!(render(requested).contains("# Commandstats"), has_commands);
    }
}

#[test]
fn prefetching_existing_keys_counts_no_hits() {
    let mut client = Client::new(Settings::default());
    client.check(&[
        ("set k v", "+OK"),
        ("rpush l m", ":1"),
        ("sadd s m", ":1"),
        ("zadd z 1 m", ":1"),
    ]);
    let before = *client.engine.statistics();
    let input = ["k", "l", "s", "z"]
        .map(|key| format!("*3\r\n$4\r\nsrem\r\n$1\r\n{key}\r\n$1\r\nm\r\n"))
        .concat();
    let length = prefetch(&mut Prefetcher::default(), &client, input.as_bytes());
    assert_eq!((length, *client.engine.statistics()), (input.len(), before));
}

/// The length of the requests in the batch.
fn prefetch(prefetcher: &mut Prefetcher, client: &Client, input: &[u8]) -> usize {
    prefetcher.prefetch(&client.engine, &client.session, Default::default(), input);
    (0..)
        .map_while(|index| prefetcher.request(index, input))
        .map(|(_, length)| length)
        .sum()
}

#[test]
fn nested_info_has_only_the_requested_sections() {
    let mut client = Client::new(Settings::default());
    client.check(&[
        ("multi", "+OK"),
        ("set k v", "+QUEUED"),
        ("info KEYSPACE", "+QUEUED"),
    ]);
    let (_, in_transaction) = client.send(["exec"]);
    let (_, in_script) = client.send(["eval", "return redis.call('info', 'keyspace')", "0"]);
    for reply in [in_transaction, in_script] {
        let reply = String::from_utf8_lossy(&reply);
        assert!(reply.contains("db0:keys=1,"), "{reply}");
        assert!(!reply.contains("# Server"), "{reply}");
    }
}

#[test]
fn memory_stats_counts_keys_and_keeps_the_peak() {
    let mut client = Client::new(Settings::default());
    client.request("setrange k 1000000 v");
    let used = client.engine.memory_usage().used();
    client.send(["memory", "stats"]);
    client.check(&[
        ("del k", ":1"),
        ("multi", "+OK"),
        ("memory stats", "+QUEUED"),
    ]);
    let (_, reply) = client.send(["exec"]);
    let reply = String::from_utf8_lossy(&reply);
    let peak = client.engine.services.peak_memory_bytes;
    assert!(peak >= used);
    assert!(
        reply.contains(&format!("peak.allocated\r\n:{peak}\r\n")),
        "{reply}"
    );
    assert!(reply.contains("keys.count\r\n:0\r\n"), "{reply}");
}

#[test]
fn errorstats_keeps_unusual_codes_apart() {
    let mut client = Client::new(Settings::default());
    for (script, code) in [
        (r"return {err = '\255BAD text'}", "\u{fffd}BAD"),
        ("return {err = 'MY-CODE text'}", "MY-CODE"),
        ("return {err = 'A:B# text'}", "A_B_"),
    ] {
        client.send(["eval", script, "0"]);
        assert_eq!(client.engine.services.stats.errors.get(code), Some(&1));
    }
}

//! Tests of the connections' memory share: a quarter of the budget, 16 MiB here.

use super::*;

#[test]
fn who_queues_or_watches_without_end_loses_the_connection() {
    let member = Member::start(LIMITS);
    let keys = format!(" {}", "k".repeat(1000)).repeat(50);
    for (first, reply, command) in [
        ("MULTI\r\n", "+OK\r\n", "DEL"),
        ("PING\r\n", "+PONG\r\n", "WATCH"),
    ] {
        let mut client = member.client();
        ask(&client, first.as_bytes(), reply);
        let request = format!("{command}{keys}\r\n");
        let sent = (0..2000).try_for_each(|_| client.write_all(request.as_bytes()));
        assert!(sent.is_err(), "{command}");
    }
    member.stop();
}

#[test]
fn replies_that_other_threads_have_count_until_they_are_dropped() {
    let metrics = Metrics::new(&Registry::new()).unwrap();
    let engine = quorate_cache_core::Settings::default();
    let mut shard = Shard::new(engine, LIMITS, ([127, 0, 0, 1], 0).into(), metrics);
    let mut lend = || {
        shard.output = vec![0; 10 << 20];
        let lent = shard.lend();
        shard.make_room();
        assert!(shard.engine.ledger().declared > 10 << 20);
        lent
    };
    let first = lend().unwrap();
    assert!(lend().is_err());
    drop(first);
    assert!(lend().is_ok());
}

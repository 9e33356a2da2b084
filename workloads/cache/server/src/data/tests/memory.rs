//! Tests of the Cache server's limit on connection buffers: a quarter of its memory, 16 MiB here.

use quorate_server_base::client_memory::Use;

use super::*;

#[test]
fn unbounded_multi_or_watch_closes_the_connection() {
    let member = Member::start(LIMITS);
    let keys = format!(" {}", "k".repeat(1000)).repeat(50);
    for (first, reply, command) in [
        ("MULTI\r\n", "+OK\r\n", "DEL"),
        ("PING\r\n", "+PONG\r\n", "WATCH"),
    ] {
        let mut client = member.client();
        assert_reply(&client, first.as_bytes(), reply);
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
    let memory = private_memory();
    let mut server = Server::new(engine, LIMITS, &memory, ([127, 0, 0, 1], 0).into(), metrics);
    let mut lend = || {
        server.output = vec![0; 10 << 20];
        let pending_output = server.take_output();
        server.report_growth();
        assert!(server.engine.memory_usage().external > 10 << 20);
        pending_output
    };
    let first = lend().unwrap();
    assert!(lend().is_err());
    drop(first);
    assert!(lend().is_ok());
}

const MANY_CLIENTS: Limits = Limits {
    clients: 100,
    ..LIMITS
};

/// A `SET` of 1 MB, and where its last tenth begins.
fn upload() -> (Vec<u8>, usize) {
    let value = "x".repeat(1_000_000);
    let request = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1000000\r\n{value}\r\n");
    (request.into(), 900_000)
}

#[test]
fn uploads_beyond_the_limit_wait_and_all_finish() {
    let member = Member::start(MANY_CLIENTS);
    let (request, last_part) = upload();
    std::thread::scope(|scope| {
        for _ in 0..60 {
            let (mut client, request) = (member.client(), &request);
            scope.spawn(move || {
                client.write_all(&request[..last_part]).unwrap();
                std::thread::sleep(Duration::from_millis(300));
                assert_reply(&client, &request[last_part..], "+OK\r\n");
            });
        }
        assert_reply(&member.client(), b"PING\r\n", "+PONG\r\n");
    });
    member.stop();
}

#[test]
fn a_stalled_upload_is_closed_when_others_wait_for_it() {
    let metrics = Metrics::new(&Registry::new()).unwrap();
    let (memory, address) = (private_memory(), ([127, 0, 0, 1], 0).into());
    let mut server = Server::new(Default::default(), LIMITS, &memory, address, metrics);
    let mut held = 0;
    assert!(server.account_requests(&mut held, 10 << 20));
    assert!(memory.used(Use::Request) >= held);
    let clients = [(); 2].map(|()| server.clients.add(address, address, 0));
    let mut is_queued = [false; 2];
    let mut may_read = |server: &mut Server, index: usize, partial| {
        server.read_limit(clients[index].id, &mut is_queued[index], partial) > 0
    };
    assert!(may_read(&mut server, 0, 1 << 20));
    assert!(may_read(&mut server, 1, 100), "a small request passes");
    assert!(!may_read(&mut server, 1, 1 << 20));
    server.check_uploads(10_000);
    assert!(!clients[0].is_closed(), "the member itself has stalled");
    (1..=10).for_each(|tick| server.check_uploads(10_000 + 250 * tick));
    assert!(clients[0].is_closed() && !clients[1].is_closed());
    server.account_requests(&mut held, 0);
    assert!(may_read(&mut server, 1, 1 << 20));
    server.report_external_bytes(0);
    assert_eq!(memory.used(Use::Request), 0);
}

#[test]
fn small_replies_fit_when_large_ones_have_taken_the_whole_share() {
    let metrics = Metrics::new(&Registry::new()).unwrap();
    let (memory, address) = (private_memory(), ([127, 0, 0, 1], 0).into());
    let mut server = Server::new(Default::default(), LIMITS, &memory, address, metrics);
    assert!(server.account_replies(&mut 0, 16 << 20));
    assert!(!server.account_replies(&mut 0, 100_000));
    assert!(server.account_replies(&mut 0, 1000));
}

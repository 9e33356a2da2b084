//! Tests of Redis's `WAIT` on a standalone Cache server, and on two nodes whose roles the test assigns.

use std::net::IpAddr;

use quorate_cache_core::Slots;
use quorate_cache_core::cluster::{
    ClusterMap, ControllerResponse, Endpoint, Member as Node, Message, Name, ProcessId, Settings,
    Shard,
};
use quorate_member_runtime::peer::PeerConfig;
use quorate_server_base::dial::Dialler;
use tokio::sync::mpsc;

use super::*;
use crate::cluster::{Clock, NodeStatus};

/// Members are named by their addresses, so no DNS is needed.
const NAMES: [&str; 2] = ["127.0.0.1", "127.0.0.2"];
const INCARNATION: u64 = 1;

fn id(name: &str) -> ProcessId {
    ProcessId {
        name: name.into(),
        incarnation: INCARNATION,
    }
}

/// A member's cluster context, a sender of controller messages to it, and its clock. All members use the same port.
fn cluster_context(
    name: &str,
    listener: TcpListener,
) -> (ClusterContext, mpsc::Sender<(Name, Message)>, Clock) {
    let (response_sender, responses) = mpsc::channel(8);
    let clock = Clock::new();
    let settings = Settings {
        lease: Duration::from_secs(3600),
        group: vec![NAMES[0].into()],
        ..Settings::default()
    };
    let from: IpAddr = name.parse().unwrap();
    let context = ClusterContext {
        heartbeat: Default::default(),
        primary_tracker: None,
        forwarding: None,
        step_down: Arc::default(),
        id: id(name),
        endpoint: Endpoint::default(),
        peer_config: PeerConfig {
            dialler: Dialler {
                from,
                resolver: Arc::default(),
                tls: None,
                timeout: settings.replication_timeout,
            },
            cluster: "test".into(),
            domain: "".into(),
            port: listener.local_addr().unwrap().port(),
        },
        settings,
        clock,
        listener,
        requests: mpsc::channel(1).0,
        responses,
        node_status: watch::channel(NodeStatus::default()).0,
    };
    (context, response_sender, clock)
}

/// One shard, of which the first is the primary.
fn map() -> ClusterMap {
    let node = || Node {
        incarnation: INCARNATION,
        endpoint: Endpoint::default(),
    };
    let shard = Shard {
        slots: Slots::all(),
        epoch: 1,
        revision: 1,
        recovery_epoch: 1,
        primary: Some(id(NAMES[0])),
        members: NAMES.map(Name::from).into(),
        in_sync: [(NAMES[0].into(), INCARNATION)].into(),
        migration: None,
    };
    ClusterMap {
        version: 1,
        nodes: NAMES.map(|name| (Name::from(name), node())).into(),
        shards: vec![shard],
        ..ClusterMap::default()
    }
}

/// Sends a request and reads a reply that is short enough for one read.
fn request_once(mut client: &TcpStream, request: &[u8]) -> String {
    client.write_all(request).unwrap();
    let mut bytes = [0; 1024];
    let count = client.read(&mut bytes).unwrap();
    String::from_utf8_lossy(&bytes[..count]).into_owned()
}

#[test]
fn a_client_waits_for_replicas_that_have_what_it_wrote() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listen = |name: &str, port: u16| {
        let listener = runtime.block_on(TcpListener::bind((name, port)));
        listener.unwrap()
    };
    let first = listen(NAMES[0], 0);
    let second = listen(NAMES[1], first.local_addr().unwrap().port());
    let map = Arc::new(map());
    let members = [(NAMES[0], first), (NAMES[1], second)].map(|(name, listener)| {
        let (context, response_sender, clock) = cluster_context(name, listener);
        let member = Member::start_with(Some(context), LIMITS);
        let lease = ControllerResponse::Lease {
            to: INCARNATION,
            sent: clock.now().as_micros() as u64,
            shard: 0,
            epoch: 1,
        };
        for response in [ControllerResponse::Map(Arc::clone(&map)), lease] {
            let message = Message::Response(response);
            response_sender
                .blocking_send((name.into(), message))
                .unwrap();
        }
        (member, response_sender)
    });
    let [(primary, _), (replica, _)] = &members;
    let client = primary.client();
    // Until it knows that it is the primary.
    while request_once(&client, b"SET a 0\r\n") != "+OK\r\n" {}
    assert_reply(
        &client,
        b"SET a 1\r\nWAIT 1 0\r\nMULTI\r\nSET a 2\r\nWAIT 2 0\r\nEXEC\r\n",
        "+OK\r\n:1\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:1\r\n",
    );
    assert_reply(&client, b"WAIT 1 0\r\nWAIT 2 20\r\n", ":1\r\n:1\r\n");
    assert_reply(
        &replica.client(),
        b"WAIT 0 0\r\n",
        "-ERR WAIT cannot be used with replica instances.\r\n",
    );
    for (member, _) in members {
        member.stop();
    }
}

#[test]
fn wait_blocks_only_its_own_client() {
    let member = Member::start(LIMITS);
    let (client, other) = (member.client(), member.client());
    assert_reply(&client, b"WAIT 0 0\r\nCLIENT ID\r\n", ":0\r\n:1\r\n");
    // Earlier replies are sent, and later requests are held back.
    assert_reply(
        &client,
        b"SET a 1\r\nWAIT 1 0\r\nINCR a\r\nWAIT 1 0\r\n",
        "+OK\r\n",
    );
    assert_reply(&other, b"GET a\r\n", "$1\r\n1\r\n");
    (&client).write_all(b"INCR a\r\n").unwrap();
    let unblock = b"CLIENT UNBLOCK 1\r\n";
    assert_reply(&other, unblock, ":1\r\n");
    assert_reply(&client, b"", ":0\r\n:2\r\n");
    assert_reply(&other, b"CLIENT UNBLOCK 1 ERROR\r\n", ":1\r\n");
    assert_reply(
        &client,
        b"",
        "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n:3\r\n",
    );
    assert_reply(&other, unblock, ":0\r\n");
    assert_reply(
        &other,
        b"CLIENT UNBLOCK 1 NOW\r\n",
        "-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR\r\n",
    );
    // A client that disconnects during WAIT is removed.
    (&client).write_all(b"WAIT 1 0\r\n").unwrap();
    drop(client);
    while request_once(&other, b"CLIENT LIST ID 1\r\n") != "$0\r\n\r\n" {}
    // WAIT does not delay shutdown.
    assert_reply(&other, b"SET a 1\r\nWAIT 1 0\r\n", "+OK\r\n");
    member.stop();
    assert_eq!(read_to_end(&other), b":0\r\n");
}

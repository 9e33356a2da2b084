//! Tests of the Cache server's Redis connections over TCP.

mod memory;
mod wait;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use quorate_server_base::metrics::Registry;
use rustix::net::sockopt::set_socket_linger;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::*;

const LIMITS: Limits = Limits {
    clients: 4,
    key: 1 << 10,
    value: 1 << 20,
    request: 4 << 20,
    output: 1 << 20,
};

struct Member {
    address: SocketAddr,
    running: Running,
    stop: CancellationToken,
    runtime: tokio::runtime::Runtime,
}

impl Member {
    fn start(limits: Limits) -> Self {
        Self::start_with(None, limits)
    }

    fn start_with(cluster: Option<ClusterContext>, limits: Limits) -> Self {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let in_cluster = cluster.is_some();
        let options = Options {
            client_memory: crate::data::private_memory(),
            snapshots: None,
            cluster,
            jobs: job_channel().1,
            engine: quorate_cache_core::Settings {
                cluster: in_cluster,
                journal: in_cluster,
                ..quorate_cache_core::Settings::default()
            },
            limits,
            rss: None,
            acl: None,
            overlap: Default::default(),
            backends: Default::default(),
            tls: None,
            heartbeat: Heartbeat::default(),
            metrics: Metrics::new(&Registry::new()).unwrap(),
        };
        let stop = CancellationToken::new();
        let running = start(listener, options, stop.clone()).unwrap();
        Self {
            address,
            running,
            stop,
            runtime,
        }
    }

    fn client(&self) -> TcpStream {
        let client = TcpStream::connect(self.address).unwrap();
        client
            .set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        client
    }

    fn stop(self) {
        self.stop.cancel();
        self.runtime.block_on(self.running.join()).unwrap();
    }
}

/// Sends a request and checks the reply.
fn assert_reply(mut client: &TcpStream, request: &[u8], expected: &str) {
    client.write_all(request).unwrap();
    let mut reply = vec![0; expected.len()];
    client.read_exact(&mut reply).unwrap();
    assert_eq!(String::from_utf8_lossy(&reply), expected);
}

fn read_to_end(mut client: &TcpStream) -> Vec<u8> {
    let mut rest = Vec::new();
    client.read_to_end(&mut rest).unwrap();
    rest
}

#[test]
fn requests_are_answered_in_order_whatever_pieces_they_come_in() {
    let member = Member::start(LIMITS);
    let client = member.client();
    assert_reply(
        &client,
        b"SET a 1\r\nGET a\r\nINCR a\r\n",
        "+OK\r\n$1\r\n1\r\n:2\r\n",
    );
    let request = b"*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$5\r\nhello\r\n*2\r\n$3\r\nGET\r\n$1\r\nb\r\n";
    for byte in &request[..request.len() - 1] {
        (&client).write_all(&[*byte]).unwrap();
    }
    assert_reply(&client, b"\n", "+OK\r\n$5\r\nhello\r\n");
    member.stop();
}

#[test]
fn a_pipeline_with_large_replies_completes() {
    let member = Member::start(LIMITS);
    let client = member.client();
    let value = "x".repeat(64 << 10);
    let (length, set) = (value.len(), "*3\r\n$3\r\nSET\r\n$1\r\na\r\n");
    assert_reply(
        &client,
        format!("{set}${length}\r\n{value}\r\n").as_bytes(),
        "+OK\r\n",
    );
    let (count, reply) = (500, format!("${length}\r\n{value}\r\n"));
    let mut sender = client.try_clone().unwrap();
    let sending = std::thread::spawn(move || sender.write_all(&b"GET a\r\n".repeat(count)));
    let mut replies = vec![0; reply.len()];
    for _ in 0..count {
        (&client).read_exact(&mut replies).unwrap();
        assert!(replies == reply.as_bytes());
    }
    sending.join().unwrap().unwrap();
    member.stop();
}

#[test]
fn a_web_page_cannot_write() {
    let member = Member::start(LIMITS);
    let body = "Host: evil.example\r\nContent-Type: text/plain\r\n\r\nSET pwned 1\r\n";
    for method in ["POST", "PUT", "GET"] {
        let client = member.client();
        let _ = (&client).write_all(format!("{method} / HTTP/1.1\r\n{body}").as_bytes());
        let mut output = Vec::new();
        // Unread input turns the close into a reset.
        let _ = (&client).read_to_end(&mut output);
        assert!(!String::from_utf8_lossy(&output).contains("+OK"));
    }
    assert_reply(&member.client(), b"EXISTS pwned\r\n", ":0\r\n");
    member.stop();
}

#[test]
fn each_limit_has_an_error() {
    let member = Member::start(LIMITS);
    let client = member.client();
    let long = "k".repeat(LIMITS.key + 1);
    let expected_error = format!(
        "-ERR a key of {} bytes is longer than limits.maxKeyBytes ({})\r\n",
        long.len(),
        LIMITS.key
    );
    assert_reply(
        &client,
        format!("SET {long} 1\r\n").as_bytes(),
        &expected_error,
    );
    assert_reply(
        &client,
        format!("MULTI\r\nSET a 1\r\nSET {long} 1\r\nEXEC\r\n").as_bytes(),
        &format!(
            "+OK\r\n+QUEUED\r\n{expected_error}-EXECABORT Transaction discarded because of previous errors.\r\n"
        ),
    );
    assert_reply(
        &client,
        b"*2\r\n$3\r\nGET\r\n$9999999\r\n",
        "-ERR Protocol error: invalid bulk length\r\n",
    );
    assert_eq!(read_to_end(&client), b"");
    let others: Vec<_> = (0..LIMITS.clients).map(|_| member.client()).collect();
    others
        .iter()
        .for_each(|other| assert_reply(other, b"PING\r\n", "+PONG\r\n"));
    assert_eq!(
        read_to_end(&member.client()),
        b"-ERR max number of clients reached\r\n"
    );
    member.stop();
}

#[test]
fn shutdown_closes_connections_after_their_replies() {
    let member = Member::start(LIMITS);
    let (client, idle) = (member.client(), member.client());
    assert_reply(&idle, b"PING\r\n", "+PONG\r\n");
    assert_reply(&client, b"SET a 1\r\n", "+OK\r\n");
    member.stop();
    assert_eq!((read_to_end(&client), read_to_end(&idle)), (vec![], vec![]));
}

#[test]
fn replies_to_a_disconnected_client_do_not_leak() {
    let member = Member::start(LIMITS);
    let client = member.client();
    assert_reply(&client, b"SET secret hunter2\r\n", "+OK\r\n");
    // Many of these disconnect after their request is read and before the reply is sent.
    for _ in 0..200 {
        let gone = member.client();
        set_socket_linger(&gone, Some(Duration::ZERO)).unwrap();
        (&gone).write_all(b"GET secret\r\n").unwrap();
        drop(gone);
        assert_reply(&client, b"PING\r\n", "+PONG\r\n");
    }
    member.stop();
}

#[test]
fn client_reply_also_suppresses_server_commands() {
    let member = Member::start(LIMITS);
    let client = member.client();
    let requests = b"CLIENT REPLY OFF\r\nCLIENT LIST\r\nGET a\r\nCLIENT REPLY ON\r\n";
    assert_reply(&client, requests, "+OK\r\n");
    let requests = b"CLIENT REPLY SKIP\r\nCLIENT LIST\r\nPING\r\n";
    assert_reply(&client, requests, "+PONG\r\n");
    member.stop();
}

#[test]
fn clients_are_listed_and_killed() {
    let member = Member::start(LIMITS);
    let (client, other) = (member.client(), member.client());
    assert_reply(&other, b"CLIENT SETNAME other\r\n", "+OK\r\n");
    let address = other.local_addr().unwrap();
    assert_reply(
        &client,
        format!("CLIENT KILL ADDR {address}\r\n").as_bytes(),
        ":1\r\n",
    );
    assert_eq!(read_to_end(&other), b"");
    // The caller is skipped unless it passes SKIPME no.
    for (request, reply) in [
        ("CLIENT KILL 127.0.0.1:1", "-ERR No such client"),
        ("CLIENT KILL TYPE normal", ":0"),
        (
            "CLIENT KILL ID 0",
            "-ERR client-id should be greater than 0",
        ),
        ("CLIENT LIST TYPE pubsub", "$0\r\n"),
        ("CLIENT LIST TYPE none", "-ERR Unknown client type 'none'"),
        ("CLIENT LIST ID 1 x", "-ERR Invalid client ID"),
        ("CLIENT KILL ID 1 SKIPME no", ":1"),
    ] {
        assert_reply(
            &client,
            format!("{request}\r\n").as_bytes(),
            &format!("{reply}\r\n"),
        );
    }
    assert_eq!(read_to_end(&client), b"");
    let client = member.client();
    assert_reply(
        &client,
        b"CLUSTER INFO\r\n",
        "-ERR This instance has cluster support disabled\r\n",
    );
    member.stop();
}

#[test]
fn maxclients_and_library_names_are_reported() {
    let member = Member::start(LIMITS);
    let (client, other) = (member.client(), member.client());
    assert_reply(
        &client,
        b"CONFIG GET maxclients\r\nCONFIG SET maxclients 5\r\n",
        "*2\r\n$10\r\nmaxclients\r\n$1\r\n4\r\n-ERR CONFIG SET failed (possibly related to argument 'maxclients') - \
         can't set immutable config: it is set by limits.maxClients\r\n",
    );
    let named = b"CLIENT SETINFO lib-name go-redis\r\nCLIENT SETINFO LIB-VER 9.23.0\r\n";
    assert_reply(&other, named, "+OK\r\n+OK\r\n");
    (&client).write_all(b"CLIENT LIST\r\nQUIT\r\n").unwrap();
    let output = String::from_utf8(read_to_end(&client)).unwrap();
    let lines: Vec<_> = output
        .lines()
        .filter(|line| line.starts_with("id="))
        .collect();
    assert!(lines[0].ends_with(" resp=2 lib-name= lib-ver="), "{output}");
    assert!(
        lines[1].ends_with(" resp=2 lib-name=go-redis lib-ver=9.23.0"),
        "{output}"
    );
    member.stop();
}

#[test]
fn the_slow_log_has_arguments_but_no_passwords() {
    let member = Member::start(LIMITS);
    let client = member.client();
    let length = |expected: &str| assert_reply(&client, b"SLOWLOG LEN\r\n", expected);
    length(":0\r\n");
    assert_reply(
        &client,
        b"CONFIG SET slowlog-log-slower-than 0\r\nSLOWLOG RESET\r\n",
        "+OK\r\n+OK\r\n",
    );
    assert_reply(&client, b"SET a hello\r\nGET b\r\n", "+OK\r\n$-1\r\n");
    let refused = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
    assert_reply(&client, b"AUTH somebody hunter2\r\n", refused);
    assert_reply(
        &client,
        b"CONFIG SET slowlog-log-slower-than -1\r\n",
        "+OK\r\n",
    );
    // RESET, SET and GET; nothing is slow any more by the time CONFIG is answered.
    length(":3\r\n");
    (&client).write_all(b"SLOWLOG GET 2\r\nQUIT\r\n").unwrap();
    let output = String::from_utf8(read_to_end(&client)).unwrap();
    let (get, set) = (
        output.find("$3\r\nGET\r\n$1\r\nb\r\n"),
        output.find("hello"),
    );
    assert!(get.is_some() && get < set, "{output}");
    let from = client.local_addr().unwrap().to_string();
    assert!(
        output.contains(&from) && !output.contains("hunter2"),
        "{output}"
    );
    member.stop();
}

#[test]
fn evictions_and_expirations_are_exported_under_both_names() {
    let registry = Registry::new();
    let mut report = super::Report::default();
    (report.statistics.evicted, report.statistics.expired) = (3, 5);
    Metrics::new(&registry).unwrap().publish(&report);
    let text = quorate_server_base::metrics::text(&registry).unwrap();
    for line in [
        "quorate_cache_evicted_keys_total 3",
        "quorate_cache_expired_keys_total 5",
    ] {
        assert!(text.lines().any(|found| found == line), "{line}: {text}");
    }
}

#[test]
fn info_in_a_transaction_has_the_servers_sections() {
    let member = Member::start(LIMITS);
    assert_reply(
        &member.client(),
        b"MULTI\r\nINFO cluster\r\nEXEC\r\n",
        "+OK\r\n+QUEUED\r\n*1\r\n$30\r\n# Cluster\r\ncluster_enabled:0\r\n\r\n",
    );
    member.stop();
}

#[test]
fn memory_stats_reports_fragmentation() {
    let member = Member::start(LIMITS);
    let client = member.client();
    assert_reply(&client, b"MEMORY STATS\r\nQUIT\r\n", "*20\r\n");
    let fields = String::from_utf8(read_to_end(&client)).unwrap();
    assert!(fields.contains("\r\nfragmentation\r\n$"), "{fields}");
    member.stop();
}

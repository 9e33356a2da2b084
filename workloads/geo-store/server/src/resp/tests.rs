//! Tests of the Redis front end against a real replication state machine.

use std::collections::BTreeSet;

use quorate_geo_store_core::api::MAX_VALUE_BYTES;
use quorate_member_runtime::resp::Handler;
use quorate_resp::Parser;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;
use crate::testing::TestMember;

/// A connection without a socket.
struct TestClient {
    session: Session,
    parser: Parser,
    member: TestMember,
}

impl TestClient {
    async fn connect(password: Option<&'static str>) -> Self {
        let member = TestMember::start().await;
        let password = password.map(|it| -> quorate_resp::PasswordCheck {
            std::sync::Arc::new(move |given| given == Some(it.as_bytes()))
        });
        Self {
            session: Server::new(member.handle.clone(), password).session(),
            parser: Parser::new(Limits::UNAUTHENTICATED),
            member,
        }
    }

    /// Sends inline commands. Returns the replies, with a space for each line end.
    async fn send(&mut self, lines: &str) -> String {
        self.send_bytes(format!("{lines}\r\n").as_bytes()).await
    }

    async fn send_bytes(&mut self, mut input: &[u8]) -> String {
        let mut replies = String::new();
        loop {
            let mut output = Vec::new();
            let consumed = self
                .session
                .process(&mut self.parser, input, &mut output)
                .await;
            replies += &String::from_utf8_lossy(&output);
            input = &input[consumed..];
            if consumed == 0 {
                return replies.replace("\r\n", " ").trim_end().to_owned();
            }
        }
    }

    async fn check(&mut self, script: &[(&str, &str)]) {
        for (command, start) in script {
            let reply = self.send(command).await;
            assert!(reply.starts_with(start), "{command}: {reply}");
        }
    }
}

fn encode(args: &[&str]) -> Vec<u8> {
    let bulks = args.iter().map(|it| format!("${}\r\n{it}\r\n", it.len()));
    format!("*{}\r\n{}", args.len(), bulks.collect::<String>()).into()
}

fn redis_replies() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("redis_replies.txt").lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_once(" => ").unwrap())
}

#[tokio::test]
async fn replies_are_those_of_redis() {
    let (mut client, mut differences) = (TestClient::connect(None).await, Vec::new());
    for (command, expected) in redis_replies() {
        let reply = client.send(command).await;
        if reply != expected {
            differences.push(format!("{command} => {reply}, not {expected}"));
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
}

#[tokio::test]
async fn a_pipeline_gets_the_same_replies() {
    let (commands, expected): (Vec<_>, Vec<_>) = redis_replies().unzip();
    let replies = TestClient::connect(None)
        .await
        .send(&commands.join("\r\n"))
        .await;
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(words(&replies), words(&expected.join(" ")));
}

#[tokio::test]
async fn what_cannot_be_honoured_is_refused_and_changes_nothing() {
    let mut client = TestClient::connect(None).await;
    client
        .check(&[
            ("SET k v", "+OK"),
            ("LREMAT k 0 v", "-ERR unknown command"),
            ("KEYVERSION k", "-ERR unknown command"),
            (
                "EVAL \"redis.call('del', 'k') while true do end\" 0",
                "-ERR Script ran for more than 1s",
            ),
            (
                "EVAL_RO \"redis.call('del', 'k')\" 0",
                "-ERR Write commands",
            ),
            ("SCRIPT LOAD (", "-ERR Error compiling"),
            ("CONFIG SET save 1", "-ERR unknown subcommand"),
            ("CLIENT REPLY OFF", "-ERR unknown subcommand"),
            ("COMMAND COUNT", "-ERR unknown subcommand"),
            ("SELECT 255", "-ERR DB index"),
            ("SSCAN s 5", "-ERR invalid cursor"),
            ("SCAN 65536", "-ERR invalid cursor"),
            (
                "MULTI\r\nDEL k\r\nINFO",
                "+OK +QUEUED -ERR INFO is not allowed",
            ),
            ("EXEC", "-EXECABORT"),
            ("CONSISTENCY WRITE all READ all", "-ERR syntax error"),
            ("CONSISTENCY", "*4 $5 write $6 quorum $4 read $3 one"),
            ("CONSISTENCY read QUORUM write one", "+OK"),
            ("CONSISTENCY", "*4 $5 write $3 one $4 read $6 quorum"),
        ])
        .await;
    let large = "x".repeat(MAX_VALUE_BYTES + 1);
    for args in [
        &["SET", "k", &large][..],
        &["MSET", "k", "w", "l", &large],
        &["DEL", "k", &large],
    ] {
        let reply = client.send_bytes(&encode(args)).await;
        assert!(
            reply.starts_with("-ERR") && reply.contains("bytes"),
            "{reply}"
        );
    }
    assert_eq!(client.send("GET k\r\nTTL k").await, "$1 v :-1");
}

#[tokio::test]
async fn a_loaded_script_is_stored_and_hkeys_ignores_the_size_of_values() {
    let mut client = TestClient::connect(None).await;
    let sha = client.send("SCRIPT LOAD return(7)").await.split_off(4);
    client.session = Server::new(client.member.handle.clone(), None).session();
    assert_eq!(
        client
            .send(&format!("DBSIZE\r\nFLUSHALL\r\nEVALSHA {sha} 0"))
            .await,
        ":0 +OK :7"
    );
    for field in 0..10 {
        client
            .send_bytes(&encode(&[
                "HSET",
                "h",
                &field.to_string(),
                &"x".repeat(MAX_VALUE_BYTES),
            ]))
            .await;
    }
    client.check(&[("HKEYS h", "*10 $1 0")]).await;
}

#[tokio::test]
async fn clients_authenticate_and_choose_resp3() {
    let mut client = TestClient::connect(Some("secret")).await;
    client
        .check(&[
            ("SET k v", "-NOAUTH"),
            ("INFO", "-NOAUTH"),
            ("AUTH wrong", "-WRONGPASS"),
            ("HELLO 3 AUTH default secret SETNAME me", "%7 $6 server"),
            ("CLIENT GETNAME", "$2 me"),
            ("GET k", "_"),
            ("SADD s a\r\nSMEMBERS s", ":1 ~1 $1 a"),
            ("HSET h a 1\r\nHGETALL h", ":1 %1 $1 a $1 1"),
            ("INFO persistence", "=30 txt:# Persistence loading:0"),
        ])
        .await;
}

#[tokio::test]
async fn a_pipeline_of_large_replies_is_answered_one_at_a_time_and_runs_each_command_once() {
    let mut client = TestClient::connect(None).await;
    let value = "x".repeat(300_000);
    client.send_bytes(&encode(&["SET", "large", &value])).await;
    // Small replies raise the batch limit. The last command is incomplete.
    client.send(&"GET small\r\n".repeat(100)).await;
    let pair = [encode(&["INCR", "count"]), encode(&["GET", "large"])].concat();
    let input = [&pair.repeat(8)[..], b"*2\r\n$3\r\nGET\r\n$5\r\nco"].concat();
    let mut rest = &input[..];
    for count in 1..=8 {
        let mut output = Vec::new();
        let consumed = client
            .session
            .process(&mut client.parser, rest, &mut output);
        rest = &rest[consumed.await..];
        assert!(output == format!(":{count}\r\n$300000\r\n{value}\r\n").into_bytes());
    }
    assert_eq!(
        client.send_bytes(&[rest, b"unt\r\n"].concat()).await,
        "$1 8"
    );
}

#[tokio::test]
async fn writes_with_large_replies_run_once_and_in_order() {
    let mut client = TestClient::connect(None).await;
    let values = ["a", "b", "c", "d"].map(|it| it.repeat(200_000));
    for value in &values {
        client.send_bytes(&encode(&["RPUSH", "l", value])).await;
    }
    let commands = "LPOP l\r\nLLEN l\r\nMULTI\r\nINCR n\r\nLPOP l\r\nEXEC\r\nRPOP l\r\nPING";
    let [a, b, _, d] = &values;
    let expected =
        format!("$200000 {a} :3 +OK +QUEUED +QUEUED *2 :1 $200000 {b} $200000 {d} +PONG");
    assert!(client.send(commands).await == expected);
    assert_eq!(client.send("LLEN l\r\nGET n").await, ":1 $1 1");
}

#[tokio::test]
async fn a_command_in_a_pipeline_of_its_own_never_overtakes_a_read_of_its_key() {
    let mut client = TestClient::connect(None).await;
    let mut queue = |line: &str| {
        let request = quorate_resp::Request::of(line.split(' ').map(str::as_bytes));
        let spec = quorate_geo_store_core::redis::Spec::lookup(request.args()).unwrap();
        client.session.queue_alone(spec, request.args())
    };
    for (line, is_queued) in [
        ("incr a", true),
        ("get b", true),
        ("set b 1", true),
        ("incr a", true),
        ("set b 2", false),
        ("del c d", false),
        ("lpop c", true),
        ("get a", true),
        ("llen c", false),
    ] {
        assert_eq!(queue(line), is_queued, "{line}");
    }
}

#[tokio::test]
async fn scans_return_everything_once_and_large_replies_are_bounded() {
    let mut client = TestClient::connect(None).await;
    let names: Vec<_> = (0..1500).map(|number| format!("name{number}")).collect();
    let pairs: Vec<_> = names.iter().map(|name| format!("{name} v")).collect();
    let filled = format!(
        "MSET {0}\r\nHSET h {0}\r\nSADD s {1}",
        pairs.join(" "),
        names.join(" ")
    );
    assert_eq!(client.send(&filled).await, "+OK :1500 :1500");
    for command in ["SCAN", "SSCAN s", "HSCAN h"] {
        let (mut cursor, mut found, mut pages) = ("0".to_owned(), Vec::new(), 0);
        while pages == 0 || cursor != "0" {
            let reply = client.send(&format!("{command} {cursor} COUNT 100")).await;
            cursor = reply.split(' ').nth(2).unwrap().to_owned();
            found.extend(
                reply
                    .split(' ')
                    .filter(|it| it.starts_with("name"))
                    .map(str::to_owned),
            );
            pages += 1;
        }
        assert!(pages > 1 && found.len() == names.len(), "{command}");
        assert_eq!(BTreeSet::from_iter(&found), BTreeSet::from_iter(&names));
    }
    client
        .send_bytes(&encode(&["SET", "large", &"x".repeat(MAX_VALUE_BYTES)]))
        .await;
    client.session = Server::new(client.member.handle.clone(), None).session();
    let reply = client.send(&format!("MGET{}", " large".repeat(5000))).await;
    assert!(reply.starts_with("-ERR the reply exceeds"));
}

#[tokio::test]
async fn random_arguments_get_a_reply_and_keep_the_connection() {
    let mut client = TestClient::connect(None).await;
    let script: Vec<Vec<_>> = redis_replies()
        .map(|it| it.0.split(' ').collect())
        .collect();
    let (words, mut rng) = (script.concat(), fastrand::Rng::with_seed(1));
    for _ in 0..1000 {
        let mut args = rng.choice(&script).unwrap().clone();
        args.truncate(rng.usize(1..=args.len()));
        args.extend((0..rng.usize(..4)).map(|_| rng.choice(&words).unwrap()));
        let reply = client
            .send_bytes(
                &[
                    encode(&args),
                    encode(&["DISCARD"]),
                    encode(&["ECHO", "end"]),
                ]
                .concat(),
            )
            .await;
        assert!(
            reply.ends_with(" $3 end") && !reply.contains("unexpected"),
            "{args:?}: {reply}"
        );
    }
}

#[tokio::test]
async fn the_listener_limits_connections_and_closes_on_malformed_input() {
    let member = TestMember::start().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = Server::new(member.handle.clone(), None);
    tokio::spawn(server.serve(listener, None, 1, CancellationToken::new()));
    let read_all = async |stream: &mut TcpStream| {
        let mut replies = String::new();
        stream.read_to_string(&mut replies).await.unwrap();
        replies
    };
    let mut first = TcpStream::connect(address).await.unwrap();
    let mut second = TcpStream::connect(address).await.unwrap();
    assert_eq!(
        read_all(&mut second).await,
        "-ERR max number of clients reached\r\n"
    );
    first
        .write_all(b"INCR n\r\n*1\r\n$99999999999\r\nINCR n\r\n")
        .await
        .unwrap();
    assert_eq!(
        read_all(&mut first).await,
        ":1\r\n-ERR Protocol error: invalid bulk length\r\n"
    );
}

#[tokio::test]
async fn strict_isolation_refuses_a_transaction_that_would_run_key_by_key() {
    let mut client = TestClient::connect(None).await;
    let member = &client.member;
    member
        .wait_for(|it| it.status.unmigrated_partitions == 0)
        .await;
    let server = Server::new(member.handle.clone(), None);
    client.session = server.with_strict_isolation(true).session();
    client
        .check(&[
            ("MULTI\r\nSET a 1\r\nDBSIZE", "+OK +QUEUED +QUEUED"),
            ("EXEC", "-CROSSSLOT"),
            ("MSET b 1 c 2\r\nDBSIZE\r\nGET a", "+OK :2 $-1"),
        ])
        .await;
}

#[tokio::test]
async fn two_regions_refuse_what_promises_one_winner() {
    let flags = "--free-space-reserve-bytes=0 --single-winner=true";
    let [member, _other] = TestMember::start_regions(["eu", "us"], flags).await;
    let mut client = TestClient {
        session: Server::new(member.handle.clone(), None).session(),
        parser: Parser::new(Limits::UNAUTHENTICATED),
        member,
    };
    const REFUSED: &str = "-ERR this request promises one winner";
    client
        .check(&[
            ("SET k v NX", REFUSED),
            ("BLPOP l 0", REFUSED),
            ("WATCH k", REFUSED),
            ("MULTI\r\nSET k v", "+OK +QUEUED"),
            ("EXEC", REFUSED),
            // `DBSIZE` makes it run key by key.
            (
                "EVAL \"redis.call('dbsize') redis.call('set', 'k', 'v')\" 0",
                REFUSED,
            ),
            ("EXISTS k", ":0"),
            ("SCRIPT LOAD \"return 1\"", "$40"),
        ])
        .await;
}

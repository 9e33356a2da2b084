//! Tests of blocking pops, Pub/Sub and `INFO`, over sockets.

use std::time::Duration;

use quorate_resp::frame::Scanner;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::*;
use crate::testing::TestMember;

const DEADLINE: Duration = Duration::from_secs(60);

struct Socket(TcpStream, Vec<u8>);

async fn connect() -> (TestMember, [Socket; 4]) {
    let member = TestMember::start().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = Server::new(member.handle.clone(), None);
    tokio::spawn(server.serve(listener, None, 4, CancellationToken::new()));
    let open = async || Socket(TcpStream::connect(address).await.unwrap(), Vec::new());
    let sockets = [open().await, open().await, open().await, open().await];
    (member, sockets)
}

impl Socket {
    async fn send(&mut self, lines: &str) {
        let lines = format!("{lines}\n");
        self.0.write_all(lines.as_bytes()).await.unwrap();
    }

    /// The next reply, with a space for each line end. It is empty if the connection has closed.
    async fn read(&mut self) -> String {
        loop {
            if let Some(length) = Scanner::default().scan(&self.1).unwrap() {
                let reply = String::from_utf8(self.1.drain(..length).collect()).unwrap();
                return reply.trim_end().replace("\r\n", " ");
            }
            let read = timeout(DEADLINE, self.0.read_buf(&mut self.1)).await;
            if read.unwrap().unwrap() == 0 {
                return String::new();
            }
        }
    }

    async fn check(&mut self, script: &[(&str, &str)]) {
        for (command, start) in script {
            self.send(command).await;
            let reply = self.read().await;
            assert!(reply.starts_with(start), "{command}: {reply}");
        }
    }

    async fn wait_info(&mut self, text: &str) {
        let shown = async {
            loop {
                self.send("INFO").await;
                if self.read().await.contains(text) {
                    break;
                }
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(DEADLINE, shown).await.expect(text);
    }
}

#[tokio::test]
async fn blocked_clients_are_served_in_order_and_one_that_has_left_takes_nothing() {
    let (_member, [mut writer, mut gone, mut first, mut second]) = connect().await;
    gone.send("BLPOP q 0").await;
    writer.wait_info("blocked_clients:1").await;
    first.send("BLMOVE q taken LEFT LEFT 0\nLLEN taken").await;
    writer.wait_info("blocked_clients:2").await;
    second.send("BLPOP q 0").await;
    writer.wait_info("blocked_clients:3").await;
    drop(gone);
    writer
        .wait_info("connected_clients:3 blocked_clients:2")
        .await;
    writer.check(&[("RPUSH q a b", ":2")]).await;
    assert_eq!(first.read().await, "$1 a");
    assert_eq!(first.read().await, ":1");
    assert_eq!(second.read().await, "*2 $1 q $1 b");
}

#[tokio::test]
async fn a_pop_blocks_only_until_its_timeout_and_never_in_a_transaction() {
    let (_member, [mut client, mut writer, ..]) = connect().await;
    let script = [
        ("BRPOPLPUSH q r 0.01", "*-1"),
        ("BLPOP q -1", "-ERR timeout is negative"),
        ("BLPOP q x", "-ERR timeout is not a float"),
        ("BLPOP q inf", "-ERR timeout is out of range"),
        ("BLPOP q", "-ERR wrong number"),
        ("MULTI", "+OK"),
        ("BRPOP q 0", "+QUEUED"),
        ("EXEC", "*1 *-1"),
        ("HELLO 3", "%7"),
        ("SELECT 2\nBZPOPMAX y z 9e15", "+OK"),
    ];
    client.check(&script).await;
    let script = [
        ("SELECT 2", "+OK"),
        ("ZADD z 1 a 2.5 b", ":2"),
        ("SET k v EX 999", "+OK"),
        ("BLPOP k 0", "-WRONGTYPE"),
    ];
    writer.check(&script).await;
    assert_eq!(client.read().await, "*3 $1 z $1 b ,2.5");
    writer.wait_info("db2:keys=2,expires=1,").await;
    writer.check(&[("DEL k", ":1")]).await;
    writer.wait_info("db2:keys=1,expires=0,").await;
}

#[tokio::test]
async fn subscribers_receive_messages_until_they_unsubscribe_or_leave() {
    let (_member, [mut writer, mut old, mut new, _]) = connect().await;
    let script = [
        ("SUBSCRIBE ab", "*3 $9 subscribe $2 ab :1"),
        ("PING", "*2 $4 pong $0"),
        ("GET k", "-ERR Can't execute 'get'"),
    ];
    old.check(&script).await;
    new.check(&[("HELLO 3", "%7"), ("PSUBSCRIBE a*", ">3"), ("GET k", "_")])
        .await;
    writer
        .check(&[("PUBLISH b x", ":0"), ("PUBLISH ab y", ":2")])
        .await;
    assert_eq!(old.read().await, "*3 $7 message $2 ab $1 y");
    assert_eq!(new.read().await, ">4 $8 pmessage $2 a* $2 ab $1 y");
    old.check(&[
        ("UNSUBSCRIBE", "*3 $11 unsubscribe $2 ab :0"),
        ("GET k", "$-1"),
    ])
    .await;
    drop(new);
    writer
        .wait_info("pubsub_channels:0 pubsub_patterns:0")
        .await;
}

#[tokio::test]
async fn a_subscriber_that_falls_behind_is_disconnected() {
    let (member, [mut other, mut slow, ..]) = connect().await;
    slow.check(&[("SUBSCRIBE c", "*3")]).await;
    let message = quorate_geo_store_core::redis::Publication {
        channel: "c".into(),
        payload: vec![0; 1 << 20].into(),
    };
    // The connection's task cannot run meanwhile.
    (0..33).for_each(|_| member.handle.channels().deliver(&message));
    assert_eq!(slow.read().await, "");
    other.wait_info("limit_disconnections:1").await;
}

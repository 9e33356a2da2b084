//! Transcripts through the Redis Cluster proxy. In them, `|` stands for CRLF.

use super::*;

const NODES: &str = "id m-0:6379@6379,m-0 master\n";
const LOCAL_NODES: &str = "id 127.0.0.1:7@7,127.0.0.1 master\n";

fn bulk(text: &str) -> String {
    format!("${}|{text}|", text.replace('|', "\r\n").len())
}

/// Checks what the client receives, when the replies arrive at once and byte by byte.
async fn check(requests: &str, replies: &str, expected: &str) {
    let [requests, replies] = [requests, replies].map(|text| text.replace('|', "\r\n"));
    for chunk in [1, 4096] {
        let ((mut client, near), (far, mut member)) =
            (tokio::io::duplex(chunk), tokio::io::duplex(chunk));
        let client = async {
            client.write_all(requests.as_bytes()).await.unwrap();
            client.shutdown().await.unwrap();
            let mut received = String::new();
            client.read_to_string(&mut received).await.unwrap();
            assert_eq!(received.replace("\r\n", "|"), expected, "{requests}");
        };
        let member = async {
            let mut received = String::new();
            member.read_to_string(&mut received).await.unwrap();
            assert_eq!(received, requests);
            member.write_all(replies.as_bytes()).await.unwrap();
            drop(member);
        };
        tokio::join!(relay(near, far, &|_| Ok(7)), client, member)
            .0
            .unwrap();
    }
}

#[tokio::test]
async fn addresses_are_rewritten() {
    for (request, reply) in [
        ("get a|", "-MOVED 1 HOST:PORT|"),
        ("get a|", "-ASK 1 HOST:PORT|"),
        (
            "*2|$7|CLUSTER|$5|Slots|",
            "*1|*3|:0|:6379|*4|$LEN|HOST|:PORT|$3|m-0|*0|",
        ),
        (
            "cluster shards|",
            "*1|%1|$5|nodes|*1|%3|$2|ip|$LEN|HOST|$8|endpoint|$LEN|HOST|$4|port|:PORT|",
        ),
        (
            "multi|get a|role|exec|",
            "+OK|+QUEUED|+QUEUED|*2|$3|m-0|*3|$5|slave|$LEN|HOST|:PORT|",
        ),
    ] {
        let at = |host: &str, port| {
            reply
                .replace("LEN", &host.len().to_string())
                .replace("HOST", host)
                .replace("PORT", port)
        };
        for host in ["m-0", "fd00::1"] {
            check(request, &at(host, "6379"), &at("127.0.0.1", "7")).await;
        }
    }
    let info = |host, port| {
        let text =
            format!("txt:master_host:{host}|master_port:{port}|slave0:ip={host},port={port},a=b|");
        bulk(&text).replace('$', "=")
    };
    check("info|", &info("m-0", 6379), &info("127.0.0.1", 7)).await;
}

#[tokio::test]
async fn replies_stay_matched_to_requests() {
    let (value, local) = (bulk(NODES), bulk(LOCAL_NODES));
    for (requests, replies) in [
        ("|*0|get a|lpop a 1|", "$-1|*-1|"),
        ("get a|", "$19|-MOVED 1 m-0:6379||"),
        ("lrange a 0 2|", "*3|$9|subscribe|$1|a|$1|1|"),
        ("subscribe a b|", "-NOPERM|"),
        ("unsubscribe|", "*3|$11|unsubscribe|$-1|:0|"),
        (
            "subscribe a b|psubscribe c|ping|unsubscribe|punsubscribe|",
            "*3|$9|subscribe|$1|a|:1|*3|$9|subscribe|$1|b|:2|*3|$10|psubscribe|$1|c|:3|\
             *3|$7|message|$1|a|$1|x|*2|$4|pong|$0||\
             *3|$11|unsubscribe|$1|a|:2|*3|$11|unsubscribe|$1|b|:1|*3|$12|punsubscribe|$1|c|:0|",
        ),
        (
            "ssubscribe a|",
            "*3|$10|ssubscribe|$1|a|:1|*3|$12|sunsubscribe|$1|a|:0|",
        ),
        (
            "subscribe a|reset|keys *|",
            "*3|$9|subscribe|$1|a|:1|+RESET|*0|",
        ),
        (
            "hello 3|subscribe a|keys *|",
            "%0|>3|$9|subscribe|$1|a|:1|*1|$7|message|>2|$10|invalidate|_|",
        ),
        ("monitor|", "+OK|+1.5 [0 lua] \"get\"|"),
        ("client reply skip|get a|client reply skip|get a|", ""),
        (
            "client reply off|get a|cluster nodes|client reply on|",
            "+OK|",
        ),
        ("multi|cluster nodes|discard|", "+OK|+QUEUED|+OK|"),
    ] {
        check(
            &format!("{requests}get a|cluster nodes|get a|"),
            &format!("{replies}{value}{value}{value}"),
            &format!("{replies}{value}{local}{value}"),
        )
        .await;
    }
}

#[tokio::test]
async fn values_are_unchanged_when_the_order_is_unknown() {
    let replies = format!("-NOPERM 'client'|{}", bulk(NODES).repeat(3));
    check(
        "client reply skip|get a|get a|cluster nodes|",
        &replies,
        &replies,
    )
    .await;
}

#[tokio::test]
async fn a_blocked_client_that_leaves_is_disconnected() {
    let (far, _member) = tokio::io::duplex(64);
    let client = tokio::io::join(&b"blpop a 0\r\n"[..], tokio::io::sink());
    relay(client, far, &|_| Ok(7)).await.unwrap();
}

#[tokio::test]
async fn the_member_reports_a_malformed_request() {
    check("*1|x|", "-ERR Protocol error|", "-ERR Protocol error|").await;
}

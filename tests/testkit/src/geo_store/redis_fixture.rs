//! A GeoStore with Redis's data in the release fixtures: sorted sets, lists, HyperLogLogs, a script
//! and keys with hash tags. It has more members than replicas, so each key is on only some of them.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::Up;
use crate::command::redis;
use crate::fixture_case::Case;

const TAGS: usize = 6;
/// The digest of the script `return 1`.
const SCRIPT: &str = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

pub(crate) fn case() -> Case {
    Case {
        kind: "GeoStore",
        name: "redis",
        binaries: &["quorate-geo-store"],
        spec: json!({
            "regions": [{ "name": "eu", "members": 3, "replicationFactor": 2 }], "allowMultipleWinners": true,
        }),
        write,
        read,
        read_restorable: Some(read),
        may_gain_fields: false,
        open_work: None,
    }
}

pub(super) fn redis_urls(up: &Up, case: &Case) -> Result<Vec<String>> {
    let url = |endpoint: &String| {
        let (host, _) = endpoint.strip_prefix("http://")?.rsplit_once(':')?;
        Some(format!("redis://{host}:6379"))
    };
    let urls: Option<_> = case.endpoints(up)?.iter().map(url).collect();
    urls.context("expected http:// URLs")
}

/// These commands for each hash tag, which `{}` stands for.
fn for_each_tag(commands: &[&str]) -> Vec<String> {
    let tagged = |tag| {
        commands
            .iter()
            .map(move |it| it.replace("{}", &format!("{{event{tag}}}")))
    };
    (0..TAGS).flat_map(tagged).collect()
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let mut commands = for_each_tag(&[
        "INCRBY {}:sold 3",
        "SADD {}:buyers ann bob eve",
        "SREM {}:buyers bob",
        "HSET {}:details name gala seats 10",
        "SET {}:hold ann PXAT 7000000000000",
        "SET {}:deleted once",
        "DEL {}:deleted",
        "ZADD {}:bids 3 ann -1.5 bob 3 eve inf max 9 removed",
        "ZINCRBY {}:bids 0.25 bob",
        "ZREM {}:bids removed",
        "RPUSH {}:queue b c popped",
        "LPUSH {}:queue a",
        "RPOP {}:queue",
    ]);
    let untagged = [
        "ZADD scores 2 b 1 a",
        "PFADD visitors a b c",
        "INCRBYFLOAT price 1.25",
        "SCRIPT LOAD 'return 1'",
        "SELECT 3",
        "SET {event0}:sold other",
    ];
    commands.extend(untagged.map(String::from));
    redis(&redis_urls(up, case)?[0], &commands).map(drop)
}

/// Reads through every member. All must agree.
fn read(up: &Up, case: &Case) -> Result<Value> {
    let mut commands = for_each_tag(&[
        "MGET {}:sold {}:hold {}:deleted",
        "PEXPIRETIME {}:hold",
        "SMISMEMBER {}:buyers ann bob eve",
        "HMGET {}:details name seats",
        "ZCARD {}:bids",
        "ZRANGE {}:bids 0 -1 WITHSCORES",
        "ZRANGEBYSCORE {}:bids 0 5",
        "LLEN {}:queue",
        "LRANGE {}:queue 0 -1",
    ]);
    let untagged = [
        "DBSIZE",
        "ZRANGE scores 0 -1",
        "PFCOUNT visitors",
        "GET price",
        &format!("EVALSHA {SCRIPT} 0"),
        "SELECT 3",
        "GET {event0}:sold",
    ];
    commands.extend(untagged.map(String::from));
    let urls = redis_urls(up, case)?;
    let replies = redis(&urls[0], &commands)?;
    for url in &urls[1..] {
        let other = redis(url, &commands)?;
        ensure!(other == replies, "{url} has {other}, not {replies}");
    }
    Ok(replies)
}

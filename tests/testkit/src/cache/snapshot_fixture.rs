//! A persistent Cache in the release fixtures: every data type, two databases and an expiry time.

use anyhow::Result;
use serde_json::{Value, json};

use crate::Up;
use crate::command::redis;
use crate::fixture_case::Case;

pub(crate) fn case() -> Case {
    Case {
        kind: "Cache",
        name: "persistent",
        binaries: &["quorate-cache"],
        spec: json!({ "memory": "64Mi", "persistence": {} }),
        write: |up, case| write_to(&case.endpoints(up)?[0]),
        read,
        read_restorable: Some(read),
        may_gain_fields: false,
        open_work: None,
    }
}

pub(super) fn write_to(url: &str) -> Result<()> {
    let commands = [
        r#"SET string "\x00\xff""#,
        "SET expires soon PXAT 7000000000000",
        "INCRBY counter 7",
        "HSET hash a 1 b 2",
        // Over 1 MiB, a collection has another layout.
        r#"EVAL "for i = 1, 300 do redis.call('HSET', KEYS[1], i, string.rep(i % 10, 4000)) end" 1 large"#,
        "RPUSH list a b c",
        "SADD set a b",
        "ZADD zset 1.5 a -inf b 3 c",
        "PFADD visitors a b c",
        "XADD stream 1-1 a 1",
        "XADD stream 2-1 b 2",
        "XADD stream 3-1 c 3",
        "XGROUP CREATE stream readers 0",
        "XREADGROUP GROUP readers ann COUNT 2 STREAMS stream >",
        "XACK stream readers 1-1",
        "XDEL stream 3-1",
        "SELECT 3",
        "SET string other",
    ];
    redis(url, &commands).map(drop)
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    read_from(&case.endpoints(up)?[0])
}

pub(super) fn read_from(url: &str) -> Result<Value> {
    let commands = [
        "DBSIZE",
        "MGET string expires counter",
        "PEXPIRETIME expires",
        "HMGET hash a b",
        "HLEN large",
        r#"EVAL "local all = {} for i = 1, 300 do all[i] = redis.call('HGET', KEYS[1], i) end return redis.sha1hex(table.concat(all))" 1 large"#,
        "LRANGE list 0 -1",
        "SMISMEMBER set a b c",
        "ZRANGE zset 0 -1 WITHSCORES",
        "PFCOUNT visitors",
        "XRANGE stream - +",
        "XPENDING stream readers",
        "XINFO GROUPS stream",
        "SELECT 3",
        "GET string",
    ];
    redis(url, &commands)
}

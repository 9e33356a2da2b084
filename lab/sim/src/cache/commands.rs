//! Templates of the Redis commands that accompany a simulated write.
//!
//! Templates are separated by semicolons. `A` and `B` stand for a key's two companions, and `#` for a
//! random digit.

use fastrand::Rng;
use quorate_resp::Request;

/// The commands of one data type.
pub struct DataType {
    /// Together they read a whole value.
    pub contents: &'static str,
    /// Whether the order of the elements in a reply is defined.
    pub is_ordered: bool,
    /// Reads that every member must answer alike.
    pub queries: &'static str,
    /// A write that adds elements. It is the most frequent, so that values grow.
    pub add: &'static str,
    /// Writes, blocking commands, and reads whose replies depend on the member.
    pub others: &'static str,
}

pub static TYPES: [DataType; 7] = [
    DataType {
        contents: "GET A",
        is_ordered: true,
        queries: "MGET A B;STRLEN A;GETRANGE A # -1;GETBIT A 1#;BITCOUNT A # 1# BIT;BITPOS A 1 #;\
            BITFIELD_RO A GET i7 #;EXISTS A B",
        add: "APPEND A #",
        others: "SET A # KEEPTTL;SET A # NX;SET A # XX GET;SETNX A #;GETSET A #;MSET A # B #;\
            MSETNX A # B #;INCRBY A #;DECR A;INCRBYFLOAT A 0.#;SETRANGE A # ##;SETBIT A 1# 1;\
            BITOP XOR A A B;BITOP NOT A B;BITFIELD A INCRBY u5 # #;GETDEL A;GETEX A EX 9###;\
            MSETEX 2 A # B # KEEPTTL;DELIFEQ A #;BITFIELD A OVERFLOW SAT SET i4 # 1#;\
            GETEX A PERSIST;SETEX A 9### #",
    },
    DataType {
        contents: "LRANGE A 0 -1",
        is_ordered: true,
        queries: "LLEN A;LINDEX A #;LPOS A # RANK -1 COUNT #;LPOS A #;TYPE A;\
            SORT_RO A LIMIT 1 # DESC",
        add: "RPUSH A # # # #",
        others: "LPUSH A # # #;LPUSHX A #;LPOP A;RPOP A #;LSET A -# #;LINSERT A BEFORE # #;\
            LREM A -# #;LREM A # #;LTRIM A 1 #;LMOVE A B LEFT RIGHT;RPOPLPUSH A A;\
            LMPOP 2 A B RIGHT;BLPOP A 0;BRPOP A B 0;BLMOVE A B RIGHT LEFT 0;\
            BLMPOP 0 1 A LEFT COUNT 1#;SORT A DESC STORE B;SORT A ALPHA LIMIT 1 1# STORE A",
    },
    DataType {
        contents: "HGETALL A",
        is_ordered: false,
        queries: "HGET A #;HMGET A # # ##;HLEN A;HEXISTS A #;HSTRLEN A #;HKEYS A;HVALS A;\
            HPEXPIRETIME A FIELDS 3 # # ##",
        add: "HSET A # ### ## #",
        others: "HSETNX A # #;HMSET A # #;HDEL A # # ##;HINCRBY A # 1#;HINCRBYFLOAT A # 0.#;\
            HRANDFIELD A # WITHVALUES;HRANDFIELD A -#;HSCAN A 0 MATCH #* COUNT 1#;\
            HEXPIRE A 9### FIELDS 3 # # ##;HSETEX A EX 9### FIELDS 1 # #;HPERSIST A FIELDS 1 #;\
            HGETEX A PXAT 1 FIELDS 1 #;HGETDEL A FIELDS 2 # #;\
            HPEXPIRE A 9###### GT FIELDS 2 # #;HSETEX A KEEPTTL FIELDS 1 # #",
    },
    DataType {
        contents: "SMEMBERS A",
        is_ordered: false,
        queries: "SCARD A;SISMEMBER A #;SMISMEMBER A # ##;SINTER A B;SUNION A B;SDIFF A B;\
            SINTERCARD 2 A B LIMIT #",
        add: "SADD A # # # ##",
        others: "SREM A # #;SPOP A;SPOP A #;SMOVE A B #;SUNIONSTORE A A B;SINTERSTORE A A B;\
            SDIFFSTORE A B A;SRANDMEMBER A #;SRANDMEMBER A -#;SSCAN A 0 COUNT 1#",
    },
    DataType {
        contents: "ZRANGE A 0 -1 WITHSCORES",
        is_ordered: true,
        queries: "ZCARD A;ZSCORE A #;ZMSCORE A # ##;ZRANK A #;ZREVRANK A #;ZCOUNT A (# +inf;\
            ZRANGE A +inf # BYSCORE REV LIMIT 1 #;ZINTER 2 A B WITHSCORES;ZDIFF 2 A B;\
            GEOPOS A # ##;GEOSEARCH A FROMLONLAT # # BYRADIUS 9## km ASC WITHDIST",
        add: "ZADD A # # # ## # ## # ##",
        others: "ZADD A GT # #;ZINCRBY A 0.# #;ZREM A # #;ZPOPMIN A;ZPOPMAX A #;ZMPOP 2 A B MAX;\
            ZREMRANGEBYSCORE A # #;ZREMRANGEBYRANK A 1 #;ZUNIONSTORE A 2 A B;ZRANGESTORE A B 0 #;\
            ZINTERSTORE A 2 A B WEIGHTS 1 # AGGREGATE MIN;BZPOPMIN A 0;BZPOPMAX A B 0;\
            BZMPOP 0 1 A MIN COUNT 1#;ZRANDMEMBER A # WITHSCORES;ZSCAN A 0;\
            ZDIFFSTORE A 2 B A;GEOADD A # # #;GEOADD A CH # # ## # # #;\
            GEOSEARCHSTORE A B FROMLONLAT # # BYBOX 9## 9## km;\
            GEORADIUS A # # 9## km COUNT 1# STOREDIST B",
    },
    DataType {
        contents: "XRANGE A - +;XINFO GROUPS A;XPENDING A g",
        is_ordered: true,
        queries: "XLEN A;XREVRANGE A + (1-# COUNT #;XREAD COUNT # STREAMS A B 1-# 0",
        add: "XADD A 1-* # #",
        others: "XADD A MAXLEN # * # #;XDEL A 1-#;XTRIM A MINID 1-#;XTRIM A MAXLEN ~ # LIMIT #;\
            XSETID A 1-1# ENTRIESADDED 1#;XGROUP CREATE A g 0 MKSTREAM;XGROUP CREATE A g $;\
            XGROUP CREATE A g 0;XGROUP SETID A g 1-#;XGROUP DESTROY A g;\
            XGROUP CREATECONSUMER A g #;XGROUP DELCONSUMER A g #;XACK A g 1-# 1-#;\
            XREADGROUP GROUP g # COUNT # STREAMS A >;XREADGROUP GROUP g # STREAMS A 0;\
            XREADGROUP GROUP g # BLOCK 0 STREAMS A >;XREAD BLOCK 0 STREAMS A $;\
            XAUTOCLAIM A g # 0 0;XCLAIM A g # 0 1-# 1-# FORCE RETRYCOUNT #;XPENDING A g - + #;\
            XINFO STREAM A;XINFO STREAM A FULL;XINFO CONSUMERS A g",
    },
    DataType {
        contents: "GET A",
        is_ordered: true,
        queries: "STRLEN A",
        add: "PFADD A ## ##",
        others: "PFADD A ###;PFADD A;PFADD A # # #;PFMERGE A B;PFCOUNT A",
    },
];

/// Commands for any type. The TTLs outlast the run, or end at once. The script fails after its
/// write.
pub const GENERIC: &str = "DEL A;UNLINK A B;RENAME A B;RENAME A B;RENAMENX A B;COPY A B REPLACE;\
    COPY A B REPLACE;EXPIRE A 9###;EXPIRE A 9### LT;PEXPIREAT A 1;PERSIST A;OBJECT ENCODING A;\
    EVAL redis.call('del',KEYS[1])error() 1 A";

/// Draws one of these templates.
pub fn choose(templates: &'static str, rng: &mut Rng) -> &'static str {
    let count = 1 + templates.bytes().filter(|byte| *byte == b';').count();
    templates
        .split(';')
        .nth(rng.usize(..count))
        .expect("it was counted")
}

/// Fills in a template.
pub fn expand(template: &str, [a, b]: [&str; 2], rng: &mut Rng) -> Request {
    let mut request = Request::default();
    let mut word = Vec::new();
    for byte in template.bytes().chain(*b" ") {
        match byte {
            b' ' => {
                request.push(match word.as_slice() {
                    b"A" => a.as_bytes(),
                    b"B" => b.as_bytes(),
                    other => other,
                });
                word.clear();
            }
            b'#' => word.push(rng.u8(b'0'..=b'9')),
            _ => word.push(byte),
        }
    }
    request
}

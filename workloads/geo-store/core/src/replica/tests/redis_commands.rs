//! The replies of Redis commands on one replica. Each line is a command and the reply that Redis gives to it.

use super::harness::*;
use super::redis_client::pipeline;

/// Replies are written as in RESP2, without the lengths of strings.
#[track_caller]
fn check(transcript: &str) {
    let [mut member] = members();
    for line in transcript.trim().lines() {
        let (command, expected) = line.trim().split_once(" => ").unwrap();
        let (replies, _) = member.run_pipeline(&pipeline(command));
        let lines = str::from_utf8(&replies.output).unwrap().lines();
        let shown = lines.filter_map(|line| match line {
            "$-1" => Some("nil"),
            _ => Some(line).filter(|line| !line.starts_with('$')),
        });
        assert_eq!(Vec::from_iter(shown).join(" "), expected, "{command}");
    }
}

#[test]
fn strings() {
    check(
        "set k a xx => nil
        set k a nx => +OK
        set k b nx => nil
        set k b nx get => a
        set k bc xx get => a
        strlen k => :2
        getset k d => bc
        setnx k e => :0
        getdel k => d
        getdel k => nil
        setnx k e => :1
        mset a 1 b => -ERR wrong number of arguments for 'mset' command
        mset a 1 b 2 => +OK
        sadd s x => :1
        mget a s b c => *4 1 nil 2 nil
        getdel s => -WRONGTYPE Operation against a key holding the wrong kind of value
        set s text => +OK
        ping => +PONG
        echo hello => hello",
    );
}

#[test]
fn counters() {
    check(
        "incr n => :1
        incrby n 9 => :10
        decr n => :9
        decrby n 4 => :5
        decrby n -9223372036854775808 => -ERR decrement would overflow
        incrbyfloat n 0.25 => 5.25
        incr n => -ERR value is not an integer or out of range
        incrbyfloat n inf => -ERR increment would produce NaN or Infinity
        set t text => +OK
        incrbyfloat t 1 => -ERR value is not a valid float",
    );
}

#[test]
fn expiry() {
    check(
        "ttl k => :-2
        setex k 0 v => -ERR invalid expire time in 'setex' command
        setex k 10 v => +OK
        pttl k => :10000
        set k w keepttl => +OK
        getex k => w
        expiretime k => :1800000010
        expire k 5 gt => :0
        expire k 5 lt => :1
        ttl k => :5
        getex k px 7000 => w
        pexpiretime k => :1800000007000
        getex k persist => w
        ttl k => :-1
        psetex k 3000 v => +OK
        set k v => +OK
        persist k => :0
        pexpireat k 1800000000000 => :1
        exists k => :0
        sadd s x => :1
        expire s 9 => :1
        set s text keepttl => +OK
        ttl s => :9",
    );
}

#[test]
fn renaming() {
    check(
        "rename a b => -ERR no such key
        hset a f 1 g 2 => :2
        expire a 9 => :1
        rename a a => +OK
        sadd b x => :1
        renamenx a b => :0
        rename a b => +OK
        hgetall b => *4 f 1 g 2
        ttl b => :9
        touch a b b => :2
        rpush l x y => :2
        renamenx l m => :1
        lrange m 0 -1 => *2 x y
        type m => +list
        unlink l m b => :2",
    );
}

#[test]
fn hashes() {
    check(
        "hset h a 1 b => -ERR wrong number of arguments for 'hset' command
        hmset h a 1 b x => +OK
        hset h a 2 c 3 => :1
        hsetnx h a 9 => :0
        hsetnx h d 4 => :1
        hdel h d e => :1
        hexists h d => :0
        hget h a => 2
        hmget h a d => *2 2 nil
        hkeys h => *3 a b c
        hvals h => *3 2 x 3
        hincrby h a 5 => :7
        hincrby h b 5 => -ERR hash value is not an integer
        hincrbyfloat h b 5 => -ERR hash value is not a float
        hscan h 0 match [ab] => *2 0 *4 a 7 b x
        hlen h => :3",
    );
}

#[test]
fn sets() {
    check(
        "sadd s a b c a => :3
        srem s c d => :1
        scard s => :2
        smembers s => *2 a b
        sismember s a => :1
        smismember s a c => *2 :1 :0
        sscan s 0 match b => *2 0 *1 b
        srem s b => :1
        spop s 0 => *0
        spop s => a
        spop s => nil
        sadd s z => :1
        spop s 5 => *1 z",
    );
}

#[test]
fn sorted_sets() {
    check(
        "zadd z 1 a 2 b 3 c => :3
        zadd z 1 a 4 c => :0
        zadd z ch 1 a 3 c 4 d => :2
        zadd z nx incr 1 a => nil
        zincrby z 1.5 d => 5.5
        zmscore z d e => *2 5.5 nil
        zrank z b => :1
        zrevrank z b => :2
        zrank z e => nil
        zcount z (1 3 => :2
        zrevrange z 0 1 withscores => *4 d 5.5 c 3
        zrevrangebyscore z 3 1 limit 1 2 => *2 b a
        zscan z 0 match a => *2 0 *2 a 1
        zpopmax z => *2 d 5.5
        bzpopmin none z 0 => *3 z a 1
        zrem z a b => :1
        zadd x 0 a 0 b 0 c => :3
        zlexcount x (a + => :2
        zremrangebylex x - [b => :2
        zrangebylex x - + => *1 c",
    );
}

#[test]
fn lists() {
    check(
        "rpush l x a x b x c x d x => :9
        lrem l 2 x => :2
        lrem l -1 x => :1
        lrange l 0 -1 => *6 a b x c x d
        lrem l 0 x => :2
        lindex l -1 => d
        rpoplpush l m => d
        lmove l m left right => a
        lmove m m left right => d
        lmove l m up right => -ERR syntax error
        rpop m 5 => *2 d a
        rpop m 5 => *-1
        rpoplpush m l => nil
        lpush l a => :3
        ltrim l 1 1 => +OK
        blpop l -1 => -ERR timeout is negative
        blmove l m left left 0 => b
        brpop l m 0 => *2 m b",
    );
}

#[test]
fn hyperloglogs() {
    check(
        "pfadd a => :1
        pfadd a => :0
        pfadd a x y => :1
        pfadd a x => :0
        pfadd b y z => :1
        pfcount a b => :3
        pfmerge a b => +OK
        pfcount a => :3
        pfcount b => :2",
    );
}

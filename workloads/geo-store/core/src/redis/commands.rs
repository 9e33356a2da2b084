//! The table of the Redis commands that run on a replica.

use std::ops::RangeInclusive;

use quorate_resp::Args;

use super::call::Call;
use super::executor::{Executor, MAX_NAME_BYTES, Run, Spec};
use super::failure::{Failure, Result, quoted};
use super::{
    blocking, hashes, hyperloglog, keys, lists, scan, scripts, sets, sorted_sets, strings,
};
use crate::api::{MAX_NAME_BYTES as MAX_CHANNEL_BYTES, MAX_VALUE_BYTES};
use crate::database;
use crate::pipeline::Publication;

/// No upper limit on the number of arguments.
const ANY: usize = usize::MAX;
const READ: bool = false;
const WRITE: bool = true;

/// Redis's error for an unknown command.
fn unknown_command(args: Args<'_>) -> Failure {
    let first: String = args
        .from(1)
        .iter()
        .take(4)
        .map(|it| format!("'{}' ", quoted(it)))
        .collect();
    format!(
        "ERR unknown command '{}', with args beginning with: {first}",
        quoted(&args[0])
    )
    .into()
}

impl Spec {
    /// Finds a client's command and checks its number of arguments. `args` must not be empty.
    pub fn lookup(args: Args<'_>) -> Result<Self> {
        let spec = Self::of(args)?;
        if matches!(spec.name(), b"lremat" | b"pfraise" | b"keyversion") {
            return Err(unknown_command(args));
        }
        Ok(spec)
    }

    /// Like [`Self::lookup`], and includes the commands that only members send.
    pub(super) fn of(args: Args<'_>) -> Result<Self> {
        let (mut name, name_bytes) = ([0; MAX_NAME_BYTES], args[0].len());
        for (lower, given) in name.iter_mut().zip(&args[0]) {
            *lower = given.to_ascii_lowercase();
        }
        let (arity, writes, run) = name
            .get(..name_bytes)
            .and_then(entry)
            .ok_or_else(|| unknown_command(args))?;
        if !arity.contains(&args.len()) {
            return Err(Failure::arity(&args[0]));
        }
        Ok(Self {
            run,
            writes,
            name,
            name_bytes,
        })
    }

    /// The name in lower case.
    pub fn name(&self) -> &[u8] {
        &self.name[..self.name_bytes]
    }

    /// Whether it writes anything but removals and expiry times.
    pub(super) fn needs_space(&self) -> bool {
        self.writes
            && !matches!(
                self.name(),
                b"del"
                    | b"unlink"
                    | b"getdel"
                    | b"flushdb"
                    | b"flushall"
                    | b"srem"
                    | b"hdel"
                    | b"zrem"
                    | b"zremrangebyrank"
                    | b"zremrangebyscore"
                    | b"zremrangebylex"
                    | b"zpopmin"
                    | b"zpopmax"
                    | b"lpop"
                    | b"rpop"
                    | b"ltrim"
                    | b"lrem"
                    | b"lremat"
                    | b"spop"
                    | b"blpop"
                    | b"brpop"
                    | b"bzpopmin"
                    | b"bzpopmax"
                    | b"publish"
                    | b"expire"
                    | b"pexpire"
                    | b"expireat"
                    | b"pexpireat"
            )
    }

    pub(super) fn only_removes(&self) -> bool {
        self.writes && !self.needs_space() && self.name() != b"publish"
    }

    /// Whether it uses exactly one key, and so never needs a second member.
    pub fn has_one_key(&self, args: Args<'_>) -> bool {
        matches!((self.run, args.len()), (Run::Key(_), _) | (Run::Keys(_), 2))
    }

    /// Whether a command with one key can return stored data, and so may have to run again with
    /// more room for its reply.
    pub fn may_have_large_reply(&self, args: Args<'_>) -> bool {
        match self.name() {
            b"getdel" | b"getex" | b"getset" => true,
            b"spop" | b"lpop" | b"rpop" | b"zpopmin" | b"zpopmax" => true,
            b"set" => args
                .iter()
                .skip(3)
                .any(|it| it.eq_ignore_ascii_case(b"get")),
            _ => !self.writes,
        }
    }

    pub(super) fn first_key<'a>(&self, args: Args<'a>) -> Option<&'a [u8]> {
        match self.run {
            Run::Key(_) | Run::Keys(_) => args.get(1),
            Run::Script(_) => args.get(3),
            Run::NoKey(_) => None,
        }
    }
}

/// A command's number of arguments, including its name, whether it may write, and its implementation.
fn entry(name: &[u8]) -> Option<(RangeInclusive<usize>, bool, Run)> {
    use Run::{Key, Keys, NoKey, Script};
    Some(match name {
        b"get" => (2..=2, READ, Key(strings::get)),
        b"strlen" => (2..=2, READ, Key(strings::strlen)),
        b"getdel" => (2..=2, WRITE, Key(strings::getdel)),
        b"getex" => (2..=ANY, WRITE, Key(strings::getex)),
        b"getset" => (3..=3, WRITE, Key(strings::getset)),
        b"set" => (3..=ANY, WRITE, Key(strings::set)),
        b"setex" | b"psetex" => (4..=4, WRITE, Key(strings::setex)),
        b"setnx" => (3..=3, WRITE, Key(strings::setnx)),
        b"incr" | b"decr" => (2..=2, WRITE, Key(strings::increment)),
        b"incrby" | b"decrby" => (3..=3, WRITE, Key(strings::increment)),
        b"incrbyfloat" => (3..=3, WRITE, Key(strings::increment_float)),
        b"hincrbyfloat" => (4..=4, WRITE, Key(strings::increment_float)),
        b"mget" => (2..=ANY, READ, Keys(strings::mget)),
        b"mset" => (3..=ANY, WRITE, Keys(strings::mset)),

        b"sadd" | b"srem" => (3..=ANY, WRITE, Key(sets::update)),
        b"spop" => (2..=3, WRITE, Key(sets::pop)),
        b"scard" => (2..=2, READ, Key(sets::scard)),
        b"smembers" => (2..=2, READ, Key(sets::smembers)),
        b"sismember" => (3..=3, READ, Key(sets::contains)),
        b"smismember" => (3..=ANY, READ, Key(sets::contains)),

        b"hset" | b"hmset" => (4..=ANY, WRITE, Key(hashes::hset)),
        b"hsetnx" => (4..=4, WRITE, Key(hashes::hsetnx)),
        b"hincrby" => (4..=4, WRITE, Key(hashes::hincrby)),
        b"hget" => (3..=3, READ, Key(hashes::hget)),
        b"hmget" => (3..=ANY, READ, Key(hashes::hget)),
        b"hdel" => (3..=ANY, WRITE, Key(hashes::hdel)),
        b"hexists" => (3..=3, READ, Key(hashes::hexists)),
        b"hlen" => (2..=2, READ, Key(hashes::hlen)),
        b"hgetall" | b"hvals" => (2..=2, READ, Key(hashes::read_all)),
        b"hkeys" => (2..=2, READ, Key(hashes::hkeys)),

        b"zadd" => (4..=ANY, WRITE, Key(sorted_sets::add)),
        b"zincrby" => (4..=4, WRITE, Key(sorted_sets::add)),
        b"zrem" => (3..=ANY, WRITE, Key(sorted_sets::remove)),
        b"zscore" => (3..=3, READ, Key(sorted_sets::scores)),
        b"zmscore" => (3..=ANY, READ, Key(sorted_sets::scores)),
        b"zcard" => (2..=2, READ, Key(sorted_sets::cardinality)),
        b"zcount" | b"zlexcount" => (4..=4, READ, Key(sorted_sets::count)),
        b"zrank" | b"zrevrank" => (3..=3, READ, Key(sorted_sets::rank)),
        b"zrange" | b"zrevrange" | b"zrangebyscore" | b"zrevrangebyscore" | b"zrangebylex"
        | b"zrevrangebylex" => (4..=ANY, READ, Key(sorted_sets::range)),
        b"zremrangebyrank" | b"zremrangebyscore" | b"zremrangebylex" => {
            (4..=4, WRITE, Key(sorted_sets::remove_range))
        }
        b"zpopmin" | b"zpopmax" => (2..=3, WRITE, Key(sorted_sets::pop)),

        b"lpush" | b"rpush" => (3..=ANY, WRITE, Key(lists::push)),
        b"lpop" | b"rpop" => (2..=3, WRITE, Key(lists::pop)),
        b"llen" => (2..=2, READ, Key(lists::llen)),
        b"lindex" => (3..=3, READ, Key(lists::lindex)),
        b"lrange" => (4..=4, READ, Key(lists::lrange)),
        b"ltrim" => (4..=4, WRITE, Key(lists::ltrim)),
        b"lrem" => (4..=4, WRITE, Key(lists::lrem)),
        b"lremat" => (4..=4, WRITE, Key(lists::lremat)),
        b"lmove" => (5..=5, WRITE, Keys(lists::lmove)),
        b"rpoplpush" => (3..=3, WRITE, Keys(lists::lmove)),
        b"blmove" => (6..=6, WRITE, Keys(blocking::lmove)),
        b"brpoplpush" => (4..=4, WRITE, Keys(blocking::lmove)),
        b"blpop" | b"brpop" | b"bzpopmin" | b"bzpopmax" => (3..=ANY, WRITE, Keys(blocking::pop)),

        b"pfadd" => (2..=ANY, WRITE, Key(hyperloglog::pfadd)),
        b"pfcount" => (2..=ANY, READ, Keys(hyperloglog::pfcount)),
        b"pfmerge" => (2..=ANY, WRITE, Keys(hyperloglog::pfmerge)),
        b"pfraise" => (3..=3, WRITE, Key(hyperloglog::pfraise)),

        b"del" | b"unlink" => (2..=ANY, WRITE, Keys(keys::del)),
        b"exists" | b"touch" => (2..=ANY, READ, Keys(keys::exists)),
        b"type" => (2..=2, READ, Key(keys::type_of)),
        b"expire" | b"pexpire" | b"expireat" | b"pexpireat" => (3..=ANY, WRITE, Key(keys::expire)),
        b"persist" => (2..=2, WRITE, Key(keys::persist)),
        b"ttl" | b"pttl" | b"expiretime" | b"pexpiretime" => (2..=2, READ, Key(keys::ttl)),
        b"rename" | b"renamenx" => (3..=3, WRITE, Keys(keys::rename)),
        b"keyversion" => (2..=2, READ, Keys(keys::version)),

        b"sscan" | b"hscan" | b"zscan" => (3..=ANY, READ, Key(scan::collection)),
        b"scan" => (2..=ANY, READ, NoKey(scan::scan)),
        b"keys" => (2..=2, READ, NoKey(scan::keys)),
        b"dbsize" => (1..=1, READ, NoKey(scan::dbsize)),
        b"flushdb" | b"flushall" => (1..=2, WRITE, NoKey(scan::flush)),

        // A read could be repeated on another replica. The channel picks the replica, as a key does.
        b"publish" => (3..=3, WRITE, Keys(publish)),

        b"eval" => (3..=ANY, WRITE, Script(scripts::eval)),
        b"eval_ro" => (3..=ANY, READ, Script(scripts::eval)),
        b"ping" => (1..=2, READ, NoKey(echo)),
        b"echo" => (2..=2, READ, NoKey(echo)),
        b"time" => (1..=1, READ, NoKey(time)),
        b"select" => (2..=2, READ, NoKey(select)),
        b"unwatch" => (1..=1, READ, NoKey(unwatch)),

        _ => return None,
    })
}

/// `PUBLISH channel message`
fn publish(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    if call.args[1].len() > MAX_CHANNEL_BYTES || call.args[2].len() > MAX_VALUE_BYTES {
        return Err(format!(
            "ERR a channel may have {MAX_CHANNEL_BYTES} bytes, and a message {MAX_VALUE_BYTES}"
        )
        .into());
    }
    let publication = Publication {
        channel: call.args[1].to_vec().into(),
        payload: call.args[2].to_vec().into(),
    };
    executor.keyspace.publish(publication, call)
}

fn echo(_: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    match call.args.get(1) {
        Some(text) => call.reply.bulk(text),
        None => call.reply.simple("PONG"),
    }
    Ok(())
}

fn time(_: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    call.reply.array(2);
    call.reply.text(call.now_ms / 1000);
    call.reply.text(call.now_ms % 1000 * 1000);
    Ok(())
}

/// `SELECT` in a transaction or script.
fn select(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    executor.database = database::parse(&call.args[1])?;
    call.ok()
}

/// `UNWATCH` in a transaction, whose watches have been checked already.
fn unwatch(_: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    call.ok()
}

//! Redis commands for the expiry of hash fields: `HEXPIRE`, `HTTL`, `HGETEX`, `HSETEX` and others. Each ends with
//! `FIELDS numfields` and the fields.

use quorate_resp::options::{ExpireCondition, TimeUnit};
use quorate_resp::{Args, Request};

use super::expiry::deadline;
use super::{Call, CommandError, Done, Stop, memory_estimate};
use crate::Millis;
use crate::keyspace::{Cause, FIELDS_EXPIRED, Key};
use crate::memory::{EntryAddr, Kind};

const WRONG_COUNT: &str =
    "ERR numfields should be greater than 0 and match the provided number of fields";
/// The most that an edit takes in the journal, besides its key and its strings.
const EDIT_BYTES: usize = 24;
/// The replies for one field.
const NO_FIELD: i64 = -2;
const NO_EXPIRY: i64 = -1;
const REFUSED: i64 = 0;
const CHANGED: i64 = 1;
const DELETED: i64 = 2;

/// Returns the position of `FIELDS`, which is at least `from`, and the arguments after its count. Each field has `width` of them.
fn fields<'a>(
    call: &Call<'a>,
    from: usize,
    width: usize,
) -> Result<(usize, Args<'a>), CommandError> {
    let mut positions = from..call.args.len() - 1;
    let at = positions
        .find(|at| call.arg_is(*at, "fields"))
        .ok_or(WRONG_COUNT)?;
    let (count, fields) = (call.integer(at + 1)?, call.args.from(at + 2));
    if count < 1 || count.checked_mul(width as i64) != Some(fields.len() as i64) {
        return Err(WRONG_COUNT.into());
    }
    Ok((at, fields))
}

/// The fields of a command without options.
fn only_fields<'a>(call: &Call<'a>) -> Result<Args<'a>, CommandError> {
    if !call.arg_is(2, "fields") {
        return Err(CommandError::Syntax);
    }
    Ok(fields(call, 2, 1)?.1)
}

/// Unlike for a key, the amount may be 0 and must not be negative.
fn parse_time(call: &mut Call<'_>, unit: TimeUnit, at: usize) -> Result<Millis, CommandError> {
    match call.integer(at)? {
        amount @ 0.. => deadline(call, unit, amount),
        _ => Err(CommandError::ExpireTime(call.command.name)),
    }
}

/// The options of `HGETEX` and `HSETEX`.
#[derive(Default)]
struct Options {
    /// `XX` or `NX`.
    key_exists: Option<bool>,
    /// `FXX` or `FNX`.
    fields_exist: Option<bool>,
    /// `KEEPTTL` of `HSETEX`, or `PERSIST` of `HGETEX`.
    overrides_default: bool,
    expires: Option<Millis>,
}

impl Options {
    fn parse(call: &mut Call<'_>, end: usize) -> Result<Self, CommandError> {
        let sets = call.command.name == "hsetex";
        let (mut options, mut time) = (Self::default(), None);
        let mut positions = 2..end;
        while let Some(at) = positions.next() {
            let is_consistent = match (&call.arg(at).to_ascii_lowercase()[..], sets) {
                (b"nx", true) => options.key_exists.replace(false) != Some(true),
                (b"xx", true) => options.key_exists.replace(true) != Some(false),
                (b"fnx", true) => options.fields_exist.replace(false) != Some(true),
                (b"fxx", true) => options.fields_exist.replace(true) != Some(false),
                (b"keepttl", true) | (b"persist", false) => {
                    options.overrides_default = true;
                    true
                }
                (word, _) => {
                    let given = TimeUnit::of_option(word).zip(positions.next());
                    let (unit, at) = given.ok_or(CommandError::Syntax)?;
                    time.replace((unit, at))
                        .is_none_or(|(earlier, _)| earlier == unit)
                }
            };
            if !is_consistent || options.overrides_default && time.is_some() {
                return Err(CommandError::Syntax);
            }
        }
        if let Some((unit, at)) = time {
            options.expires = Some(parse_time(call, unit, at)?);
        }
        Ok(options)
    }
}

/// A hash that a command changes. Its address may change with each write, and it ends with its last field.
struct Hash<'a> {
    key: Key<'a>,
    addr: Option<EntryAddr>,
}

impl<'a> Hash<'a> {
    /// Checks first what could fail halfway: each of the arguments in `fields` may cause an edit.
    fn open(call: &mut Call<'a>, fields: Args<'_>) -> Result<Self, Stop> {
        let key = call.key(1);
        let addr = call.lookup(&key, Kind::Hash)?;
        let names = || fields.iter().map(<[u8]>::len).sum::<usize>();
        let longest = fields.iter().map(<[u8]>::len).max().unwrap_or(0);
        call.keyspace.check_frame_size(|| {
            names() - longest + fields.len() * (key.name.len() + EDIT_BYTES)
        })?;
        Ok(Self { key, addr })
    }

    /// `None` if the field does not exist.
    fn expiry(&self, call: &mut Call<'_>, name: &[u8]) -> Option<Option<Millis>> {
        let addr = self.addr?;
        call.keyspace.field(&self.key, addr, name)?;
        Some(call.keyspace.field_expiry(addr, name))
    }

    fn delete(&mut self, call: &mut Call<'_>, name: &[u8], event: &'static str) -> Done {
        call.keyspace.events.name = Some(event);
        if let Some(addr) = self.addr {
            (_, self.addr) = call.keyspace.delete_field(&self.key, addr, name)?;
        }
        Ok(())
    }

    /// Sets or clears the expiry of an existing field, or deletes the field if that time has passed.
    fn expire(
        &mut self,
        call: &mut Call<'_>,
        name: &[u8],
        expires: Option<Millis>,
    ) -> Result<i64, Stop> {
        if expires.is_some_and(|at| at <= call.keyspace.now) {
            let before = self.expiry(call, name);
            call.keyspace.statistics.expired_fields += u64::from(before.is_some());
            return self.delete(call, name, FIELDS_EXPIRED).map(|()| DELETED);
        }
        call.keyspace.events.name = Some(if expires.is_some() {
            "hexpire"
        } else {
            "hpersist"
        });
        let addr = self.addr.expect("the field exists");
        self.addr = Some(call.keyspace.expire_field(&self.key, addr, name, expires)?);
        Ok(CHANGED)
    }

    fn reply_value(&self, call: &mut Call<'_>, name: &[u8]) {
        match self
            .addr
            .and_then(|addr| call.keyspace.field(&self.key, addr, name))
        {
            Some(value) => call.reply.bulk(value),
            None => call.reply.null(),
        }
    }
}

/// HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT.
pub(super) fn hexpire(call: &mut Call<'_>) -> Done {
    let (end, names) = fields(call, 3, 1)?;
    let head = Request::of(call.args.iter().take(end));
    let condition = ExpireCondition::parse(head.args()).map_err(CommandError::Coded)?;
    let unit = TimeUnit::of_command(&call.command.name[1..]);
    let at = parse_time(call, unit, 2)?;
    let mut hash = Hash::open(call, names)?;
    call.reply.array(names.len());
    for name in names.iter() {
        let result = match hash.expiry(call, name) {
            None => NO_FIELD,
            Some(old) if condition.is_some_and(|it| it.refuses(old, at)) => REFUSED,
            Some(_) => hash.expire(call, name, Some(at))?,
        };
        call.reply.integer(result);
    }
    Ok(())
}

pub(super) fn hpersist(call: &mut Call<'_>) -> Done {
    let names = only_fields(call)?;
    let mut hash = Hash::open(call, names)?;
    call.reply.array(names.len());
    for name in names.iter() {
        let result = match hash.expiry(call, name) {
            None => NO_FIELD,
            Some(None) => NO_EXPIRY,
            Some(Some(_)) => hash.expire(call, name, None)?,
        };
        call.reply.integer(result);
    }
    Ok(())
}

/// HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME.
pub(super) fn httl(call: &mut Call<'_>) -> Done {
    let names = only_fields(call).map_err(|error| match error {
        CommandError::NotInteger => error,
        _ => CommandError::Syntax,
    })?;
    let (key, unit) = (call.key(1), TimeUnit::of_command(&call.command.name[1..]));
    let addr = call.read(&key, Kind::Hash)?;
    let hash = Hash { key, addr };
    call.reply.array(names.len());
    for name in names.iter() {
        let result = match hash.expiry(call, name) {
            None => NO_FIELD,
            Some(None) => NO_EXPIRY,
            Some(Some(at)) => unit.amount(at, call.keyspace.now as i64),
        };
        call.reply.integer(result);
    }
    Ok(())
}

pub(super) fn hgetdel(call: &mut Call<'_>) -> Done {
    let names = only_fields(call)?;
    let mut hash = Hash::open(call, names)?;
    call.reply.array(names.len());
    for name in names.iter() {
        hash.reply_value(call, name);
        hash.delete(call, name, "hdel")?;
    }
    Ok(())
}

pub(super) fn hgetex(call: &mut Call<'_>) -> Done {
    let (end, names) = fields(call, 2, 1)?;
    let Options {
        overrides_default: persists,
        expires,
        ..
    } = Options::parse(call, end)?;
    // Only an expiry needs memory, so a plain read works in a full cache.
    if expires.is_some_and(|at| at > call.keyspace.now) && !call.keyspace.has_written {
        call.keyspace.check_room(|| memory_estimate(names))?;
    }
    let mut hash = Hash::open(call, names)?;
    if let Some(addr) = hash.addr {
        call.keyspace.touch(addr);
    }
    call.reply.array(names.len());
    for name in names.iter() {
        hash.reply_value(call, name);
        if hash
            .expiry(call, name)
            .is_some_and(|old| expires.is_some() || persists && old.is_some())
        {
            hash.expire(call, name, expires)?;
        }
    }
    Ok(())
}

pub(super) fn hsetex(call: &mut Call<'_>) -> Done {
    let (end, words) = fields(call, 2, 2)?;
    let options = Options::parse(call, end)?;
    let pairs = || words.iter().step_by(2).zip(words.iter().skip(1).step_by(2));
    let mut hash = Hash::open(call, words)?;
    let is_wanted = options
        .key_exists
        .is_none_or(|wanted| wanted == hash.addr.is_some())
        && options.fields_exist.is_none_or(|wanted| {
            pairs().all(|(name, _)| wanted == hash.expiry(call, name).is_some())
        });
    call.reply.integer(is_wanted.into());
    if !is_wanted {
        return Ok(());
    }
    call.keyspace.check_fields(&hash.key, hash.addr, pairs())?;
    call.keyspace.events.name = Some("hset");
    for (name, value) in pairs() {
        hash.addr = Some(if options.overrides_default {
            call.keyspace
                .update_field(&hash.key, hash.addr, name, value)?
        } else {
            call.keyspace
                .set_field(&hash.key, hash.addr, name, value)?
                .1
        });
    }
    if options.expires.is_some_and(|at| at <= call.keyspace.now) {
        // The fields are deleted without getting their expiry, but Valkey announces both.
        call.keyspace.events.name = Some("hexpire");
        call.keyspace.events.record(&hash.key, Cause::Written);
    }
    for (name, _) in pairs().filter(|_| options.expires.is_some()) {
        hash.expire(call, name, options.expires)?;
    }
    Ok(())
}

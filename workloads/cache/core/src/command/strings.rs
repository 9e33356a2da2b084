//! String and bitmap commands.

use super::expiry::{self, Unit};
use super::{Call, Refusal, Stop};
use crate::Millis;
use crate::engine::LONGEST;
use crate::memory::Kind;

type Done = Result<(), Stop>;

pub(super) fn get(call: &mut Call<'_>) -> Done {
    let found = call.read(&call.key(1), Kind::String)?;
    call.tell(found);
    Ok(())
}

/// The options of SET and GETEX.
#[derive(Default)]
struct Options {
    /// `Some(true)` for XX, `Some(false)` for NX.
    exists: Option<bool>,
    returns_old: bool,
    keeps_expiry: bool,
    persists: bool,
    expires: Option<Millis>,
}

impl Options {
    fn read(call: &mut Call<'_>, first: usize, is_set: bool) -> Result<Self, Refusal> {
        let mut options = Self::default();
        let mut at = first;
        while at < call.args.len() {
            let timed = options.expires.is_some() || options.keeps_expiry || options.persists;
            let word = call.word(at).to_ascii_uppercase();
            match &word[..] {
                b"NX" if is_set && options.exists.is_none() => options.exists = Some(false),
                b"XX" if is_set && options.exists.is_none() => options.exists = Some(true),
                b"GET" if is_set => options.returns_old = true,
                b"KEEPTTL" if is_set && !timed => options.keeps_expiry = true,
                b"PERSIST" if !is_set && !timed => options.persists = true,
                word if !timed && at + 1 < call.args.len() => {
                    let unit = Unit::of(word).ok_or(Refusal::Syntax)?;
                    at += 1;
                    options.expires = Some(expiry::end(call, at, unit)?);
                }
                _ => return Err(Refusal::Syntax),
            }
            at += 1;
        }
        Ok(options)
    }
}

pub(super) fn set(call: &mut Call<'_>) -> Done {
    let (key, value) = (call.key(1), call.word(2));
    if call.args.len() == 3 {
        call.space.set(&key, value, None)?;
        call.reply.ok();
        return Ok(());
    }
    let options = Options::read(call, 3, true)?;
    let found = match options.returns_old {
        true => call.read(&key, Kind::String)?,
        false => call.space.look(&key),
    };
    let is_wanted = options
        .exists
        .is_none_or(|exists| exists == found.is_some());
    if options.returns_old {
        call.tell(found);
    } else if is_wanted {
        call.reply.ok();
    } else {
        call.reply.null();
    }
    if is_wanted {
        let kept = found.filter(|_| options.keeps_expiry);
        let kept = kept.and_then(|place| call.entry(place).expires());
        call.space.set(&key, value, options.expires.or(kept))?;
    }
    Ok(())
}

pub(super) fn setex(call: &mut Call<'_>) -> Done {
    let unit = if call.command.name == "setex" {
        Unit::Seconds
    } else {
        Unit::Millis
    };
    let expires = expiry::end(call, 2, unit)?;
    call.space.set(&call.key(1), call.word(3), Some(expires))?;
    call.reply.ok();
    Ok(())
}

pub(super) fn setnx(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let is_new = call.space.look(&key).is_none();
    if is_new {
        call.space.set(&key, call.word(2), None)?;
    }
    call.reply.integer(is_new.into());
    Ok(())
}

pub(super) fn getset(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let found = call.read(&key, Kind::String)?;
    call.tell(found);
    call.space.set(&key, call.word(2), None)?;
    Ok(())
}

pub(super) fn getdel(call: &mut Call<'_>) -> Done {
    let found = call.read(&call.key(1), Kind::String)?;
    call.tell(found);
    if let Some(place) = found {
        call.space.delete(place);
    }
    Ok(())
}

pub(super) fn getex(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let options = Options::read(call, 2, false)?;
    let found = call.read(&key, Kind::String)?;
    call.tell(found);
    let Some(place) = found else {
        return Ok(());
    };
    if options.expires.is_some_and(|at| at <= call.space.now) {
        call.space.delete(place);
    } else if options.expires.is_some() || options.persists && call.entry(place).expires().is_some()
    {
        call.space.expire(&key, place, options.expires)?;
    }
    Ok(())
}

pub(super) fn mget(call: &mut Call<'_>) -> Done {
    call.reply.array(call.args.len() - 1);
    for name in call.args.from(1).iter() {
        // A value of another type is reported as null.
        let found = call.space.read(&call.named(name));
        let found = found.filter(|place| call.entry(*place).kind() == Kind::String);
        call.tell(found);
    }
    Ok(())
}

/// MSET and MSETNX, which sets nothing if one of the keys exists.
pub(super) fn mset(call: &mut Call<'_>) -> Done {
    if call.args.len().is_multiple_of(2) {
        return Err(Refusal::Arity(call.command.name).into());
    }
    let keys = (1..call.args.len()).step_by(2);
    let only_new = call.command.name == "msetnx";
    if only_new
        && keys
            .clone()
            .any(|at| call.space.look(&call.key(at)).is_some())
    {
        call.reply.integer(0);
        return Ok(());
    }
    for at in keys {
        call.space.set(&call.key(at), call.word(at + 1), None)?;
    }
    match only_new {
        true => call.reply.integer(1),
        false => call.reply.ok(),
    }
    Ok(())
}

/// `offset + bytes`, checked against the maximum string length.
fn checked_end(offset: usize, bytes: usize) -> Result<usize, Refusal> {
    let end = offset.checked_add(bytes).filter(|end| *end <= LONGEST);
    end.ok_or(Refusal::TooLong)
}

pub(super) fn append(call: &mut Call<'_>) -> Done {
    let (key, tail) = (call.key(1), call.word(2));
    let length = match call.look(&key, Kind::String)? {
        Some(place) => {
            let end = call.entry(place).value().len();
            let length = checked_end(end, tail.len())?;
            call.space.may_grow(end, length)?;
            if !tail.is_empty() {
                call.space.splice(&key, place, end..end, tail)?;
            }
            length
        }
        None => {
            call.space.set(&key, tail, None)?;
            tail.len()
        }
    };
    call.reply.integer(length as i64);
    Ok(())
}

pub(super) fn strlen(call: &mut Call<'_>) -> Done {
    let found = call.read(&call.key(1), Kind::String)?;
    let length = found.map_or(0, |place| call.entry(place).value().len());
    call.reply.integer(length as i64);
    Ok(())
}

/// Both ends count from the end of the string where they are negative.
pub(super) fn getrange(call: &mut Call<'_>) -> Done {
    let (start, end) = (call.integer(2)?, call.integer(3)?);
    let found = call.read(&call.key(1), Kind::String)?;
    let value = found.map_or(&b""[..], |place| call.space.entry(place).value());
    let length = value.len() as i64;
    let from_start = |at: i64| {
        if at < 0 {
            at.saturating_add(length)
        } else {
            at
        }
    };
    let is_backwards = start < 0 && end < 0 && start > end;
    let (start, end) = (
        from_start(start).max(0),
        from_start(end).max(0).min(length - 1),
    );
    let range = match start <= end && !is_backwards {
        true => start as usize..end as usize + 1,
        false => 0..0,
    };
    call.reply.bulk(&value[range]);
    Ok(())
}

pub(super) fn setrange(call: &mut Call<'_>) -> Done {
    let (key, bytes) = (call.key(1), call.word(3));
    let offset = usize::try_from(call.integer(2)?).map_err(|_| Refusal::Offset)?;
    let found = call.look(&key, Kind::String)?;
    let length = found.map_or(0, |place| call.entry(place).value().len());
    if bytes.is_empty() {
        call.reply.integer(length as i64);
        return Ok(());
    }
    let end = checked_end(offset, bytes.len())?;
    call.space.may_grow(length, end)?;
    let place = match found {
        Some(place) => place,
        None => call.space.set(&key, b"", None)?,
    };
    call.space.splice(&key, place, offset..end, bytes)?;
    call.reply.integer(length.max(end) as i64);
    Ok(())
}

fn bit_offset(call: &Call<'_>) -> Result<(usize, u8), Refusal> {
    let bit = call
        .integer(2)
        .ok()
        .and_then(|bit| usize::try_from(bit).ok());
    let bit = bit
        .filter(|bit| bit / 8 < LONGEST)
        .ok_or(Refusal::BitOffset)?;
    Ok((bit / 8, 0x80 >> (bit % 8)))
}

pub(super) fn getbit(call: &mut Call<'_>) -> Done {
    let (at, mask) = bit_offset(call)?;
    let found = call.read(&call.key(1), Kind::String)?;
    let byte = found.and_then(|place| call.entry(place).value().get(at).copied());
    call.reply.integer((byte.unwrap_or(0) & mask != 0).into());
    Ok(())
}

pub(super) fn setbit(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let (at, mask) = bit_offset(call)?;
    let is_set = match call.word(3) {
        b"0" => false,
        b"1" => true,
        _ => return Err(Refusal::Bit.into()),
    };
    call.space.may_grow(0, at + 1)?;
    let place = match call.look(&key, Kind::String)? {
        Some(place) => place,
        None => call.space.set(&key, b"", None)?,
    };
    let old = call.entry(place).value().get(at).copied().unwrap_or(0);
    let new = if is_set { old | mask } else { old & !mask };
    call.space.splice(&key, place, at..at + 1, &[new])?;
    call.reply.integer((old & mask != 0).into());
    Ok(())
}

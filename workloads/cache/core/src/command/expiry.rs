//! Redis expiry commands: `EXPIRE`, `TTL`, `PERSIST` and their variants.

use quorate_resp::integer;

use super::{Call, CommandError, Done};
use crate::Millis;

/// The unit of an expiry argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    /// Relative to now.
    Seconds,
    Millis,
    /// Since the epoch.
    AtSeconds,
    AtMillis,
}

impl Unit {
    /// Parses an upper-case option name.
    pub fn of(option: &[u8]) -> Option<Self> {
        Some(match option {
            b"EX" => Self::Seconds,
            b"PX" => Self::Millis,
            b"EXAT" => Self::AtSeconds,
            b"PXAT" => Self::AtMillis,
            _ => return None,
        })
    }

    /// Converts to Unix milliseconds; `None` on overflow.
    fn since_epoch(self, number: i64, call: &mut Call<'_>) -> Option<i64> {
        let millis = match self {
            Self::Seconds | Self::AtSeconds => number.checked_mul(1000)?,
            Self::Millis | Self::AtMillis => number,
        };
        match self {
            Self::Seconds | Self::Millis => {
                let end = millis.checked_add(call.keyspace.now as i64)?;
                // Jitter only shortens a TTL, so no key is served after its requested expiry.
                match millis / 100 * i64::from(call.jitter_percent) {
                    max_jitter @ 1.. => Some(end - call.random.i64(0..=max_jitter)),
                    _ => Some(end),
                }
            }
            Self::AtSeconds | Self::AtMillis => Some(millis),
        }
    }
}

/// Parses the expiry argument of a command such as `SET`. It must be positive.
pub(super) fn parse_expiry(
    call: &mut Call<'_>,
    at: usize,
    unit: Unit,
) -> Result<Millis, CommandError> {
    let number = call.integer(at)?;
    let end = unit.since_epoch(number, call).filter(|_| number > 0);
    end.map(|end| end as Millis)
        .ok_or(CommandError::ExpireTime(call.command.name))
}

/// EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT.
pub(super) fn expire(call: &mut Call<'_>) -> Done {
    let [
        mut only_without,
        mut only_with,
        mut only_later,
        mut only_sooner,
    ] = [false; 4];
    let number = integer(call.arg(2)).ok_or(CommandError::NotInteger)?;
    for at in 3..call.args.len() {
        let option = match () {
            () if call.arg_is(at, "nx") => &mut only_without,
            () if call.arg_is(at, "xx") => &mut only_with,
            () if call.arg_is(at, "gt") => &mut only_later,
            () if call.arg_is(at, "lt") => &mut only_sooner,
            () => {
                return Err(CommandError::other(format!(
                    "Unsupported option {}",
                    call.arg(at).escape_ascii()
                ))
                .into());
            }
        };
        *option = true;
    }
    if only_without && (only_with || only_later || only_sooner) {
        return Err(CommandError::other(
            "NX and XX, GT or LT options at the same time are not compatible",
        )
        .into());
    }
    if only_later && only_sooner {
        return Err(
            CommandError::other("GT and LT options at the same time are not compatible").into(),
        );
    }
    let unit = match call.command.name {
        "expire" => Unit::Seconds,
        "pexpire" => Unit::Millis,
        "expireat" => Unit::AtSeconds,
        _ => Unit::AtMillis,
    };
    let now = call.keyspace.now;
    let end = unit
        .since_epoch(number, call)
        .ok_or(CommandError::ExpireTime(call.command.name))?;
    let key = call.key(1);
    let Some(addr) = call.keyspace.lookup(&key) else {
        if end <= now as i64 {
            // As for DEL: the lease's holder may have fetched the old value.
            call.keyspace.leases.invalidate(&key);
        }
        call.reply.integer(0);
        return Ok(());
    };
    let old = call.entry(addr).expires().map(|old| old as i64);
    let is_refused = only_without && old.is_some()
        || only_with && old.is_none()
        || only_later && old.is_none_or(|old| end <= old)
        || only_sooner && old.is_some_and(|old| end >= old);
    if !is_refused {
        match Millis::try_from(end) {
            Ok(end) if end > now => call.keyspace.expire(&key, addr, Some(end))?,
            _ => call.keyspace.delete(addr),
        }
    }
    call.reply.integer((!is_refused).into());
    Ok(())
}

/// TTL, PTTL, EXPIRETIME and PEXPIRETIME.
pub(super) fn ttl(call: &mut Call<'_>) -> Done {
    let found = call.keyspace.lookup_metadata(&call.key(1));
    let now = call.keyspace.now as i64;
    let result = match found.map(|addr| call.entry(addr).expires()) {
        None => -2,
        Some(None) => -1,
        Some(Some(end)) => match call.command.name {
            "ttl" => (end as i64 - now + 500) / 1000,
            "pttl" => end as i64 - now,
            "expiretime" => (end as i64 + 500) / 1000,
            _ => end as i64,
        },
    };
    call.reply.integer(result);
    Ok(())
}

pub(super) fn persist(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let found = call.keyspace.lookup(&key);
    let found = found.filter(|addr| call.entry(*addr).expires().is_some());
    if let Some(addr) = found {
        call.keyspace.expire(&key, addr, None)?;
    }
    call.reply.integer(found.is_some().into());
    Ok(())
}

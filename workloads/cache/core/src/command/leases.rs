//! The Cache's extensions to the Redis commands: `LEASE` and `FILL`, which let only one client recompute a missing value
//! (stampede protection), and `HOTKEYS`.

use quorate_resp::options::TimeUnit;

use super::expiry::parse_expiry;
use super::{Call, CommandError, Done};
use crate::Millis;
use crate::keyspace::LeaseResult;
use crate::memory::Kind;

fn millis(call: &Call<'_>, at: usize) -> Result<Millis, CommandError> {
    Millis::try_from(call.integer(at)?).map_err(|_| CommandError::NotPositive)
}

/// `LEASE key milliseconds [EARLY milliseconds] [COST milliseconds]`
///
/// Replies with the value or null, and an integer. 0 means that the value is fresh. A positive number is a token: this client
/// should fetch the value within `milliseconds`. A negative number is the remaining time of another client's lease. A value
/// is due if it is missing, if it expires within EARLY, or with a probability that rises with COST and towards its expiry
/// (XFetch: Vattani et al., VLDB 2015).
pub(super) fn lease(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let length = millis(call, 2)?;
    let (mut early, mut cost) = (0, 0);
    for at in (3..call.args.len()).step_by(2) {
        match () {
            () if at + 1 == call.args.len() => return Err(CommandError::Syntax.into()),
            () if call.arg_is(at, "early") => early = millis(call, at + 1)?,
            () if call.arg_is(at, "cost") => cost = millis(call, at + 1)?,
            () => return Err(CommandError::Syntax.into()),
        }
    }
    let found = call.read(&key, Kind::String)?;
    let now = call.keyspace.now;
    let left = found.map_or(Some(0), |addr| {
        call.entry(addr).expires().map(|end| end - now)
    });
    // Between 0 and 1, but never 0.
    let chance = 1.0 - call.random.f64();
    let margin = early as f64 - cost as f64 * chance.ln();
    let is_fresh = left.is_none_or(|left| left > 0 && left as f64 > margin);
    let status = match is_fresh {
        true => 0,
        false => match call.keyspace.leases.acquire(&key, now, length)? {
            LeaseResult::Granted(token) => token as i64,
            LeaseResult::HeldUntil(until) => -((until - now) as i64),
        },
    };
    call.reply.array(2);
    call.reply_value(found);
    call.reply.integer(status);
    Ok(())
}

/// `FILL key token value [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds]`
///
/// Stores the value fetched under a LEASE. Replies null and stores nothing if the lease has expired, or if the key was written
/// or deleted in the meantime, because the fetched value may be stale.
pub(super) fn fill(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let token = call.integer(2)?;
    let expires = match call.args.len() {
        4 => None,
        6 => {
            let unit = TimeUnit::of_option(call.arg(4)).ok_or(CommandError::Syntax)?;
            Some(parse_expiry(call, unit, call.arg(5))?)
        }
        _ => return Err(CommandError::Syntax.into()),
    };
    let now = call.keyspace.now;
    if !call.keyspace.leases.redeem(&key, now, token as u64) {
        call.reply.null();
        return Ok(());
    }
    call.keyspace.set(&key, call.arg(3), expires)?;
    call.reply.ok();
    Ok(())
}

/// `HOTKEYS [count [requests]]`: the most requested keys with at least `requests` per second, each with its reads and writes
/// per second.
pub(super) fn hotkeys(call: &mut Call<'_>) -> Done {
    if call.args.len() > 3 {
        return Err(CommandError::Syntax.into());
    }
    let number = |at: usize, fallback: u64| match call.args.len() > at {
        true => u64::try_from(call.integer(at)?).map_err(|_| CommandError::NotPositive),
        false => Ok(fallback),
    };
    let (count, min_requests) = (number(1, 16)? as usize, number(2, 0)?);
    let own = call
        .hot_keys
        .hottest()
        .iter()
        .filter(|hot| hot.database == call.session.database && hot.requests() >= min_requests);
    let hottest: Vec<_> = own.take(count).collect();
    call.reply.array(hottest.len());
    for hot in hottest {
        call.reply.array(3);
        call.reply.bulk(&hot.key);
        call.reply.integer(hot.reads as i64);
        call.reply.integer(hot.writes as i64);
    }
    Ok(())
}

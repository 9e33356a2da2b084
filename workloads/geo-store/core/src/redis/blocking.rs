//! One attempt of a blocking pop. The listener waits and repeats it, unless it is in a transaction
//! or a script.

use std::time::Duration;

use quorate_resp::frame::Frame;
use quorate_resp::{Args, Request, double};

use super::call::Call;
use super::executor::Executor;
use super::failure::Result;
use super::lists;

/// The last argument of a blocking pop. Zero means no limit.
pub fn blocking_timeout(args: Args<'_>) -> Result<Duration> {
    let seconds =
        double::parse(&args[args.len() - 1]).ok_or("ERR timeout is not a float or out of range")?;
    if seconds < 0.0 {
        return Err("ERR timeout is negative".into());
    }
    let ms = (seconds * 1000.0).ceil();
    if ms >= i64::MAX as f64 {
        return Err("ERR timeout is out of range".into());
    }
    Ok(Duration::from_millis(ms as u64))
}

/// `BLPOP key [key ...] timeout`, `BRPOP`, `BZPOPMIN` and `BZPOPMAX`
pub fn pop(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    blocking_timeout(call.args)?;
    for key in call.args.from(1).iter().take(call.args.len() - 2) {
        let reply = executor.invoke(&Request::of([&call.name.as_bytes()[1..], key, b"1"]))?;
        let mut items = Frame::new(&reply).items().map(Frame::content);
        let Some(element) = items.next() else {
            continue;
        };
        let score = items.next();
        call.reply.array(2 + usize::from(score.is_some()));
        call.reply.bulk(key);
        call.reply.bulk(element);
        if let Some(score) = score {
            double::reply(&mut call.reply, double::parse(score));
        }
        return Ok(());
    }
    call.reply.null_array();
    Ok(())
}

/// `BLMOVE` and `BRPOPLPUSH`
pub fn lmove(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    blocking_timeout(call.args)?;
    lists::lmove(executor, call)
}

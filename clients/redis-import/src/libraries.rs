//! Copies function libraries to every shard of a Cache. Each shard of the source has its own, which are usually the same, so
//! every change may arrive several times.

use anyhow::{Context, Result, bail};
use quorate_net_client::redis::Reply;
use quorate_resp::{Args, Request};

use crate::target::Target;

pub(crate) async fn load(code: &[u8], target: &mut Target) -> Result<()> {
    send(&[b"LOAD", b"REPLACE", code], target).await
}

/// Applies a `FUNCTION` command of the replication stream.
pub(crate) async fn replay(args: Args<'_>, target: &mut Target) -> Result<()> {
    let words = Vec::from_iter(args.from(1).iter());
    let is = |word: &[u8], name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    match words[..] {
        [verb, .., code] if is(verb, "load") => load(code, target).await,
        [verb, payload, ref policy @ ..]
            if is(verb, "restore") && !policy.iter().any(|it| is(it, "flush")) =>
        {
            send(&[verb, payload, b"REPLACE"], target).await
        }
        _ => send(&words, target).await,
    }
}

async fn send(words: &[&[u8]], target: &mut Target) -> Result<()> {
    let request = Request::of([&b"FUNCTION"[..]].iter().chain(words));
    for reply in target.broadcast_request(&request).await? {
        match &reply {
            Reply::Error(error) if error.contains("Library not found") => {}
            Reply::Error(error) if error.contains("already exists") => bail!(
                "another library in the target has a function of the same name ({error}): remove it with FUNCTION DELETE, because --flush keeps libraries"
            ),
            _ => {
                reply
                    .checked()
                    .context("the target refused a function library")?;
            }
        }
    }
    Ok(())
}

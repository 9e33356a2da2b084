//! The sources of scripts by their SHA-1, and the `SCRIPT` command.
//!
//! A connection pool can send `SCRIPT LOAD` and `EVALSHA` to different members, so loaded scripts
//! are stored as keys. Each member caches those that it has seen.

use bytes::Bytes;
use quorate_geo_store_core::redis::database::SCRIPTS;
use quorate_geo_store_core::redis::{NO_SCRIPT, check_script, script_sha};
use quorate_resp::{Args, Request};

use super::client::{Client, Result};
use super::connection::unknown_subcommand;

async fn find(client: &Client, sha: &[u8]) -> Result<Option<Bytes>> {
    let (cache, sha) = (&client.resources.scripts, sha.to_ascii_lowercase());
    if let Some(source) = cache.get(&sha) {
        return Ok(Some(source));
    }
    let reply = client.call(SCRIPTS, &[b"get", &sha]).await?;
    // A null reply has no second line.
    let source = reply
        .splitn(2, |byte| *byte == b'\n')
        .nth(1)
        .and_then(|it| it.strip_suffix(b"\r\n"));
    Ok(source.map(|source| cache.insert(source)))
}

/// Turns an `EVALSHA` or `EVALSHA_RO` into the command `name` with the script's source.
pub async fn resolve(client: &Client, name: &str, args: Args<'_>) -> Result<Request> {
    let source = find(client, &args[1]).await?;
    // In a transaction, only this command may fail.
    let source = source.unwrap_or_else(|| format!("return {{err='{NO_SCRIPT}'}}").into());
    Ok(Request::of(
        [name.as_bytes(), &source]
            .into_iter()
            .chain(args.from(2).iter()),
    ))
}

/// `SCRIPT LOAD script | EXISTS sha1 ... | FLUSH [SYNC | ASYNC]`
pub async fn script(client: &Client, args: Args<'_>, output: &mut Vec<u8>) -> Result {
    let mut reply = client.connection.reply(output);
    match (&args[1].to_ascii_lowercase()[..], args.len()) {
        (b"load", 3) => {
            let (source, handle, sha) = (
                args[2].to_vec(),
                client.handle.clone(),
                script_sha(&args[2]),
            );
            client
                .blocking(move || check_script(&source, handle.redis()))
                .await?;
            client
                .call(SCRIPTS, &[b"set", sha.as_bytes(), &args[2]])
                .await?;
            reply.text(sha);
        }
        (b"exists", 3..) => {
            let mut found = Vec::new();
            for at in 2..args.len() {
                found.push(find(client, &args[at]).await?.is_some());
            }
            reply.array(found.len());
            found.into_iter().for_each(|it| reply.integer(it.into()));
        }
        (b"flush", 2 | 3) => {
            client
                .call(SCRIPTS, &[b"flushdb", args.get(2).unwrap_or(b"sync")])
                .await?;
            client.resources.scripts.clear();
            reply.ok();
        }
        _ => return Err(unknown_subcommand(args, "SCRIPT LOAD, EXISTS and FLUSH")),
    }
    Ok(())
}

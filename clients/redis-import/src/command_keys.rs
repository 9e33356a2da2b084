//! Finds the keys of a replicated command. The source describes its own commands, so this covers
//! those of modules and of later versions.

use std::collections::HashMap;

use anyhow::{Context, Result};
use quorate_net_client::redis::Reply;
use quorate_resp::{Args, Request};

use crate::session::Session;
use crate::stale_keys::Key;

/// By command: the first key, the last key and the step, where these are fixed.
pub(crate) struct CommandKeys(HashMap<String, (usize, isize, usize)>);

impl CommandKeys {
    pub async fn read(source: &mut Session) -> Result<Self> {
        // Since Redis 7, only its subcommands have keys. It is too frequent to ask each time.
        let mut table = HashMap::from([("xgroup".into(), (2, 2, 1))]);
        for command in source.call("COMMAND").await?.items() {
            if let [name, _, flags, first, last, step, ..] = command.items()
                && flags.items().iter().all(|it| it.text() != "movablekeys")
                && let positions @ (1.., _, 1..) = (first.number()?, last.number()?, step.number()?)
            {
                table.insert(name.text().to_lowercase(), positions);
            }
        }
        Ok(Self(table))
    }

    /// `name` is the command in lower case.
    pub async fn find(
        &self,
        source: &mut Session,
        database: u64,
        name: &str,
        args: Args<'_>,
    ) -> Result<Vec<Key>> {
        let key = |name: &[u8]| (database, name.to_vec());
        let Some(&(first, last, step)) = self.0.get(name) else {
            let request = Request::of([&b"COMMAND"[..], b"GETKEYS"].into_iter().chain(args.iter()));
            let names = source.request(&request).await?;
            return Ok(names.items().iter().map(Reply::bytes).map(key).collect());
        };
        let last = usize::try_from(last).unwrap_or(args.len().saturating_add_signed(last));
        let mut keys = Vec::from_iter(
            args.iter()
                .take(last + 1)
                .skip(first)
                .step_by(step)
                .map(key),
        );
        let other_database = match name {
            "move" => args.get(2),
            "copy" => args
                .from(3)
                .iter()
                .skip_while(|it| !it.eq_ignore_ascii_case(b"db"))
                .nth(1),
            _ => None,
        };
        if let Some((number, (_, destination))) = other_database.zip(keys.last()) {
            keys.push((parse_database(number)?, destination.clone()));
        }
        Ok(keys)
    }
}

pub(crate) fn parse_database(digits: &[u8]) -> Result<u64> {
    let number = quorate_resp::integer(digits).and_then(|it| it.try_into().ok());
    number.context("the source sent an invalid database number")
}

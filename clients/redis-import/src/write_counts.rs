//! Notices writes to a source that cannot be followed, by the calls in its `INFO commandstats`.
//!
//! Those include the commands of scripts and transactions, and a save does not reset them. Expiry
//! and eviction are no calls on a primary. They reach a replica as deletions, which are left out there.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use quorate_net_client::redis::Reply;

use crate::session::Session;
use crate::source_guard::is_replica;

const DELETIONS: [&str; 3] = ["del", "unlink", "hdel"];

/// The number of calls of each write command, by shard and command.
pub(crate) struct WriteCounts(BTreeMap<(usize, String), u64>);

impl WriteCounts {
    /// Returns `None` if a shard reports no calls, like some managed services.
    pub async fn read(shards: &mut [Session]) -> Result<Option<Self>> {
        let mut counts = BTreeMap::new();
        for (index, shard) in shards.iter_mut().enumerate() {
            let mut writes = BTreeSet::new();
            add_writes(&shard.call("COMMAND").await?, &mut writes);
            if is_replica(&shard.call("INFO replication").await?) {
                writes.retain(|name| !DELETIONS.contains(&name.as_str()));
            }
            let request = quorate_resp::Request::of(["INFO", "commandstats"]);
            let stats = shard.request(&request).await?;
            let calls = Vec::from_iter(stats.text().lines().filter_map(parse_calls));
            if calls.is_empty() || writes.is_empty() {
                return Ok(None);
            }
            for (name, count) in calls {
                if count > 0 && writes.contains(name) {
                    counts.insert((index, name.to_owned()), count);
                }
            }
        }
        Ok(Some(Self(counts)))
    }

    /// The commands whose counts differ. After `CONFIG RESETSTAT`, those are all that were called.
    pub fn changed_since(&self, earlier: &Self) -> Vec<String> {
        let all = self.0.keys().chain(earlier.0.keys());
        let changed = all.filter(|key| self.0.get(*key) != earlier.0.get(*key));
        let names = BTreeSet::from_iter(changed.map(|(_, name)| name.to_uppercase()));
        Vec::from_iter(names)
    }
}

/// Collects the names of the write commands and subcommands in a reply to `COMMAND`.
fn add_writes(commands: &Reply, names: &mut BTreeSet<String>) {
    for command in commands.items() {
        if let [name, _, flags, ..] = command.items()
            && flags.items().iter().any(|flag| flag.text() == "write")
        {
            names.insert(name.text().to_lowercase());
        }
        if let Some(subcommands) = command.items().get(9) {
            add_writes(subcommands, names);
        }
    }
}

/// Parses a line such as `cmdstat_set:calls=3,usec=9`.
fn parse_calls(line: &str) -> Option<(&str, u64)> {
    let (name, fields) = line.strip_prefix("cmdstat_")?.split_once(":calls=")?;
    Some((name, fields.split(',').next()?.parse().ok()?))
}

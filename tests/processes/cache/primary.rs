//! Finds the primary of a Cache shard in the resource's status.

use anyhow::{Context, Result};
use quorate_testkit::Member;

use super::{Cache, DEADLINE, KIND};

pub(super) fn wait_failover(cache: &Cache, shard: u32, name: &str) -> Result<()> {
    cache.up.wait("a replica is promoted", DEADLINE, || {
        Ok(primaries(cache, shard)?
            .iter()
            .any(|primary| primary != name))
    })
}

/// The members that claim to be a shard's primary. A partitioned one does not learn of the new primary.
fn primaries(cache: &Cache, shard: u32) -> Result<Vec<String>> {
    let resource = cache.up.get(KIND, "demo")?;
    let role = format!("Primary of {shard}");
    let members = resource["status"]["members"]
        .as_array()
        .context("no members")?;
    let found = members
        .iter()
        .filter(|member| member["role"] == role.as_str());
    Ok(found
        .filter_map(|member| member["name"].as_str().map(str::to_owned))
        .collect())
}

pub(super) fn primary(cache: &Cache, shard: u32) -> Result<Member> {
    let names = primaries(cache, shard)?;
    let mut members = cache.up.members()?.into_iter();
    members
        .find(|member| names.contains(&member.name))
        .context("no primary")
}

//! Compares the estimated memory of the imported keys with the room in a Cache.

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::target::Target;

const MIB: u64 = 1 << 20;
/// The estimate is right to within 1/N.
const ERROR_DIVISOR: u64 = 10;
/// The most that an empty member uses, with the buffers of persistence.
const MAX_SERVER_BYTES: u64 = 64 * MIB;
/// A member's function libraries may take 1/N of its memory.
const LIBRARIES_DIVISOR: u64 = 64;

/// The memory of all shards.
struct Room {
    shards: u64,
    memory: u64,
    /// What the servers use without keys.
    servers: u64,
    /// The sixteenths of `memory` that keys may not use.
    reserved_sixteenths: u64,
}

impl Room {
    fn bytes(&self) -> u64 {
        (self.memory / 16 * (16 - self.reserved_sixteenths)).saturating_sub(self.servers)
    }

    /// The `spec.memory` that holds this much, if the shards get equal parts.
    fn memory_for(&self, bytes: u64) -> u64 {
        (bytes + self.servers) / self.shards * 16 / (16 - self.reserved_sixteenths)
    }
}

/// Prints the estimate. Fails if the keys do not fit, and warns if they may not.
pub(crate) async fn check_memory(estimate: u64, spec: &Value, target: &mut Target) -> Result<()> {
    let infos = target.broadcast("INFO").await?;
    let values = |name| infos.iter().filter_map(move |it| it.field(name));
    let has_backlog = spec["mode"] == "Cluster" || spec["mode"] == "Replicated";
    let has_headroom = spec["eviction"]
        .as_str()
        .is_none_or(|it| it == "NoEviction" || it.starts_with("Volatile"));
    let room = Room {
        shards: infos.len() as u64,
        memory: values("maxmemory").sum(),
        // The overhead includes the index of the keys that `--flush` will delete.
        servers: values("used_memory_overhead")
            .map(|it: u64| it.min(MAX_SERVER_BYTES))
            .sum(),
        reserved_sixteenths: u64::from(has_backlog) + u64::from(has_headroom),
    };
    target.reporter.say(&format!(
        "they will take about {} MiB, and the target has room for {} MiB",
        estimate.div_ceil(MIB),
        room.bytes() / MIB
    ));
    // A tier takes the values that do not fit.
    if !spec["tier"]["size"].is_null() {
        return Ok(());
    }
    let error = estimate / ERROR_DIVISOR;
    let advice = format!(
        "raise spec.memory to {}Mi or more",
        room.memory_for(estimate + error).div_ceil(MIB)
    );
    ensure!(
        estimate - error <= room.bytes(),
        "the keys do not fit: {advice}"
    );
    if estimate + error > room.bytes() {
        target
            .reporter
            .warn(&format!("the keys may not fit: {advice}"));
    }
    Ok(())
}

/// Fails if a member cannot hold function libraries of this size.
pub(crate) async fn check_libraries(bytes: u64, target: &mut Target) -> Result<()> {
    let infos = target.broadcast("INFO").await?;
    let memory = infos.iter().filter_map(|it| it.field("maxmemory")).min();
    ensure!(
        memory.is_none_or(|memory| bytes <= memory / LIBRARIES_DIVISOR),
        "the function libraries do not fit: raise spec.memory to {}Mi or more",
        (bytes * LIBRARIES_DIVISOR).div_ceil(MIB) + 1
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advised_memory_has_room_for_the_keys() {
        let mut room = Room {
            shards: 3,
            memory: 3 * 64 * MIB,
            servers: 3 * 24 * MIB,
            reserved_sixteenths: 2,
        };
        assert_eq!(room.bytes(), 96 * MIB);
        room.memory = room.shards * room.memory_for(600 * MIB);
        assert_eq!((room.memory, room.bytes()), (3 * 256 * MIB, 600 * MIB));
    }
}

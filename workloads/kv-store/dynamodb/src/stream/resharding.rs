//! Splits a stream's shards as the ranges of its table split, by size or by load.
//!
//! Shards never merge: a shard names only one parent, so a consumer would not wait for the other.

use crate::catalog::Catalog;
use crate::error::Result;
use crate::layout;
use crate::table::Table;

/// At most 32 shards are open.
const MAX_DEPTH: u32 = 5;

/// Splits the shards whose items span too many ranges.
pub async fn split_shards(catalog: &Catalog, table: &Table) -> Result<()> {
    let Some(stream) = &table.stream else {
        return Ok(());
    };
    for shard in stream.open_shards() {
        let total = 1 << shard.depth();
        let items = layout::segment(table.key.id, shard.0 - total, total);
        // Consumers poll every shard, so their number grows only with the root of the ranges'.
        if shard.depth() < MAX_DEPTH
            && catalog.store.count_ranges(items).await? > 2 * total as usize
        {
            let split = |table: &mut Table| {
                if let Some(current) = table.stream.as_mut().filter(|it| it.id == stream.id) {
                    current.split(shard, catalog.runtime.wall_ms());
                }
                Ok(Vec::new())
            };
            catalog.update(&table.name, split).await?;
        }
    }
    Ok(())
}

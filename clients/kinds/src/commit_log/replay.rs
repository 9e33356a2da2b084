//! Rebuilds the table of a keyed topic.

use std::collections::BTreeMap;

use anyhow::Result;

use super::client::Client;
use super::fetch::{Cursor, fetch, for_each_record};

/// The latest value of each key.
pub type Table = BTreeMap<Vec<u8>, Vec<u8>>;

/// Applies the records up to each cursor's end whose timestamp is at most `until`.
pub fn apply(
    client: &mut Client,
    cursors: &mut [Cursor],
    until: i64,
    table: &mut Table,
) -> Result<()> {
    for cursor in cursors {
        while cursor.next < cursor.end {
            fetch(
                client,
                std::slice::from_mut(cursor),
                500,
                |cursor, batch| {
                    for_each_record(batch, |record| {
                        let applies = (cursor.next..cursor.end).contains(&record.offset)
                            && record.timestamp <= until;
                        match (record.key.filter(|_| applies), record.value) {
                            (Some(key), Some(value)) => table.insert(key.into(), value.into()),
                            (Some(key), None) => table.remove(key),
                            (None, _) => None,
                        };
                        Ok(())
                    })
                },
            )?;
        }
    }
    Ok(())
}

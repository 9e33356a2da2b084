//! State changes in memory.

use std::collections::BTreeMap;

/// The memory of an entry beyond its key and value.
const ENTRY_OVERHEAD: usize = 80;

/// One key group's changes in one epoch. `None` is a deletion.
pub type Delta = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

fn entry_bytes(key: &[u8], value: Option<&[u8]>) -> usize {
    ENTRY_OVERHEAD + key.len() + value.map_or(0, <[u8]>::len)
}

/// Sets an entry, and adjusts the memory in `bytes`.
pub fn set(delta: &mut Delta, key: &[u8], value: Option<&[u8]>, bytes: &mut usize) {
    *bytes += entry_bytes(key, value);
    let Some(stored) = delta.get_mut(key) else {
        delta.insert(key.to_vec(), value.map(<[u8]>::to_vec));
        return;
    };
    *bytes -= entry_bytes(key, stored.as_deref());
    match value {
        Some(value) => value.clone_into(stored.get_or_insert_default()),
        None => *stored = None,
    }
}

/// Removes an entry without leaving a deletion, and adjusts the memory in `bytes`.
pub fn remove(delta: &mut Delta, key: &[u8], bytes: &mut usize) {
    if let Some(stored) = delta.remove(key) {
        *bytes -= entry_bytes(key, stored.as_deref());
    }
}

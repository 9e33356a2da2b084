//! Selections from a history and phrases that several checkers need.

use std::collections::BTreeMap;

use anyhow::{Error, Result, anyhow};
use quorate_history::{Anomaly, History, Value, abbreviate};

// A fixed seed makes the reported anomalies a function of the history.
pub(crate) type Map<K, V> = std::collections::HashMap<K, V, foldhash::fast::FixedState>;
pub(crate) type Set<K> = std::collections::HashSet<K, foldhash::fast::FixedState>;

/// How many anomalies of one type are explained. Lost writes are all listed.
pub(crate) const MAX_ANOMALIES: usize = 100;

/// The indices of all operations in order of invocation.
pub(crate) fn in_order(history: &History) -> Vec<usize> {
    let operations = &history.operations;
    let mut indices: Vec<usize> = (0..operations.len()).collect();
    indices.sort_by_key(|&i| (operations[i].invoked, operations[i].returned));
    indices
}

/// The indices of each key's operations in order of invocation.
pub(crate) fn by_key(history: &History) -> BTreeMap<&str, Vec<usize>> {
    let mut keys: Map<&str, Vec<usize>> = Map::default();
    for index in in_order(history) {
        keys.entry(&history.operations[index].key)
            .or_default()
            .push(index);
    }
    keys.into_iter().collect()
}

/// The successful reads of one key that are marked as final. If none of its operations is marked,
/// as in most of Jepsen's histories, those that began after its last acknowledged write.
pub(crate) fn settled_reads(history: &History, indices: &[usize]) -> Vec<usize> {
    let operations = || indices.iter().map(|&i| (i, &history.operations[i]));
    let has_marks = operations().any(|(_, o)| o.is_final);
    let writes = operations().filter(|(_, o)| o.is_ok() && !o.is_read());
    let last_write = writes.map(|(_, o)| o.returned).max();
    operations()
        .filter(|(_, o)| o.is_ok() && o.is_read())
        .filter(|(_, o)| {
            if has_marks {
                o.is_final
            } else {
                Some(o.invoked) > last_write
            }
        })
        .map(|(i, _)| i)
        .collect()
}

/// Each node's last settled read of one key.
pub(crate) fn final_reads(history: &History, indices: &[usize]) -> Vec<usize> {
    let mut last = BTreeMap::new();
    for read in settled_reads(history, indices) {
        last.insert(&history.operations[read].node, read);
    }
    last.into_values().collect()
}

/// The elements of a list or set that operation `index` read. A missing key is empty.
pub(crate) fn elements<'a>(
    history: &History,
    index: usize,
    value: &'a Value,
) -> Result<&'a [Value]> {
    match value {
        Value::Null => Ok(&[]),
        Value::Array(items) => Ok(items),
        _ => Err(malformed(history, index, "a list as the result")),
    }
}

/// The error for an operation that a checker cannot interpret.
pub(crate) fn malformed(history: &History, index: usize, expected: &str) -> Error {
    anyhow!("operation {}: expected {expected}", history.cite(index))
}

/// The anomaly of a read whose value was written by no operation, or only by one that failed.
pub(crate) fn unwritten(
    history: &History,
    read: usize,
    value: &Value,
    failed: Option<usize>,
) -> Anomaly {
    let observed = format!("{} observed {}", history.cite(read), abbreviate(value));
    match failed {
        Some(write) => {
            let sentence = format!(
                "{observed}, which only {} tried to write.",
                history.cite(write)
            );
            Anomaly::new("aborted-read", sentence, [write, read]).edge(write, read, "wr")
        }
        None => Anomaly::new(
            "garbage-read",
            format!("{observed}, which no operation wrote."),
            [read],
        ),
    }
}

/// Names the last few of these operations, and counts the others.
pub(crate) fn cite_all(history: &History, indices: &[usize]) -> String {
    let (earlier, named) = indices.split_at(indices.len().saturating_sub(6));
    let named: Vec<String> = named.iter().map(|&index| history.cite(index)).collect();
    match earlier.len() {
        0 => named.join(", "),
        more => format!(
            "{} and {}",
            named.join(", "),
            count(more, "earlier operation")
        ),
    }
}

/// `1 key` or `2 keys`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

//! A merge of several queues by time, which never reorders the items of one queue.

use std::collections::{BTreeMap, VecDeque};

pub struct MergeQueue<K, T>(BTreeMap<K, VecDeque<(i64, T)>>);

impl<K, T> Default for MergeQueue<K, T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord, T> MergeQueue<K, T> {
    pub fn push(&mut self, queue: K, time: i64, item: T) {
        self.0.entry(queue).or_default().push_back((time, item));
    }

    /// The first item of each queue, with its time.
    pub fn heads(&self) -> impl Iterator<Item = &(i64, T)> {
        self.0.values().filter_map(VecDeque::front)
    }

    pub fn next_time(&self) -> Option<i64> {
        self.heads().map(|(time, _)| *time).min()
    }

    /// Removes the earliest head, unless it is later than `until`.
    pub fn pop(&mut self, until: i64) -> Option<(i64, T)> {
        let queues = self.0.values_mut().filter(|queue| !queue.is_empty());
        let earliest = queues.min_by_key(|queue| queue[0].0)?;
        earliest.pop_front_if(|(time, _)| *time <= until)
    }
}

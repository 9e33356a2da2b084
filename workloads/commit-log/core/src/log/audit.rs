//! A self-check for simulations: recomputes a log's state from its batches, without the summary files.

use std::ops::ControlFlow;

use super::producers::Producer;
use super::tail::Tail;
use super::{Log, segment};

impl Log {
    /// Panics if the state in memory differs from the segment files. A damaged log is skipped.
    pub(crate) fn audit(&self) {
        if self.has_failed || self.bytes() == 0 {
            return;
        }
        let dir = self.dir.display();
        // Compaction and retention remove batches whose effect stays in the state.
        let mut is_whole = self.start == 0 && self.cleaned == 0;
        let mut replayed = Tail::new(self.segments().next().map_or(0, |first| first.base));
        let mut emptied = Vec::new();
        for segment in self.segments() {
            let scanned = self.reader().with_file(segment, |file| {
                segment::scan(file, 0..segment.bytes, &mut |_, batch| {
                    replayed.recover_batch(batch, 0)?;
                    // An unfinished compaction has not moved the cleaner checkpoint.
                    is_whole &= batch.header.count > 0;
                    let last = batch.header.last_offset();
                    if batch.header.count == 0 {
                        emptied.push(batch.header.base_offset..=last);
                    }
                    assert!(
                        last < self.start
                            || self.tail.epochs.at(last) == Some(batch.header.leader_epoch),
                        "{dir}: the leader epoch of offset {last}"
                    );
                    ControlFlow::Continue(())
                })
            });
            let Ok((_, None)) = scanned else { return };
            let found = replayed.roll();
            assert!(
                found.base == segment.base
                    && (segment.is_thinned() || found.index == segment.index),
                "{dir}: the offset index"
            );
            if is_whole {
                assert_eq!(
                    found.aborted, segment.aborted,
                    "{dir}: the transaction index"
                );
            }
        }
        assert_eq!(replayed.end, self.tail.end, "{dir}: the end offset");
        if self.start == 0 {
            // Without fsync, a power loss can take an abort marker whose records are compacted.
            // The summary rightly keeps that transaction open until the marker is fetched again.
            // A marker that compaction removed is no such case: it raises the tombstone horizon.
            for (producer, first) in &self.tail.transactions.open {
                if *first >= self.tombstone_horizon && emptied.iter().any(|it| it.contains(first)) {
                    replayed.transactions.open.insert(*producer, *first);
                }
            }
            assert_eq!(
                replayed.transactions.open, self.tail.transactions.open,
                "{dir}: the open transactions"
            );
        }
        for producer in self
            .tail
            .producers
            .to_vec()
            .into_iter()
            .filter(|_| is_whole)
        {
            assert_eq!(
                replayed.producers.get(producer.id),
                Some(&Producer {
                    seen: 0,
                    ..producer
                }),
                "{dir}: the producer state"
            );
        }
    }
}

//! Watchers that are sometimes slow, and move between members. Each gets every change of its range
//! once and in order, unless its revision is compacted.

use quorate_raft_cluster_core::watch::Delivery;
use quorate_raft_cluster_core::{Change, Compacted, Interval};

use super::keys::{event_of, in_range};
use super::model::READABLE;
use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::ms;

impl World {
    pub(super) fn watcher_step(&mut self, number: usize) {
        let is_slow = self.phase == Phase::Faults && self.rng.u8(..15) == 0;
        let pause = self.rng.u64(1..ms(if is_slow { 1000 } else { 100 }));
        self.after(pause, Event::Watcher(number));
        match self.kind.watchers[number].connection {
            Some((at, generation)) if self.is_running(at, generation) => {
                if self.rng.u8(..20) == 0 {
                    self.disconnect(number, at);
                } else if !self.nodes[at].is_paused() {
                    self.deliver(number, at);
                }
            }
            _ => self.connect(number),
        }
    }

    fn connect(&mut self, number: usize) {
        let at = self.rng.usize(..self.nodes.len());
        let (node, watcher) = (&mut self.nodes[at], &mut self.kind.watchers[number]);
        if let Some(process) = &mut node.process {
            let range = Interval::new(&watcher.key, &watcher.range_end);
            process.hub.add(number as u64, 0, range, watcher.after);
            watcher.connection = Some((at, node.generation));
            watcher.is_idle = false;
            self.counters
                .add_if("watches resumed after a restart", node.generation > 1);
        }
    }

    fn disconnect(&mut self, number: usize, at: usize) {
        self.process(at).hub.close(number as u64);
        self.kind.watchers[number].connection = None;
    }

    fn deliver(&mut self, number: usize, at: usize) {
        let hub = &self.process(at).hub;
        let (next, published) = (hub.next(number as u64), hub.revision());
        let was_idle = std::mem::replace(&mut self.kind.watchers[number].is_idle, next.is_none());
        assert!(
            !was_idle || next.is_none(),
            "watch: the stream was not woken for {next:?}"
        );
        let (changes, reached) = match next {
            // A progress notification.
            None => (Vec::new(), published),
            Some((id, Delivery::Changes(changes, reached))) => {
                self.process(at).hub.advance(number as u64, id, reached);
                let reached = changes.last().map_or(0, |last| last.revision);
                (changes, reached)
            }
            Some((id, Delivery::Backfill { range, after })) => {
                match self
                    .view(at)
                    .changes(after, &|key| range.contains(key))
                    .expect(READABLE)
                {
                    Ok((changes, reached)) => {
                        self.counters.add("watches served from the stored history");
                        self.process(at).hub.advance(number as u64, id, reached);
                        (changes, reached)
                    }
                    Err(Compacted(revision)) => {
                        // The events of the compacted revision itself remain.
                        let unavailable = self.readable(at).0.saturating_sub(1);
                        assert!(
                            after < revision && revision == unavailable,
                            "watch: revision {after} is not compacted"
                        );
                        self.counters.add("watches cancelled by compaction");
                        self.kind.watchers[number].after = revision;
                        return self.disconnect(number, at);
                    }
                }
            }
        };
        self.check_delivery(number, at, &changes, reached);
    }

    fn check_delivery(&mut self, number: usize, at: usize, changes: &[Change], reached: u64) {
        if changes.is_empty() && reached <= self.kind.watchers[number].after {
            return;
        }
        let compacted = self.view(at).header().expect(READABLE).compacted;
        let (model, watcher) = (&self.kind.model.keys, &mut self.kind.watchers[number]);
        let after = watcher.after;
        let later = &model.events[model.events.partition_point(|it| it.0 <= after)..];
        let expected = later
            .iter()
            .filter(|it| it.0 <= reached && in_range(&it.1, &watcher.key, &watcher.range_end));
        let found = Vec::from_iter(changes.iter().map(event_of));
        assert_eq!(
            found,
            Vec::from_iter(expected.cloned()),
            "watch: from {after} to {reached}"
        );
        for change in changes.iter().filter(|it| it.revision > compacted) {
            let found = change
                .previous_record()
                .expect(READABLE)
                .map(|it| it.into_key_value(change.key.clone()));
            let expected = model
                .at(change.revision - 1)
                .iter()
                .find(|kv| kv.key == change.key);
            assert_eq!(found.as_ref(), expected, "watch: the previous pair");
        }
        watcher.after = after.max(reached);
    }
}

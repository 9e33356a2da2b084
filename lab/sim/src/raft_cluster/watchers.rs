//! Watchers that are sometimes slow, and move between members. Each gets every change of its range
//! once and in order, unless its revision is compacted.

use quorate_raft_cluster_core::watch::Delivery;
use quorate_raft_cluster_core::{Change, Compacted, Interval, KeyRange};

use super::model::event_of;
use super::process::READABLE;
use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::ms;

impl World {
    pub(super) fn watcher_step(&mut self, number: usize) {
        let is_slow = self.phase == Phase::Faults && self.rng.u8(..15) == 0;
        let pause = self.rng.u64(1..ms(if is_slow { 2000 } else { 100 }));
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
            self.counters
                .add_if("watches resumed after a restart", node.generation > 1);
        }
    }

    fn disconnect(&mut self, number: usize, at: usize) {
        self.process(at).hub.close(number as u64);
        self.kind.watchers[number].connection = None;
    }

    fn deliver(&mut self, number: usize, at: usize) {
        let hub = &mut self.process(at).hub;
        let (changes, reached) = match hub.next(number as u64) {
            // A progress notification.
            None => (Vec::new(), hub.revision()),
            Some((_, Delivery::Changes(changes))) => {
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
                        let compacted = self.view(at).header().expect(READABLE).compacted;
                        assert!(
                            after < compacted,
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
        let compacted = self.view(at).header().expect(READABLE).compacted;
        let (model, watcher) = (&self.kind.model, &mut self.kind.watchers[number]);
        let (range, after) = (
            KeyRange::new(&watcher.key, &watcher.range_end),
            watcher.after,
        );
        let later = &model.events[model.events.partition_point(|it| it.0 <= after)..];
        let expected = later
            .iter()
            .filter(|it| it.0 <= reached && range.contains(&it.1));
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

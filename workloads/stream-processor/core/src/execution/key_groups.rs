//! Starts key groups with their sources and sinks, and moves them at a barrier.

use bytes::Bytes;
use quorate_stream_processor_operators::{State, StateError, Timers};

use super::Execution;
use super::peer::Pressure;
use crate::group_set::GroupSet;
use crate::io::{Effect, Notice};
use crate::message::Handoff;
use crate::metadata::Assignment;
use crate::planted::planted;
use crate::state::keys::CONNECTOR_SLOT;
use crate::state::overlay;

/// A snapshot is stored in pages, because an outbox has megabytes and the store copies values whole.
const PAGES_PER_FILE: usize = 32;

/// A part of a key group's connectors.
#[derive(Clone, Copy)]
pub enum Half {
    Sources = 0,
    Sinks = 1,
}

impl Half {
    /// The key of one page of its snapshot.
    fn key(self, page: usize) -> [u8; 5] {
        let [a, b, c, d] = (page as u32).to_be_bytes();
        [self as u8, a, b, c, d]
    }
}

impl Execution {
    /// Starts the waiting key groups whose state is complete.
    pub(super) fn start_key_groups(&mut self, current: GroupSet) -> Result<(), StateError> {
        let ready = (self.waiting - self.awaits_handoff) & current;
        if ready.is_empty() {
            return Ok(());
        }
        for group in ready.iter() {
            for timers in self
                .vertices
                .iter_mut()
                .filter_map(|vertex| vertex.timers.get_mut(group))
            {
                *timers = Timers::default();
            }
            let (sources, sinks) = (
                self.read_snapshot(group, Half::Sources)?,
                self.read_snapshot(group, Half::Sinks)?,
            );
            self.connectors
                .add_sources(group as u32, sources)
                .map_err(StateError)?;
            self.connectors
                .add_sinks(group as u32, sinks, self.epoch - 1)
                .map_err(StateError)?;
        }
        self.connectors.checkpoint_completed(self.completed);
        self.waiting -= ready;
        if self.waiting.is_empty() {
            let duration = self.now.monotonic - self.paused_at;
            self.effects.push(Effect::Notice(match &self.sealed {
                Some(sealed) => Notice::Moved {
                    groups: sealed.received.len(),
                    pause: duration,
                },
                None => Notice::Restored {
                    attempt: self.attempt,
                    epoch: self.completed,
                    duration,
                },
            }));
        }
        self.release_held()
    }

    fn read_snapshot(&mut self, group: usize, half: Half) -> Result<Option<Bytes>, StateError> {
        let state = self.state.select(group, CONNECTOR_SLOT);
        let (mut pages, mut page) = (Vec::<Bytes>::new(), Vec::new());
        while state.get(&half.key(pages.len()), &mut page)? {
            pages.push(std::mem::take(&mut page).into());
        }
        let snapshot = (!pages.is_empty()).then(|| pages.concat().into());
        self.snapshots[group][half as usize] = pages;
        Ok(snapshot)
    }

    /// Adds the changed pages of the snapshots to the epoch's state.
    pub(super) fn snapshot_connectors(&mut self, half: Half) {
        for group in self.owned.iter() {
            let snapshot = match half {
                Half::Sources => self.connectors.snapshot_sources(group as u32, self.epoch),
                Half::Sinks => self.connectors.snapshot_sinks(group as u32, self.epoch),
            };
            let pages = snapshot.chunks(self.config.file_bytes / PAGES_PER_FILE);
            let pages: Vec<_> = pages.map(|page| snapshot.slice_ref(page)).collect();
            let state = self.state.select(group, CONNECTOR_SLOT);
            let stored = &mut self.snapshots[group][half as usize];
            for index in 0..pages.len().max(stored.len()) {
                match pages.get(index) {
                    page if page == stored.get(index) => {}
                    Some(page) => state.put(&half.key(index), page),
                    None => state.delete(&half.key(index)),
                }
            }
            *stored = pages;
        }
    }

    /// Switches to the next epoch's assignment. The new owners already have the last checkpoint, so
    /// they get only the sealed epoch's changes.
    pub(super) fn reassign(&mut self, next: Assignment) {
        let before = self.owned;
        self.assignment = next;
        self.apply_level();
        self.update_routes();
        self.reset_watermarks();
        self.waiting = self.owned - before;
        self.awaits_handoff = self.waiting;
        for group in (before - self.owned).iter() {
            self.connectors.remove_sources(group as u32);
            self.connectors.remove_sinks(group as u32);
            self.state.evict(group);
            self.snapshots[group] = Default::default();
        }
        for peer in self
            .peers
            .iter_mut()
            .filter(|peer| peer.groups.intersects(before))
        {
            let groups = peer.groups & before;
            let mut records = overlay::encode(&self.state.sealed(groups));
            if planted!(HandoffWithoutDelta) {
                records.clear();
            }
            peer.batch.handoff = Some(Handoff { groups, records });
            peer.flush(
                self.epoch,
                &self.watermarks,
                Pressure::default(),
                self.now.monotonic,
            );
        }
    }

    pub(super) fn on_handoff(&mut self, handoff: Handoff) {
        assert!(
            (handoff.groups - self.awaits_handoff).is_empty(),
            "a key group is handed over once"
        );
        self.state.receive(handoff.records.clone());
        let sealed = self.sealed.as_mut().expect("a handoff follows a barrier");
        sealed.records.push(handoff.records);
        self.awaits_handoff -= handoff.groups;
        self.has_work = true;
    }
}

//! The node's access to the storage engine.

use bytes::Bytes;

use crate::change::{Damaged, frames};
use crate::cluster::map::Role;
use crate::slot::Slots;
use crate::{Dump, Engine, Millis};

/// The engine with the current wall-clock time.
#[derive(Debug)]
pub struct Data<'a> {
    /// The engine; its journal must be on.
    pub engine: &'a mut Engine,
    /// The time by which entries expire.
    pub now: Millis,
}

impl Data<'_> {
    /// Sets the engine's role and served slots.
    pub(super) fn serve(&mut self, role: Role, slots: &Slots) {
        self.engine.follow(!matches!(role, Role::Primary { .. }));
        self.engine.serve(slots);
    }

    /// Deletes all keys without replicating the deletion.
    pub(super) fn clear(&mut self) {
        self.engine.drop_slots(&Slots::all());
        self.engine.journal().clear();
    }

    /// Applies frames from a primary.
    pub(super) fn apply(&mut self, bytes: &[u8]) -> Result<(), Damaged> {
        let mut frames = frames(bytes);
        for frame in &mut frames {
            self.engine.apply(frame, self.now)?;
        }
        match frames.rest().is_empty() {
            true => Ok(()),
            false => Err(Damaged),
        }
    }

    /// The next frames of a snapshot, and whether more follow.
    pub(super) fn copy(&mut self, copy: &mut Dump, at_most: usize) -> (Bytes, bool) {
        let mut frames = Vec::new();
        let more = self.engine.dump(copy, at_most, &mut frames);
        (frames.into(), more)
    }
}

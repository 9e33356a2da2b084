//! The note of how far a log is durable, shared with the [`Flush`](super::Flush) that is under way.

use std::sync::{Arc, Mutex, PoisonError};

use quorate_store::{LogError, Position, Synced};

/// See the module.
#[derive(Clone)]
pub struct Witness(Arc<Mutex<Option<Synced>>>);

impl Witness {
    pub fn new(synced: Synced) -> Self {
        Self(Arc::new(Mutex::new(Some(synced))))
    }

    /// See [`Synced::note`]. If the disk refuses, the last note holds, which says less.
    pub fn note(&self, position: Position) {
        let _ = self.with(|synced| synced.as_mut().map(|synced| synced.note(position)));
    }

    /// See [`Synced::vouch`].
    pub fn vouch(&self, position: Position) -> Result<(), LogError> {
        self.with(|synced| synced.as_mut().map(|synced| synced.vouch(position)))
    }

    /// See [`Synced::lower`]. It is the last word: a flush that began before would vouch for what is gone.
    pub fn lower(&self, position: Position) -> Result<(), LogError> {
        self.with(|synced| synced.take().map(|mut synced| synced.lower(position)))
    }

    fn with(
        &self,
        act: impl FnOnce(&mut Option<Synced>) -> Option<Result<(), LogError>>,
    ) -> Result<(), LogError> {
        let mut synced = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        act(&mut synced).unwrap_or(Err(LogError::Poisoned))
    }
}

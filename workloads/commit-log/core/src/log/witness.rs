//! The recovery point: the position up to which a log is known to be durable.

use std::sync::{Arc, Mutex, PoisonError};

use quorate_store::{LogError, Position, Synced};

/// A handle to the `synced` file, shared with the in-flight [`Flush`](super::Flush).
#[derive(Clone)]
pub struct Witness(Arc<Mutex<Option<Synced>>>);

impl Witness {
    pub fn new(synced: Synced) -> Self {
        Self(Arc::new(Mutex::new(Some(synced))))
    }

    /// Advances the recovery point without an fsync. On an I/O error the previous, lower one stays valid.
    pub fn note(&self, position: Position) {
        let _ = self.with(|synced| synced.as_mut().map(|synced| synced.note(position)));
    }

    /// Advances the recovery point durably.
    pub fn vouch(&self, position: Position) -> Result<(), LogError> {
        self.with(|synced| synced.as_mut().map(|synced| synced.vouch(position)))
    }

    /// Lowers the recovery point for a truncation and closes the handle, so that an earlier flush cannot checkpoint truncated
    /// records.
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

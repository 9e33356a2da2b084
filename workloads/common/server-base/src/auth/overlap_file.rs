//! Follows the operator's overlap file.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result};
use quorate_wire::Overlap;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::source::POLL_INTERVAL;

/// The current [`Overlap`]. The default is always empty.
#[derive(Clone, Default)]
pub struct OverlapFile(Arc<Shared>);

#[derive(Default)]
struct Shared {
    path: Option<PathBuf>,
    content: watch::Sender<Overlap>,
    /// Held during a reload, so that an older read cannot replace a newer one.
    has_failed: Mutex<bool>,
}

impl OverlapFile {
    /// Reads the file now and whenever it changes. Blocks, and needs a tokio runtime.
    pub fn open(path: Option<&Path>) -> Self {
        let Some(path) = path else {
            return Self::default();
        };
        let file = Self(Arc::new(Shared {
            path: Some(path.into()),
            ..Shared::default()
        }));
        file.reload();
        let weak = Arc::downgrade(&file.0);
        tokio::spawn(async move {
            while let Some(file) = weak.upgrade().map(Self)
                && spawn_blocking(move || file.reload()).await.is_ok()
            {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        file
    }

    /// The content. Do not hold it across an `await`.
    pub fn current(&self) -> watch::Ref<'_, Overlap> {
        self.0.content.borrow()
    }

    /// Reports the current content as a change, and then every later one.
    pub fn changes(&self) -> watch::Receiver<Overlap> {
        let mut changes = self.0.content.subscribe();
        changes.mark_changed();
        changes
    }

    /// The further passwords of a principal.
    pub fn passwords(&self, principal: &str) -> Vec<Vec<u8>> {
        let overlap = self.current();
        let passwords = overlap.passwords.get(principal).into_iter().flatten();
        passwords.map(|it| it.as_bytes().to_vec()).collect()
    }

    /// After a failure the revision stays behind, so the resource's status names this member.
    pub(super) fn reload(&self) {
        let Some(path) = &self.0.path else { return };
        let mut has_failed = self.0.has_failed.lock().expect("a reload does not panic");
        let result = read(path);
        let had_failed = std::mem::replace(&mut *has_failed, result.is_err());
        match result {
            Ok(overlap) if overlap == *self.current() => {}
            Ok(overlap) => _ = self.0.content.send_replace(overlap),
            Err(_) if had_failed => {}
            Err(error) => {
                tracing::warn!("overlap-file: {error}; the previous content stays in use")
            }
        }
    }
}

fn read(path: &Path) -> Result<Overlap> {
    match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Overlap::default()),
        // The parser's error may quote a password.
        bytes => serde_json::from_slice(&bytes?)
            .ok()
            .context("it is malformed"),
    }
}

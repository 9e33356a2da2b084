//! The source code of the function libraries. It is replicated and saved with the keys, always as a whole.

use super::{Keyspace, WriteError};
use crate::change::{Journal, LibraryPolicy};
use crate::encoding::{pack, unpack};
use crate::planted::planted;

/// All libraries together may take 1/N of the memory.
const LIBRARIES_DIVISOR: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Libraries {
    /// Each source after its length.
    packed: Vec<u8>,
    /// Counts the changes, so that the engine knows when to compile them again.
    pub version: u64,
}

impl Libraries {
    pub fn sources(&self) -> impl Iterator<Item = &[u8]> {
        unpack(&self.packed)
    }

    pub fn is_empty(&self) -> bool {
        self.packed.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.packed.len()
    }
}

impl Keyspace {
    pub fn max_library_bytes(&self) -> usize {
        self.configured_bytes() / LIBRARIES_DIVISOR
    }

    /// Replaces all libraries for a client.
    pub fn set_libraries<'a>(
        &mut self,
        sources: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<(), WriteError> {
        let packed = pack(sources);
        if packed.is_empty() && self.libraries.is_empty() {
            return Ok(());
        }
        if packed.len() > self.libraries.bytes() {
            if packed.len() > self.max_library_bytes() {
                return Err(WriteError::LibrariesTooLarge);
            }
            self.check_room(|| packed.len())?;
        }
        self.check_frame_size(|| 0)?;
        self.store_libraries(&packed, LibraryPolicy::Replace);
        Ok(())
    }

    pub fn store_libraries(&mut self, packed: &[u8], policy: LibraryPolicy) {
        self.journal.libraries(packed, policy);
        let is_kept = policy == LibraryPolicy::IfNone && !self.libraries.is_empty();
        if !is_kept && packed != self.libraries.packed {
            self.libraries.packed = packed.into();
            self.libraries.version += 1;
        }
    }

    /// Appends the libraries to a snapshot.
    pub fn write_libraries(&self, policy: LibraryPolicy, to: &mut Journal) {
        if planted!(SnapshotOmitsLibraries) {
            return;
        }
        if policy == LibraryPolicy::Replace || !self.libraries.is_empty() {
            to.libraries(&self.libraries.packed, policy);
        }
    }
}

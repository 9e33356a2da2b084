//! The ballast: a preallocated file that is deleted when the volume runs out of space. Recovery,
//! deletes and compaction must all write before they free anything.

use std::io;
use std::path::Path;

use crate::fs::FileSystem;

/// The file's name in the data directory.
pub const NAME: &str = "ballast";
/// Its size.
pub const BYTES: u64 = 64 << 20;
/// It is released while a memtable still fits, so that no write has to fail first.
pub const RELEASE_BELOW_BYTES: u64 = 32 << 20;

/// Releases or allocates the ballast, as the free space demands. Returns whether it exists now.
pub fn adjust(disk: &dyn FileSystem) -> io::Result<bool> {
    let (path, free) = (Path::new(NAME), disk.available()?);
    let size = disk.size(path)?;
    if size == BYTES && free >= RELEASE_BELOW_BYTES {
        return Ok(true);
    }
    let fits = free >= 2 * BYTES;
    if size > 0 || fits {
        disk.remove(path)?;
        // A journaling file system reuses the blocks only after its next commit.
        disk.sync_dir(Path::new(""))?;
    }
    if fits {
        disk.create(path)?.set_len(BYTES)?;
    }
    Ok(fits)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemFs;

    #[test]
    fn the_space_of_a_released_ballast_does_not_bring_it_back() {
        let disk = MemFs::default();
        for (free_mib, exists) in [
            (128, true),
            (32, true),
            (31, false),
            (95, false),
            (128, true),
        ] {
            disk.set_available(free_mib << 20);
            assert_eq!(adjust(&disk).unwrap(), exists, "{free_mib}");
            assert_eq!(disk.size(Path::new(NAME)).unwrap() == BYTES, exists);
        }
    }
}

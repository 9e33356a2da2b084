//! Deletes the files of emptied logs in steps. Unlinking takes time for each byte, and the broker must keep sending heartbeats.

use std::io;
use std::path::Path;

use quorate_store::Disk;

use crate::Millis;

/// The directory of the logs that wait to be deleted.
const DISCARDED_DIR: &str = "discarded";

/// Removes a log's directory. One with more than `max_bytes` is only moved away, for [`delete_discarded`].
pub(super) fn discard(disk: &Disk, dir: &Path, max_bytes: u64, now: Millis) -> io::Result<()> {
    // A failing disk may refuse to list or to move the files, and still delete them.
    let is_large = bytes_in(disk, dir).is_ok_and(|bytes| bytes > max_bytes);
    if is_large && move_away(disk, dir, now).is_ok() {
        return Ok(());
    }
    disk.remove_dir_all(dir)
}

fn bytes_in(disk: &Disk, dir: &Path) -> io::Result<u64> {
    let names = disk.list(dir)?.into_iter();
    names.map(|name| disk.size(&dir.join(name))).sum()
}

fn move_away(disk: &Disk, dir: &Path, now: Millis) -> io::Result<()> {
    let name = format!("{}-{now}", dir.display()).replace('/', "-");
    disk.create_dir_all(Path::new(DISCARDED_DIR))?;
    disk.rename(dir, &Path::new(DISCARDED_DIR).join(name))
}

/// Deletes about `max_bytes` of the discarded logs. Returns whether more may remain.
///
/// # Errors
/// An I/O error.
pub fn delete_discarded(disk: &Disk, max_bytes: u64) -> io::Result<bool> {
    let Some(log) = disk.list(Path::new(DISCARDED_DIR))?.pop() else {
        return Ok(false);
    };
    let dir = Path::new(DISCARDED_DIR).join(log);
    let mut deleted = 0;
    for name in disk.list(&dir)? {
        if deleted >= max_bytes {
            return Ok(true);
        }
        let file = dir.join(name);
        deleted += disk.size(&file)?;
        disk.remove(&file)?;
    }
    disk.remove_dir_all(&dir).map(|()| true)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_store::MemFs;

    use super::*;

    #[test]
    fn a_large_log_is_deleted_in_steps_and_a_small_one_at_once() {
        for (max_bytes, expected_steps) in [(200, 3), (600, 0)] {
            let disk: Disk = Arc::new(MemFs::default());
            let dir = Path::new("topics/t/0");
            disk.create_dir_all(dir).unwrap();
            for segment in 0..6 {
                let mut file = disk.create(&dir.join(segment.to_string())).unwrap();
                file.write_at(0, &[1; 100]).unwrap();
            }
            discard(&disk, dir, max_bytes, 7).unwrap();
            assert!(disk.list(Path::new("topics/t")).unwrap().is_empty());

            let mut steps = 0;
            while delete_discarded(&disk, max_bytes).unwrap() {
                steps += 1;
            }
            assert_eq!(steps, expected_steps);
            assert!(disk.list(Path::new(DISCARDED_DIR)).unwrap().is_empty());
        }
    }
}

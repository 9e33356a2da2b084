//! Corrupts stored data.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::Result;
use walkdir::WalkDir;

/// How much of each file is considered.
const MAX_SCAN_BYTES: u64 = 1 << 20;

/// Flips one bit below `folder`, and describes where. Text files and zero bytes are skipped: they
/// are mostly diagnostics and preallocated space, which no member reads.
pub(super) fn flip_bit(folder: &Path, rng: &mut fastrand::Rng) -> Result<Option<String>> {
    let (mut chosen, mut candidates) = (None, 0);
    for entry in WalkDir::new(folder).sort_by_file_name() {
        let entry = entry?;
        if !entry.file_type().is_file() {
            continue;
        }
        let mut data = Vec::new();
        File::open(entry.path())?
            .take(MAX_SCAN_BYTES)
            .read_to_end(&mut data)?;
        if !data.contains(&0) && str::from_utf8(&data).is_ok() {
            continue;
        }
        // Reservoir sampling: every candidate byte is equally likely.
        for (offset, byte) in data.into_iter().enumerate().filter(|(_, byte)| *byte != 0) {
            candidates += 1;
            if rng.u64(..candidates) == 0 {
                chosen = Some((entry.path().to_owned(), offset as u64, byte));
            }
        }
    }
    let Some((path, offset, byte)) = chosen else {
        return Ok(None);
    };
    let file = File::options().write(true).open(&path)?;
    file.write_all_at(&[byte ^ (1 << rng.u8(..8))], offset)?;
    Ok(Some(format!(
        "byte {offset} of {}",
        path.strip_prefix(folder)?.display()
    )))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn one_bit_of_binary_data_is_flipped() {
        let folder = tempfile::tempdir().unwrap();
        let flip = || flip_bit(folder.path(), &mut fastrand::Rng::with_seed(1)).unwrap();
        fs::write(folder.path().join("LOG"), "text").unwrap();
        assert_eq!(flip(), None);
        let wal = folder.path().join("wal");
        fs::write(&wal, [0, 0, 255, 0]).unwrap();
        assert_eq!(flip().unwrap(), "byte 2 of wal");
        assert_eq!(fs::read(wal).unwrap()[2].count_ones(), 7);
    }
}

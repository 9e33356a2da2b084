//! Charges untracked memory to the budget by sampling the resident set size: the program, TLS and HTTP buffers, the Raft member
//! and allocator fragmentation.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use quorate_cache_core::Millis;
use rustix::param::page_size;

/// A sample takes a few microseconds.
const EVERY: Millis = 10;
/// 1/N of the budget is ignored, because allocator holes are only reused if there is room for writes.
const PART_OVERLOOKED: u64 = 50;
/// At most 1/N of the budget is charged. If eviction returned no memory to the kernel, all keys would be evicted otherwise.
const PART_AT_MOST: u64 = 2;

/// Reads the resident set size from `/proc/self/statm`.
#[derive(Debug)]
pub struct Resident {
    file: File,
    looked: Millis,
    unknown: u64,
}

impl Resident {
    /// Opens the sampler for this process.
    ///
    /// # Errors
    /// There is no `/proc`.
    pub fn open() -> io::Result<Self> {
        Ok(Self {
            file: File::open("/proc/self/statm")?,
            looked: 0,
            unknown: 0,
        })
    }

    /// The untracked memory at the last sample.
    pub fn unknown(&self) -> u64 {
        self.unknown
    }

    /// Whether a sample is due. The clock may have been set back.
    pub fn is_due(&self, now: Millis) -> bool {
        now.abs_diff(self.looked) >= EVERY
    }

    /// Takes a sample. `tracked` is the memory that is already accounted for.
    pub fn look(&mut self, known: u64, budget: u64, now: Millis) {
        self.looked = now;
        if let Some((resident, of_files)) = self.read() {
            self.unknown = unknown(resident, of_files, known, budget);
        }
    }

    /// The resident bytes, and the file-backed part of them.
    fn read(&self) -> Option<(u64, u64)> {
        let mut line = [0; 128];
        let length = self.file.read_at(&mut line, 0).ok()?;
        let words = str::from_utf8(&line[..length]).ok()?.split(' ');
        let mut bytes = words.map(|pages| Some(pages.parse::<u64>().ok()? * page_size() as u64));
        Some((bytes.nth(1)??, bytes.next()??))
    }
}

/// Tracked memory may not be resident yet. It must not hide the program's file-backed pages, so those are always charged.
fn unknown(resident: u64, of_files: u64, known: u64, budget: u64) -> u64 {
    let rest = resident.saturating_sub(of_files + known + budget / PART_OVERLOOKED);
    of_files + rest.min(budget / PART_AT_MOST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_known_is_the_programs() {
        for (resident, known, expected) in
            [(10, 90, 10), (102, 90, 10), (120, 90, 28), (200, 0, 60)]
        {
            assert_eq!(unknown(resident, 10, known, 100), expected);
        }
    }

    #[test]
    fn the_kernel_tells_of_memory_that_is_written_to() {
        let mut resident = Resident::open().unwrap();
        let taken = std::hint::black_box(vec![1_u8; 40 << 20]);
        resident.look(0, 1 << 28, 1000);
        assert!((32 << 20..1 << 28).contains(&resident.unknown()));
        assert!(!resident.is_due(1001) && resident.is_due(1010) && resident.is_due(0));
        drop(taken);
    }
}

//! What the process takes that nobody counts: its program, the buffers of TLS and of HTTP, the group, the allocator's holes. The
//! kernel is asked, and what is not known of it is part of the budget too.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use quorate_cache_core::Millis;
use rustix::param::page_size;

/// To ask takes some microseconds.
const EVERY: Millis = 10;
/// One part of so many of the budget is overlooked: holes of the allocator are filled only if there is room to write.
const PART_OVERLOOKED: u64 = 50;
/// No more is taken from the keys: where their going gives nothing back to the kernel, all would go.
const PART_AT_MOST: u64 = 2;

/// See the module.
#[derive(Debug)]
pub struct Resident {
    file: File,
    looked: Millis,
    unknown: u64,
}

impl Resident {
    /// Of this process.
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

    /// What was not known of it, when it was looked at last.
    pub fn unknown(&self) -> u64 {
        self.unknown
    }

    /// Whether that is long ago, by a clock that may be set back.
    pub fn is_due(&self, now: Millis) -> bool {
        now.abs_diff(self.looked) >= EVERY
    }

    /// Asks the kernel. `known` is what is counted otherwise.
    pub fn look(&mut self, known: u64, budget: u64, now: Millis) {
        self.looked = now;
        if let Some((resident, of_files)) = self.read() {
            self.unknown = unknown(resident, of_files, known, budget);
        }
    }

    /// The bytes that are resident, and those of them that files have.
    fn read(&self) -> Option<(u64, u64)> {
        let mut line = [0; 128];
        let length = self.file.read_at(&mut line, 0).ok()?;
        let words = str::from_utf8(&line[..length]).ok()?.split(' ');
        let mut bytes = words.map(|pages| Some(pages.parse::<u64>().ok()? * page_size() as u64));
        Some((bytes.nth(1)??, bytes.next()??))
    }
}

/// What is counted may not be resident yet: it must not hide the program, which files have.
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

//! Samples the Cache server's resident set size, so that untracked memory counts against its limit: the program, TLS and HTTP
//! buffers, Raft and allocator fragmentation.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use quorate_cache_core::{MemoryUsage, Millis};
use rustix::param::page_size;

use super::heap::HeapHoles;

/// A sample takes a few microseconds.
pub const SAMPLE_INTERVAL: Millis = 10;
/// 1/N of the budget is ignored, because allocator holes are only reused if there is room for writes.
const SLACK_DIVISOR: u64 = 50;
/// At most 1/N of the budget is charged. If eviction returned no memory to the kernel, all keys would be evicted otherwise.
const MAX_DIVISOR: u64 = 2;
/// Holes in the heap are charged on top of that, but leave 1/N of the budget for data.
const MIN_DATA_DIVISOR: u64 = 16;
/// The part of the limit that is never charged for the program's code. The resident code can exceed the smallest limit, and an
/// empty member would then refuse every write. The pod's limit has room for the uncharged code.
const MIN_BYTES_BESIDE_CODE: u64 = 16 << 20;

/// Reads the resident set size from `/proc/self/statm`.
#[derive(Debug)]
pub struct RssSampler {
    file: File,
    sampled_at: Millis,
    untracked: u64,
    holes: HeapHoles,
    max_file_backed: u64,
}

impl RssSampler {
    /// Opens the sampler for this process, whose configured limit is `memory_bytes`.
    ///
    /// # Errors
    /// There is no `/proc`.
    pub fn open(memory_bytes: u64) -> io::Result<Self> {
        Ok(Self {
            file: File::open("/proc/self/statm")?,
            sampled_at: 0,
            untracked: 0,
            holes: HeapHoles::default(),
            max_file_backed: memory_bytes.saturating_sub(MIN_BYTES_BESIDE_CODE),
        })
    }

    /// The untracked memory at the last sample.
    pub fn untracked(&self) -> u64 {
        self.untracked
    }

    /// Whether a sample is due. The clock may have been set back.
    pub fn is_due(&self, now: Millis) -> bool {
        now.abs_diff(self.sampled_at) >= SAMPLE_INTERVAL
    }

    /// Takes a sample. `tracked` is the memory that is already accounted for. Returns the bytes of holes in the heap.
    pub fn sample(&mut self, tracked: u64, usage: &MemoryUsage, now: Millis) -> u64 {
        self.sampled_at = now;
        let Some((resident, file_backed)) = self.read() else {
            return 0;
        };
        let (budget, slack) = (usage.budget, usage.budget / SLACK_DIVISOR);
        let unexplained = resident.saturating_sub(file_backed + tracked + slack);
        let (holes, charged) = self.holes.estimate(usage, unexplained, resident);
        let other = untracked_bytes(resident, file_backed, tracked + holes, budget);
        let available = (budget - budget / MIN_DATA_DIVISOR)
            .saturating_sub(other + tracked.saturating_sub(usage.entries));
        self.untracked = other + charged.min(available);
        holes
    }

    /// The resident bytes that count against the limit, and the file-backed part of them.
    fn read(&self) -> Option<(u64, u64)> {
        let mut line = [0; 128];
        let length = self.file.read_at(&mut line, 0).ok()?;
        let fields = str::from_utf8(&line[..length]).ok()?.split(' ');
        let mut bytes = fields.map(|pages| Some(pages.parse::<u64>().ok()? * page_size() as u64));
        let (resident, file_backed) = (bytes.nth(1)??, bytes.next()??);
        let excess = file_backed.saturating_sub(self.max_file_backed);
        Some((resident.saturating_sub(excess), file_backed - excess))
    }
}

/// Tracked memory may not be resident yet. It must not hide the program's file-backed pages, so those are charged separately.
fn untracked_bytes(resident: u64, file_backed: u64, tracked: u64, budget: u64) -> u64 {
    let rest = resident.saturating_sub(file_backed + tracked + budget / SLACK_DIVISOR);
    file_backed + rest.min(budget / MAX_DIVISOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untracked_memory_is_charged_to_the_program() {
        for (resident, tracked, expected) in
            [(10, 90, 10), (102, 90, 10), (120, 90, 28), (200, 0, 60)]
        {
            assert_eq!(untracked_bytes(resident, 10, tracked, 100), expected);
        }
    }

    #[test]
    fn code_is_charged_only_up_to_its_share() {
        let sampler = RssSampler::open(MIN_BYTES_BESIDE_CODE + 4096).unwrap();
        let (resident, file_backed) = sampler.read().unwrap();
        assert_eq!(file_backed, 4096);
        assert!(resident > file_backed);
    }

    #[test]
    fn touched_memory_appears_in_the_sample() {
        let mut resident = RssSampler::open(1 << 28).unwrap();
        let taken = std::hint::black_box(vec![1_u8; 40 << 20]);
        resident.sample(
            0,
            &MemoryUsage {
                budget: 1 << 28,
                ..MemoryUsage::default()
            },
            1000,
        );
        assert!((32 << 20..1 << 28).contains(&resident.untracked()));
        assert!(!resident.is_due(1001) && resident.is_due(1010) && resident.is_due(0));
        drop(taken);
    }
}

//! Runs the cases of one parser, and reports the seeds that fail.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use crate::Rng;
use crate::usage::Usage;

/// Limits on one case of a long run, in a build without optimization.
const MAX_CASE_CPU: Duration = Duration::from_secs(5);
const MAX_CASE_BYTES: usize = 100 << 20;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
/// A generator whose inputs are nearly all refused tests only the first checks of its parser.
const MIN_ACCEPTED_PERCENT: u64 = 10;

/// Checks the inputs of `cases` seeds. `check` returns whether the parser accepted the input.
///
/// | Variable | Effect |
/// |---|---|
/// | `QUORATE_FUZZ_SECONDS` | runs for so much CPU time, and limits each case's time and memory |
/// | `QUORATE_FUZZ_SEED` | the first seed |
///
/// A long run measures the whole process, so it needs `--test-threads=1`.
///
/// # Panics
/// A case panicked or exceeded a limit, or too few were accepted.
pub fn run<T: Debug>(
    name: &str,
    cases: u64,
    generate: impl Fn(&mut Rng) -> T,
    check: impl Fn(&T) -> bool,
) {
    let first = variable("QUORATE_FUZZ_SEED").unwrap_or(0);
    let mut long_run = variable("QUORATE_FUZZ_SECONDS").map(|it| LongRun::new(name, it));
    let mut failures = BTreeMap::new();
    let mut count = 0;
    let mut accepted = 0;
    while long_run.as_ref().map_or(count < cases, LongRun::has_time) {
        let seed = first + count;
        let input = generate(&mut Rng::with_seed(seed));
        long_run.iter().for_each(|it| it.record(seed));
        let outcome = catch_unwind(AssertUnwindSafe(|| check(&input)));
        count += 1;
        accepted += u64::from(matches!(outcome, Ok(true)));
        let panic = outcome.err().map(|payload| {
            let text = payload.downcast_ref::<&str>().map(ToString::to_string);
            text.or(payload.downcast_ref().cloned()).unwrap_or_default()
        });
        let excess = long_run.as_mut().and_then(LongRun::excess);
        if let Some(cause) = panic.or(excess) {
            // One example is enough for the causes that begin alike.
            failures.entry(format!("{cause:.40}")).or_insert_with(|| {
                eprintln!(
                    "{name}, seed {seed}: {cause:.500}\n{:.3000}",
                    format!("{input:?}")
                );
                seed
            });
        }
    }
    eprintln!("{name}: {count} cases from seed {first}, {accepted} accepted");
    assert!(failures.is_empty(), "causes and seeds: {failures:#?}");
    assert!(
        accepted * 100 >= count * MIN_ACCEPTED_PERCENT,
        "too few inputs are accepted"
    );
}

fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().expect("the variable is a number"))
}

struct LongRun {
    end: Duration,
    usage: Usage,
    sampled_at: Instant,
    /// Holds the current seed, because a stack overflow or a failed allocation aborts the process.
    seed_file: File,
}

impl LongRun {
    fn new(name: &str, seconds: u64) -> Self {
        let path = std::env::temp_dir().join(format!("quorate-fuzz-{name}.seed"));
        eprintln!("{name}: the current seed is in {}", path.display());
        let usage = Usage::sample();
        Self {
            end: usage.cpu + Duration::from_secs(seconds),
            usage,
            sampled_at: Instant::now(),
            seed_file: File::create(path).expect("the temporary folder is writable"),
        }
    }

    fn has_time(&self) -> bool {
        self.usage.cpu < self.end
    }

    fn record(&self, seed: u64) {
        let line = format!("{seed}\n");
        let written = self.seed_file.write_all_at(line.as_bytes(), 0);
        written.expect("the seed file is writable");
    }

    /// The limit that the last case has exceeded. No case can do so within one interval.
    fn excess(&mut self) -> Option<String> {
        if self.sampled_at.elapsed() < SAMPLE_INTERVAL {
            return None;
        }
        let before = std::mem::replace(&mut self.usage, Usage::sample());
        self.sampled_at = Instant::now();
        let cpu = self.usage.cpu - before.cpu;
        let bytes = self.usage.peak_bytes.saturating_sub(before.resident_bytes);
        (cpu > MAX_CASE_CPU || bytes > MAX_CASE_BYTES)
            .then(|| format!("it took {cpu:?} and {} MiB", bytes >> 20))
    }
}

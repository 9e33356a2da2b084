//! Runs a simulation's random seeds in parallel, checks that runs are deterministic, and reports panics as failures. It also
//! switches on planted (deliberately injected) bugs, which test the simulation itself.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, Once, PoisonError, mpsc};
use std::time::Duration;

/// One in this many seeds runs twice, and both runs must have the same trace.
pub(crate) const DETERMINISM_CHECK_INTERVAL: u64 = 50;
/// A seed that runs for this long is reported. It does not fail, because the machine may be busy.
const SLOW_SEED: Duration = Duration::from_secs(60);

/// A seed that violated a property.
#[derive(Clone, Debug)]
pub struct Failure {
    pub seed: u64,
    /// The violated property and the details.
    pub what: String,
}

/// A planted bug. The simulation must find it, which shows that its checks work.
pub struct Bug {
    pub name: String,
    /// Enables (true) or disables the bug on this thread.
    pub(crate) plant: Box<dyn Fn(bool) + Send + Sync>,
}

#[cfg(feature = "planted-bugs")]
impl Bug {
    /// Wraps a crate's bug and its `plant` function.
    pub(crate) fn of<B>(bug: B, plant: fn(Option<B>)) -> Self
    where
        B: Copy + std::fmt::Debug + Send + Sync + 'static,
    {
        Self {
            name: format!("{bug:?}"),
            plant: Box::new(move |here| plant(here.then_some(bug))),
        }
    }
}

/// All planted bugs of the given crates; empty without the `planted-bugs` feature.
macro_rules! bugs_of {
    ($($of:ident),+) => {{
        #[cfg(not(feature = "planted-bugs"))]
        let bugs = Vec::new();
        #[cfg(feature = "planted-bugs")]
        let bugs = std::iter::empty()
            $(.chain($of::Bug::ALL.map(|bug| Bug::of(bug, $of::plant))))+
            .collect();
        bugs
    }};
}
pub(crate) use bugs_of;

impl std::fmt::Debug for Bug {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

impl Bug {
    /// Runs `run` on this thread with the bug enabled.
    pub fn with<T>(&self, run: impl FnOnce() -> T) -> T {
        (self.plant)(true);
        let done = run();
        (self.plant)(false);
        done
    }
}

/// Runs seeds on `threads` threads until one fails. Returns that failure and the number of seeds started.
pub fn for_each_seed(
    seeds: impl Iterator<Item = u64> + Send,
    threads: usize,
    run: &(dyn Fn(u64) -> Result<(), Failure> + Sync),
) -> (Option<Failure>, u64) {
    let seeds = Mutex::new(seeds);
    let next = || seeds.lock().unwrap_or_else(PoisonError::into_inner).next();
    let begun = AtomicU64::new(0);
    let failure: Mutex<Option<Failure>> = Mutex::new(None);
    let found = || failure.lock().unwrap_or_else(PoisonError::into_inner);
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(|| {
                while found().is_none() {
                    let Some(seed) = next() else { return };
                    begun.fetch_add(1, Ordering::Relaxed);
                    if let Err(failed) = run(seed) {
                        found().get_or_insert(failed);
                    }
                }
            });
        }
    });
    (
        failure.into_inner().unwrap_or_else(PoisonError::into_inner),
        begun.into_inner(),
    )
}

/// Runs a seed, and for some seeds runs it again to check that the traces are equal.
pub(crate) fn check_determinism<T>(
    seed: u64,
    run: impl Fn() -> Result<T, Failure>,
    trace: impl Fn(&T) -> u64,
) -> Result<T, Failure> {
    let outcome = run()?;
    if seed.is_multiple_of(DETERMINISM_CHECK_INTERVAL) {
        let (first, second) = (trace(&outcome), trace(&run()?));
        if first != second {
            let what =
                format!("determinism: two runs of one seed, traces {first:016x} and {second:016x}");
            return Err(Failure { seed, what });
        }
    }
    Ok(outcome)
}

/// Runs a seed and turns a panic into a [`Failure`], so that it is reported once with its seed and not by every thread.
pub(crate) fn catch_failure<T>(
    seed: u64,
    print: bool,
    run: impl FnOnce() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let _running = warn_if_slow(seed);
    catch_panic(print, run).unwrap_or_else(|what| Err(Failure { seed, what }))
}

/// Returns the message and location of a panic, and prints them only with `print`.
pub(crate) fn catch_panic<T>(print: bool, run: impl FnOnce() -> T) -> Result<T, String> {
    keep_panics_quiet();
    QUIET.set(!print);
    let outcome = catch_unwind(AssertUnwindSafe(run));
    QUIET.set(false);
    outcome.map_err(|panic| PANIC.take().unwrap_or_else(|| text(panic.as_ref())))
}

/// Names a seed that may be in an endless loop, unless the result is dropped in time.
fn warn_if_slow(seed: u64) -> mpsc::Sender<()> {
    let (running, finished) = mpsc::channel();
    std::thread::spawn(move || {
        if finished.recv_timeout(SLOW_SEED) == Err(mpsc::RecvTimeoutError::Timeout) {
            eprintln!(
                "seed {seed} has been running for {SLOW_SEED:?}: `--seed {seed} --trace` shows whether it advances"
            );
        }
    });
    running
}

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

fn keep_panics_quiet() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let default = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            let location = info.location().map_or(String::new(), |location| {
                format!(" ({}:{})", location.file(), location.line())
            });
            PANIC.set(Some(format!("{}{location}", text(info.payload()))));
            if !QUIET.get() {
                default(info);
            }
        }));
    });
}

fn text(panic: &(dyn Any + Send)) -> String {
    let text = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("a panic without a message").to_owned()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn the_first_failure_ends_the_run() {
        let run = |seed| match seed {
            7 => Err(Failure {
                seed,
                what: "seven".into(),
            }),
            _ => Ok(()),
        };
        assert_eq!(for_each_seed(0..7, 2, &run).1, 7);
        let (failure, begun) = for_each_seed(0..1000, 2, &run);
        assert_eq!(failure.unwrap().seed, 7);
        assert!((8..1000).contains(&begun), "{begun}");
    }

    #[test]
    fn a_seed_with_two_traces_is_found() {
        let traces = Cell::new(0);
        let run = || Ok(traces.replace(traces.get() + 1));
        assert!(check_determinism(1, run, |trace| *trace).is_ok());
        assert!(check_determinism(DETERMINISM_CHECK_INTERVAL, run, |trace| *trace).is_err());
        assert!(check_determinism(DETERMINISM_CHECK_INTERVAL, || Ok(3), |trace| *trace).is_ok());
    }

    #[test]
    fn panic_becomes_a_failure_with_seed_and_location() {
        let broken: Result<(), _> = catch_failure(9, false, || panic!("two leaders"));
        let failure = broken.unwrap_err();
        assert_eq!(failure.seed, 9);
        assert!(failure.what.starts_with("two leaders (") && failure.what.contains("seeds.rs"));
    }
}

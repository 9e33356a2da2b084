//! The parts of `cargo xtask bench job-queue` that need no server. They are an example so that they get the release profile.
//! The argument `backlog` runs only that part.

mod backlog;
mod scale;
mod traces;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result<()> {
    if std::env::args().any(|argument| argument == "backlog") {
        return backlog::run();
    }
    // The small size goes first, because peak memory only grows.
    scale::run(100, 10_000)?;
    scale::run(1000, 100_000)?;
    backlog::run()?;
    traces::kueue_baseline()?;
    ["BinPack", "Spread", "LeastFragmentation"]
        .into_iter()
        .try_for_each(traces::mixed)
}

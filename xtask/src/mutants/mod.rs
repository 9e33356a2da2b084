//! `cargo xtask mutants`: mutation testing of the code that the deterministic simulator runs. A simulation or the crate's tests
//! must detect each mutant; a survivor shows a missing check or fault.

mod checks;
mod known;
mod sites;
pub mod targets;
mod weave;
mod workspace;

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};

use crate::say::say;
use crate::tool;
use checks::{Checks, Detection};
use workspace::Mutant;

/// One in this many mutants may survive, because a sample includes unreviewed ones.
const MUTANTS_PER_ALLOWED_MISS: usize = 10;

/// Options of `cargo xtask mutants`.
#[derive(Debug, clap::Args)]
pub struct Mutants {
    /// Number of mutants to try.
    #[arg(long, default_value_t = 100)]
    sample: usize,
    /// Selects the sample deterministically. Defaults to the current commit.
    #[arg(long)]
    seed: Option<String>,
    /// Start no new mutant after this many minutes.
    #[arg(long, default_value_t = 25)]
    minutes: u64,
    /// Seeds that a simulation runs per mutant.
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// Only mutants whose name contains this text.
    #[arg(long, default_value = "")]
    only: String,
    /// Only list the mutants, in order.
    #[arg(long)]
    list: bool,
}

impl Mutants {
    /// Tries a sample of the mutants.
    pub fn run(&self, root: &Path) -> Result<()> {
        let known = known::read(root)?;
        let mut mutants = workspace::mutants(root)?;
        let all = mutants.len();
        let is_gone = |name: &&String| !mutants.iter().any(|mutant| mutant.name == **name);
        let gone: Vec<_> = known.iter().filter(is_gone).collect();
        mutants.retain(|mutant| mutant.name.contains(&self.only));
        ensure!(
            !mutants.is_empty(),
            "no mutant's name contains `{}`",
            self.only
        );
        let seed = self.seed.clone().map_or_else(|| head(root), Ok)?;
        mutants.sort_by_cached_key(|mutant| Sha256::digest(format!("{seed} {}", mutant.name)));
        if self.list {
            return mutants.iter().try_for_each(|mutant| say(&mutant.name));
        }
        ensure!(
            gone.is_empty(),
            "{}: these mutants no longer exist: {gone:#?}",
            known::FILE
        );
        mutants.truncate(self.sample);
        say(format!("the sample of `--seed {seed}`"))?;
        let tree = quorate_devtools::target_folder()?.join("mutants/tree");
        workspace::write(root, &tree, &mutants)?;
        let results = self.try_all(&Checks::prepare(&tree, self.seeds)?, &mutants)?;

        let count = |wanted| results.iter().filter(|(_, found)| *found == wanted).count();
        let listed = results
            .iter()
            .filter(|(name, found)| found.is_none() && known.contains(*name))
            .count();
        let (tried, missed) = (results.len(), count(None) - listed);
        say(format!(
            "{tried} of {all} mutants: {} killed by tests, {} more by simulations, {} timed out, {listed} known survivors, {missed} missed",
            count(Some(Detection::Test)),
            count(Some(Detection::Simulation)),
            count(Some(Detection::Timeout)),
        ))?;
        ensure!(
            missed * MUTANTS_PER_ALLOWED_MISS <= tried,
            "more than 1 in {MUTANTS_PER_ALLOWED_MISS} mutants survived: each needs a check, a test or a reason in {}",
            known::FILE
        );
        Ok(())
    }

    /// Tries the mutants in order, one per core, until the time is up.
    fn try_all<'m>(
        &self,
        checks: &Checks,
        mutants: &'m [Mutant],
    ) -> Result<Vec<(&'m str, Option<Detection>)>> {
        let (started, next) = (Instant::now(), AtomicUsize::new(0));
        let work = || {
            let mut results = Vec::new();
            while started.elapsed() < Duration::from_mins(self.minutes)
                && let number = next.fetch_add(1, Ordering::Relaxed)
                && let Some(mutant) = mutants.get(number)
            {
                let detection = checks.detect(mutant.target, number)?;
                let verdict =
                    detection.map_or_else(|| "SURVIVED".into(), |found| format!("{found:?}"));
                say(format!("{verdict:<10} {}", mutant.name))?;
                results.push((mutant.name.as_str(), detection));
            }
            anyhow::Ok(results)
        };
        let cores = std::thread::available_parallelism()?.get();
        std::thread::scope(|scope| {
            let mut results = Vec::new();
            for worker in Vec::from_iter((0..cores).map(|_| scope.spawn(work))) {
                results.extend(worker.join().ok().context("a worker panicked")??);
            }
            Ok(results)
        })
    }
}

/// The commit that is checked out.
fn head(root: &Path) -> Result<String> {
    let root = root.to_str().context("non-UTF-8 path")?;
    let head = tool::run("git", &["-C", root, "rev-parse", "HEAD"])?;
    Ok(head.trim().to_owned())
}

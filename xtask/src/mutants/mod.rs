//! `cargo xtask mutants`: mutation testing of the code that the deterministic simulator runs. A simulation or the crate's tests
//! should detect each mutant; a survivor shows a missing check or fault.

mod checks;
mod known;
mod share;
mod sites;
pub mod targets;
mod weave;
mod workspace;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};

use crate::say::say;
use crate::tool;
use checks::{Checks, Detection};
use share::Share;
use workspace::Mutant;

const SURVIVED: &str = "SURVIVED";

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
    /// Only mutants whose name contains this text. It can be repeated.
    #[arg(long, default_value = "")]
    only: Vec<String>,
    /// A file with the output of an earlier run. Its survivors are tried again, and do not count for the share.
    #[arg(long)]
    retry: Option<PathBuf>,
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
        let mut survivors = self.earlier_survivors()?;
        // Equal lines in one function give equal names.
        let is_retried = |mutant: &mut Mutant| survivors.remove(&mutant.name);
        let retried = Vec::from_iter(mutants.extract_if(.., is_retried));
        mutants.retain(|mutant| self.only.iter().any(|text| mutant.name.contains(text)));
        ensure!(
            !mutants.is_empty(),
            "no mutant's name contains `{}`",
            self.only.join("` or `")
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
        let first_of_sample = retried.len();
        mutants.splice(..0, retried);
        workspace::write(root, &tree, &mutants)?;
        let checks = Checks::prepare(&tree, &workspace::targets(&mutants), self.seeds)?;
        let mut results = self.try_all(&checks, &mutants)?;
        results.retain(|(number, _)| *number >= first_of_sample);

        let count = |wanted| results.iter().filter(|(_, found)| *found == wanted).count();
        let listed = results
            .iter()
            .filter(|(number, found)| found.is_none() && known.contains(&mutants[*number].name))
            .count();
        let tried = results.len();
        say(format!(
            "{tried} of {all} mutants: {} killed by tests, {} more by simulations, {} timed out, {listed} known survivors, {} missed",
            count(Some(Detection::Test)),
            count(Some(Detection::Simulation)),
            count(Some(Detection::Timeout)),
            count(None) - listed,
        ))?;
        ensure!(tried > 0, "no mutant of the sample was tried");
        let killed = tried - count(None);
        let share = Share { killed, tried };
        say(share.to_string())?;
        share.check()
    }

    fn earlier_survivors(&self) -> Result<BTreeSet<String>> {
        let Some(file) = &self.retry else {
            return Ok(BTreeSet::new());
        };
        let output = std::fs::read_to_string(file)
            .with_context(|| format!("cannot read {}", file.display()))?;
        let names = output
            .lines()
            .filter_map(|line| line.strip_prefix(SURVIVED));
        Ok(names.map(|name| name.trim().to_owned()).collect())
    }

    /// Tries the mutants in order, one per core, until the time is up. Returns each one's number and result.
    fn try_all(
        &self,
        checks: &Checks,
        mutants: &[Mutant],
    ) -> Result<Vec<(usize, Option<Detection>)>> {
        let (started, next) = (Instant::now(), AtomicUsize::new(0));
        let work = || {
            let mut results = Vec::new();
            while started.elapsed() < Duration::from_mins(self.minutes)
                && let number = next.fetch_add(1, Ordering::Relaxed)
                && let Some(mutant) = mutants.get(number)
            {
                let detection = checks.detect(mutant.target, number)?;
                let verdict =
                    detection.map_or_else(|| SURVIVED.into(), |found| format!("{found:?}"));
                say(format!("{verdict:<10} {}", mutant.name))?;
                results.push((number, detection));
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

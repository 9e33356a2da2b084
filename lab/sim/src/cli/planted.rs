//! `quorate-sim --plant`: enables a planted (deliberately injected) bug and searches for a random seed whose run detects it.
//! Needs a build with `--features planted-bugs`.

use std::path::Path;

use anyhow::{Result, bail};
use quorate_sim::{Bug, Failure, Simulation, for_each_seed, run_seed};

use super::arguments::Arguments;
use super::recorded::Recorded;

/// Searches the seeds for the named bug, or for all bugs. A recorded seed is tried first.
pub fn find_planted_bug<S: Simulation>(
    arguments: &Arguments,
    name: &str,
    threads: usize,
) -> Result<()> {
    let known = S::bugs();
    if known.is_empty() {
        bail!("this build has no bugs to plant: build it with --features planted-bugs");
    }
    let mut recorded = match (&arguments.recorded, &arguments.record) {
        (Some(file), _) => Recorded::read(file)?,
        (None, Some(file)) if file.exists() => Recorded::read(file)?,
        (None, _) => Recorded::default(),
    };
    let wanted = |bug: &&Bug| match name {
        "all" => true,
        "recorded" => recorded.seed(&bug.name).is_some(),
        _ => bug.name.eq_ignore_ascii_case(name),
    };
    let bugs: Vec<&Bug> = known.iter().filter(wanted).collect();
    if bugs.is_empty() {
        bail!("unknown bug {name}; the choices are: all, {known:?}");
    }
    let order: Vec<&str> = known.iter().map(|bug| bug.name.as_str()).collect();
    let (mut missed, mut stale) = (Vec::new(), Vec::new());
    for bug in bugs {
        let name = bug.name.as_str();
        let run = |seed| bug.with(|| run_seed::<S>(seed, arguments.trace)).map(drop);
        if let Some(seed) = recorded.seed(name)
            && arguments.record.is_none()
            && arguments.seed.is_none_or(|only| only == seed)
        {
            if let Err(Failure { seed, what }) = run(seed) {
                println!("found {name:<34} by seed {seed}, as recorded: {what}");
                print_replay_command::<S>(name, seed);
                continue;
            }
            stale.push(name);
        }
        match for_each_seed(arguments.seeds(), threads, &run) {
            (Some(Failure { seed, what }), tried) => {
                if let Err(Failure { what, .. }) = run_seed::<S>(seed, false) {
                    bail!("seed {seed} fails without {name} too: {what}");
                }
                println!("found {name:<34} in {tried:>5} seeds, by seed {seed}: {what}");
                print_replay_command::<S>(name, seed);
                recorded.set(name, seed);
                if let Some(file) = &arguments.record {
                    recorded.write(file, &order)?;
                }
            }
            (None, tried) => {
                println!("MISSED {name} in {tried} seeds");
                missed.push(name);
            }
        }
    }
    if let Some(file) = &arguments.recorded
        && !stale.is_empty()
    {
        let (stale, hint) = (stale.join(", "), how_to_record::<S>(file));
        eprintln!("found by other seeds than recorded: {stale}\n{hint}");
    }
    if missed.is_empty() {
        return Ok(());
    }
    let missed = missed.join(", ");
    match &arguments.recorded {
        Some(file) => bail!(
            "not found: {missed}; the seeds may only have shifted\n{}",
            how_to_record::<S>(file)
        ),
        None => bail!("not found: {missed}"),
    }
}

fn print_replay_command<S: Simulation>(bug: &str, seed: u64) {
    let name = S::NAME;
    println!("  reproduce with: quorate-sim {name} --plant {bug} --seed {seed} --trace");
}

fn how_to_record<S: Simulation>(file: &Path) -> String {
    format!(
        "record them again: cargo run --bin quorate-sim --features quorate-sim/planted-bugs -- {} --plant all --seeds 40000 --record {}",
        S::NAME,
        file.display()
    )
}

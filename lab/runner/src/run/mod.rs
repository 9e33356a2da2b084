//! `quorate lab run`: admits a plan, records a history, checks it and writes the reports.

mod admission;
mod cluster;
mod crashes;
mod deployment;
mod evidence;
mod execution;
mod folder;
mod interrupt;
mod limits;
mod load;
mod local_host;
mod logs;
mod manifest;
mod wait;

use std::path::Path;

use anyhow::Result;
use quorate_check::Budget;
use quorate_history::{CheckResult, Verdict};
use quorate_kind_clients::redactor::Redactor;
use quorate_kind_clients::shell::shell_words;
use quorate_lab_plan::{Plan, RunArgs, Step, Target, duration, schedule};
use quorate_lab_report::Run;
use quorate_lab_workloads::{Config, default_checkers};

use self::cluster::Cluster;
use self::deployment::Deployment;
use self::execution::{Recording, execute};
use self::folder::OutputFolder;
use self::interrupt::Interrupt;
use crate::host::HostArgs;
use crate::output::{print, print_results, progress, warn};
use crate::plan_errors::explain;
use crate::simulate::simulate;
use crate::source::{PlanSource, built_in};

pub(crate) use interrupt::{EXIT_INTERRUPTED, Interrupted};

pub(crate) async fn run(host: &HostArgs, args: &RunArgs) -> Result<Verdict> {
    let PlanSource {
        name,
        text,
        mut plan,
    } = PlanSource::load(&args.plan)?;
    plan.duration = args.duration.unwrap_or(plan.duration);
    let seed = args
        .seed
        .or(plan.seed)
        .unwrap_or_else(|| fastrand::u32(..).into());
    let in_plan = |error: anyhow::Error| explain(&args.plan, &text, &error);
    let mut config = admission::admit(&plan, seed, host, args).map_err(in_plan)?;
    let steps = schedule(&plan, seed).map_err(in_plan)?;
    let folder = OutputFolder::create(args.out.as_deref(), &name)?;
    let source = if Path::new(&args.plan).is_file() || built_in(&args.plan).is_some() {
        args.plan.clone()
    } else {
        folder.write_plan(&text)?.display().to_string()
    };
    let command = repeat_command(source, seed, host, args);
    progress(&command);

    let mut recording = if args.sim {
        let simulated = simulate(&plan, seed).map_err(in_plan)?;
        Recording {
            history: simulated.history,
            results: vec![simulated.invariants],
            warning: None,
            error: None,
        }
    } else {
        record(&plan, &steps, &mut config, host, args, &folder).await?
    };
    folder.write_history(&recording.history)?;
    let results = check(&plan, &config, &mut recording);
    let verdict = Verdict::of(&results);
    let run = Run {
        title: &format!("{name} on {}", plan.target.name()),
        plan: Some(&redacted(&plan, &text)),
        seed: Some(seed),
        command: &command,
        history: &recording.history,
        results: &results,
        verdict,
        warning: recording.warning.as_deref(),
    };
    if let Some(warning) = run.warning {
        warn(warning);
    }
    let report = quorate_lab_report::write(&run, &folder.path);
    print_results(verdict, &results)?;
    print(&format!(
        "report: {}\nrepeat: {command}\n",
        report?.display()
    ))?;
    match recording.error {
        // An anomaly stands even if the run ended early.
        Some(error) if verdict != Verdict::Invalid => Err(error),
        _ => Ok(verdict),
    }
}

/// Runs the plan on real processes or pods. `config` gets the spec of the running resource.
async fn record(
    plan: &Plan,
    steps: &[Step],
    config: &mut Config,
    host: &HostArgs,
    args: &RunArgs,
    folder: &OutputFolder,
) -> Result<Recording> {
    let (interrupt, logs) = (Interrupt::install()?, folder.logs()?);
    let mut deployment = Deployment::new(plan, host, &logs);
    let recording = async {
        let cluster = interrupt.or(Box::pin(deployment.start(args))).await?;
        config.spec = cluster.spec().await?;
        let recording = Box::pin(execute(plan, steps, config.clone(), &cluster, &interrupt)).await;
        let crashes = match cluster {
            Cluster::Resource(.., watch) => crashes::check(plan, watch.crashes()),
            Cluster::External(cluster) => crashes::of_exits(cluster.stop().await),
        };
        let mut recording = recording?;
        recording.results.push(crashes);
        anyhow::Ok(recording)
    };
    let recording = recording.await;
    if let Err(error) = deployment.remove().await {
        warn(&format!("the cleanup is incomplete: {error:#}"));
    }
    if recording.is_err() && folder.has_logs() {
        progress(&format!("the logs are in {}", logs.display()));
    }
    recording
}

/// Every result that decides the verdict. A checker's error becomes the run's.
fn check(plan: &Plan, config: &Config, recording: &mut Recording) -> Vec<CheckResult> {
    let history = &recording.history;
    let checkers = if plan.checkers.is_empty() {
        default_checkers(config)
    } else {
        plan.checkers.clone()
    };
    let mut results = Vec::new();
    if let Some(error) = &recording.error {
        results.push(CheckResult::unknown(
            "run",
            format!("ended early: {error:#}"),
        ));
    }
    for checker in checkers {
        progress(&format!(
            "checking {} operations: {checker}",
            history.operations.len()
        ));
        match quorate_check::run(&checker, history, &Budget::default()) {
            Ok(result) => results.push(result),
            Err(error) => {
                results.push(CheckResult::unknown(checker.name(), format!("{error:#}")));
                recording.error.get_or_insert(error);
            }
        }
    }
    results.append(&mut recording.results);
    results.extend(limits::check(&plan.expect, history));
    results.extend(evidence::check(plan, history));
    results
}

fn repeat_command(plan: String, seed: u64, host: &HostArgs, args: &RunArgs) -> String {
    let mut words = vec![
        "quorate".into(),
        "lab".into(),
        "run".into(),
        plan,
        "--seed".into(),
        seed.to_string(),
    ];
    if let Some(duration) = args.duration {
        words.extend(["--duration".into(), duration::format(duration)]);
    }
    if args.sim {
        words.push("--sim".into());
    }
    if let Some(name) = &args.break_existing {
        words.extend(["--break-existing".into(), name.clone()]);
    }
    for (image, path) in &args.images {
        words.extend(["--image".into(), format!("{image}={}", path.display())]);
    }
    words.extend(host.flags());
    shell_words(&words)
}

/// The plan's text without what looks like a credential.
fn redacted(plan: &Plan, text: &str) -> String {
    let mut redactor = Redactor::default();
    if let Target::Resource { spec, .. } = &plan.target {
        redactor.learn_from(spec);
    }
    redactor.text(text)
}

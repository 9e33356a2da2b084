//! `quorate demo`: lists or runs the demos.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use quorate_demos::PlanDemo;
use quorate_kind_clients::table::{lines, timed};
use quorate_lab_plan::DemoArgs;
use quorate_local::Images;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use crate::output::print;

/// A demo has no verdict `unknown`, so every failure has the same code.
pub(crate) const EXIT_FAILED: u8 = 1;

pub(crate) async fn demo(args: DemoArgs) -> Result<()> {
    let (Some(kind), Some(name)) = (&args.kind, &args.name) else {
        return print(&lines(&quorate_demos::list(args.kind.as_deref())?));
    };
    if let Some((demo, title)) = quorate_demos::plan(kind, name)? {
        println!("{}", timed(Duration::ZERO, &title));
        return run_plan(demo, args.brief).await;
    }
    let images = Images::beside_current_exe(Vec::new())?;
    quorate_demos::run(kind, name, images, args.brief).await
}

/// Like any demo, it narrates on stdout, exits with 0 or 1, and leaves files only if it fails.
async fn run_plan(demo: &PlanDemo, is_brief: bool) -> Result<()> {
    let mut hangup = signal(SignalKind::hangup())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let folder = tempfile::Builder::new().prefix("quorate-demo-").tempdir()?;
    let itself = std::env::current_exe().context("cannot find the path of this executable")?;
    let mut command = Command::new(itself);
    command.args(["run", demo.plan, "--out"]).arg(folder.path());
    if is_brief {
        command.arg(format!("--duration={}s", demo.brief_seconds));
    }
    let (started, output) = (Instant::now(), tempfile::NamedTempFile::new()?);
    let mut lab = command
        .stdout(output.reopen()?)
        .stderr(std::io::stdout())
        .spawn()
        .context("cannot start quorate-lab")?;
    tokio::select! {
        _ = lab.wait() => {}
        _ = hangup.recv() => {}
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    // Only a running child has an ID. It stops its members before it exits.
    if let Some(pid) = lab.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
        kill_process(pid, Signal::TERM)?;
        lab.wait().await?;
        bail!("interrupted");
    }
    let output = std::fs::read_to_string(output)?;
    let assertions = demo.assertions(&output);
    for assertion in &assertions {
        println!("{}", timed(started.elapsed(), &assertion.to_string()));
    }
    if !lab.wait().await?.success() || assertions.iter().any(|it| !it.holds) {
        print(&output)?;
        bail!(
            "the demo failed; its files are kept in {}",
            folder.keep().display()
        );
    }
    println!(
        "A demo deletes its report. To keep one, run: quorate lab run {}",
        demo.plan
    );
    Ok(())
}

//! Releases that an analysis cannot measure or decide, and `quorate rollout` on a WebApp.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_testkit::condition;
use serde_json::{Value, json};

use super::fixture::{check_no_drift, wait_for_degraded, wait_for_reason};
use super::rollouts::answering;
use crate::cluster::{run, wait};
use crate::resource::Resource;

/// Longer than the minute after which a wait without progress is `Degraded`.
pub const LONG_ANALYSIS_SECONDS: u32 = 80;

/// Runs `quorate rollout`, and checks that it prints this text.
fn command(app: &Resource, arguments: &[&str], text: &str) -> Result<()> {
    let resource = format!("webapp/{}", app.name);
    let arguments = [&["rollout"], arguments, &[resource.as_str()]].concat();
    let output = run(app.cluster.quorate(&arguments))?;
    print!("{arguments:?}: {output}");
    ensure!(output.contains(text), "{output}");
    Ok(())
}

/// The revision that gets the traffic of a blue-green rollout.
fn active_revision(app: &Resource) -> Result<Value> {
    let mut service = app
        .cluster
        .get(&["service", &format!("{}-web", app.name)])?;
    let revision = service["spec"]["selector"]["rollouts-pod-template-hash"].take();
    ensure!(revision.is_string(), "the Service selects no revision");
    Ok(revision)
}

fn wait_for_traffic(app: &Resource, revision: &Value) -> Result<()> {
    wait(&format!("{} serves {revision}", app.name), || {
        Ok((active_revision(app)? == *revision).then_some(()))
    })
}

/// Waits for the first revision, and returns it.
fn first_revision(app: &Resource) -> Result<Value> {
    app.wait_ready()?;
    wait("the first switch", || active_revision(app).map(Some))
}

/// A blue-green release that fails every request and every scrape goes back. A good one is not
/// `Degraded` during its analysis.
pub fn check_unscraped_and_long(app: &Resource) -> Result<()> {
    let stable = first_revision(app)?;
    let broken = ["STATUS", "METRICS_STATUS"].map(|name| json!({ "name": name, "value": "500" }));
    app.patch(&json!({ "env": broken }))?;
    wait_for_reason(app, "RolledBack", "new-pods-scraped")?;
    wait_for_traffic(app, &stable)?;
    command(app, &["status"], "changes spec.env was rolled back")?;

    app.patch(&answering("201"))?;
    wait_for_reason(app, "Analysing", "AnalysisRun")?;
    let started = Instant::now();
    loop {
        let resource = app.resource()?;
        let degraded = condition(&resource, "Degraded").context("no condition")?;
        ensure!(degraded.0 == "False", "{degraded:?}");
        if resource["status"]["rollout"]["progress"]["phase"] != "Analysing" {
            break;
        }
        ensure!(started.elapsed() < Duration::from_mins(5), "it never ends");
        std::thread::sleep(Duration::from_secs(2));
    }
    ensure!(started.elapsed() > Duration::from_secs(65), "it was short");
    command(app, &["status", "--timeout=5m"], "no rollout in progress")?;
    ensure!(active_revision(app)? != stable, "the traffic went back");
    app.delete()
}

/// The old pods fail as often as the new ones, so the analysis is inconclusive.
pub fn check_inconclusive_switch(app: &Resource) -> Result<()> {
    let stable = first_revision(app)?;
    let wait_until_degraded = || {
        wait_for_degraded(app, "RolloutPaused", "http-availability-baseline")?;
        active_revision(app)
    };
    app.patch(&answering("503"))?;
    let new = wait_until_degraded()?;
    ensure!(new != stable, "the traffic was not switched");
    command(app, &["abort"], "was rolled back")?;
    wait_for_traffic(app, &stable)?;
    command(app, &["retry"], "in step 1")?;
    wait_until_degraded()?;
    command(app, &["promote"], "")?;
    command(app, &["status", "--timeout=5m"], "no rollout in progress")?;
    wait_for_traffic(app, &new)?;
    check_no_drift(app)?;
    app.delete()
}

/// A canary with a step that pauses.
pub fn check_canary_commands(app: &Resource) -> Result<()> {
    let wait_for_pause = || command(app, &["status", "--timeout=5m"], "Paused in step 1");
    app.wait_ready()?;
    app.patch(&answering("201"))?;
    wait_for_pause()?;
    command(app, &["abort"], "was rolled back")?;
    for _ in ["after the abort", "in the pause"] {
        command(app, &["retry"], "in step 1")?;
        wait_for_pause()?;
    }
    command(app, &["promote"], "")?;
    command(app, &["status", "--timeout=5m"], "no rollout in progress")?;
    check_no_drift(app)?;
    app.delete()
}

//! Demo: a GeoStore's divergence under load. It rises while a region is paused, and returns to zero when that has caught up.

use std::cell::Cell;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::json;
use tokio::time::sleep;

use super::regions::{Region, assert_value, regions, wait_converged};
use crate::harness::{Assertion, Harness};

const PAUSED_POD: &str = "demo-geo-ap-0";
const INCREMENTS_PER_BATCH: usize = 10;
const WRITER_PAUSE: Duration = Duration::from_millis(20);
const SAMPLES: usize = 6;
/// The divergence that the pause must cause, at least.
const MIN_DIVERGENCE_MS: u64 = 1000;

/// Increments the counter until `stop` is set. Returns the number of acknowledged increments.
async fn write(region: &Region, stop: &Cell<bool>) -> anyhow::Result<usize> {
    let batch = vec![json!({ "op": "increment", "key": "visits" }); INCREMENTS_PER_BATCH];
    let mut acknowledged = 0;
    while !stop.get() {
        region.write(&batch).await?;
        acknowledged += batch.len();
        sleep(WRITER_PAUSE).await;
    }
    Ok(acknowledged)
}

/// Prints the divergence and the counter for a while.
async fn sample(harness: &Harness, region: &Region) -> anyhow::Result<()> {
    for _ in 0..SAMPLES {
        harness.pause(2).await;
        let (divergence, visits) = (region.divergence_ms().await?, region.value("visits").await?);
        harness.say(format!(
            "    divergence {divergence:>5} ms, visits in {}: {visits}",
            region.name
        ));
    }
    Ok(())
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let (regions, stop) = (regions(harness).await?, Cell::new(false));
    let [eu, us, _] = &regions;
    harness.say("clients in eu and us increment one counter");
    let pause_region = async {
        sample(harness, eu).await?;
        harness.signal(PAUSED_POD, Signal::STOP)?;
        harness.say("ap is paused");
        sample(harness, eu).await?;
        let has_risen =
            async || Ok(Some(eu.divergence_ms().await?).filter(|it| *it >= MIN_DIVERGENCE_MS));
        let peak_ms = harness.wait("the divergence rises", has_risen).await?;
        harness.signal(PAUSED_POD, Signal::CONT)?;
        harness.say("ap continues");
        let resumed = Instant::now();
        let has_fallen = async || Ok((eu.divergence_ms().await? < MIN_DIVERGENCE_MS).then_some(()));
        harness.wait("the divergence falls", has_fallen).await?;
        harness.say(format!(
            "ap has caught up after {} ms, under load",
            resumed.elapsed().as_millis()
        ));
        sample(harness, eu).await?;
        stop.set(true);
        anyhow::Ok(peak_ms)
    };
    let (in_eu, in_us, peak_ms) =
        tokio::try_join!(write(eu, &stop), write(us, &stop), pause_region)?;
    harness.say(format!(
        "the clients stop after {in_eu} increments in eu and {in_us} in us"
    ));
    wait_converged(harness, &regions).await?;
    let rule = format!(
        "the divergence fell from {peak_ms} ms to zero, and every region then had every increment once"
    );
    Ok(vec![
        assert_value(&regions, "visits", &json!(in_eu + in_us), &rule).await?,
    ])
}

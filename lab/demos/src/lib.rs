//! `quorate demo`: runs a scenario on local processes and checks its assertions.
//! Each kind has its own module.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod cache;
mod commit_log;
mod geo_store;
mod harness;
mod http;
mod job_queue;
mod kv_store;
mod raft_cluster;
mod rate_limiter;
mod stream_processor;

use anyhow::{Context, anyhow, ensure};
use quorate_local::{Images, resource_types};
use tokio::signal::unix::{SignalKind, signal};

use cache::KIND as CACHES;
use commit_log::KIND as LOGS;
use geo_store::KIND as GEO_STORES;
pub use harness::{Assertion, PlanDemo};
use harness::{Demo, Harness, Kind};
use job_queue::KIND as JOB_QUEUES;
use rate_limiter::KIND as RATE_LIMITERS;

const KINDS: [&Kind; 8] = [
    &CACHES,
    &LOGS,
    &GEO_STORES,
    &JOB_QUEUES,
    &kv_store::KIND,
    &raft_cluster::KIND,
    &RATE_LIMITERS,
    &stream_processor::KIND,
];

/// A table of the demos of one kind, or of all. Its columns are kind, name and description, and its
/// first row is the header.
pub fn list(kind_name: Option<&str>) -> anyhow::Result<Vec<Vec<String>>> {
    Ok(match kind_name {
        Some(name) => table(&[kind(name)?]),
        None => table(&KINDS),
    })
}

/// The demo of this name and its title, if it is a plan. The caller runs it with `quorate lab`.
pub fn plan(kind_name: &str, name: &str) -> anyhow::Result<Option<(&'static PlanDemo, String)>> {
    let kind = kind(kind_name)?;
    let demo = kind.plans.iter().find(|demo| demo.name == name);
    Ok(demo.map(|demo| (demo, format!("{} {name}: {}", kind.name, demo.about))))
}

/// Runs a demo that is not a [`plan`], and fails unless all its assertions hold. The current
/// executable must be `quorate-lab`, because it also launches the members.
pub async fn run(kind_name: &str, name: &str, images: Images, brief: bool) -> anyhow::Result<()> {
    let kind = kind(kind_name)?;
    let mut all = kind.demos.iter();
    let demonstration = all.find(|one| one.name == name).with_context(|| {
        let names: Vec<_> = kind.entries().map(|[name, _]| name).collect();
        format!(
            "{} has no demo {name}; choose one of {}",
            kind.name,
            names.join(", ")
        )
    })?;
    run_demo(kind, demonstration, images, brief).await
}

fn kind(name: &str) -> anyhow::Result<&'static Kind> {
    // The kinds' pages and examples spell their names with hyphens.
    let resource_type = resource_types().named(&name.replace('-', ""));
    let mut kinds = KINDS.into_iter();
    let found = kinds.find(|kind| {
        resource_type.is_some_and(|resource_type| resource_type.singular == kind.name)
    });
    found.with_context(|| {
        let names = KINDS.map(|kind| kind.name).join(", ");
        format!("there are no demos of {name}; choose one of {names}")
    })
}

fn table(kinds: &[&Kind]) -> Vec<Vec<String>> {
    let rows = kinds.iter().flat_map(|kind| {
        kind.entries()
            .map(|[name, about]| [kind.name, name, about].map(str::to_owned).to_vec())
    });
    let head = ["KIND", "NAME", "DESCRIPTION"].map(str::to_owned).to_vec();
    std::iter::once(head).chain(rows).collect()
}

async fn run_demo(
    kind: &Kind,
    demonstration: &Demo,
    images: Images,
    brief: bool,
) -> anyhow::Result<()> {
    // Install the handlers first: the default action of a signal would leave the members running.
    let mut hangup = signal(SignalKind::hangup())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let harness = Harness::open((demonstration.resource)(), images, brief)?;
    harness.say(format!(
        "{} {}: {}",
        kind.name, demonstration.name, demonstration.about
    ));
    let show = async {
        let crashes = harness.watch_crashes().await?;
        harness.wait_ready().await?;
        let mut assertions = (demonstration.show)(&harness).await?;
        let crashes: Vec<_> = crashes.crashes()?.iter().map(ToString::to_string).collect();
        if !crashes.is_empty() {
            assertions.push(Assertion::unless("no member crashed", &crashes));
        }
        Ok(assertions)
    };
    let interrupted = || Err(anyhow!("interrupted"));
    let assertions = tokio::select! {
        assertions = show => assertions,
        _ = hangup.recv() => interrupted(),
        _ = interrupt.recv() => interrupted(),
        _ = terminate.recv() => interrupted(),
    };
    let holds = |assertions: &Vec<_>| {
        assertions
            .iter()
            .all(|assertion: &harness::Assertion| assertion.holds)
    };
    for assertion in assertions.iter().flatten() {
        harness.say(assertion.to_string());
    }
    harness
        .shutdown(!assertions.as_ref().is_ok_and(holds))
        .await?;
    ensure!(
        holds(&assertions?),
        "the demo failed: an assertion does not hold"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_plan_demo_needs_valid_results_and_its_evidence() {
        for (output, expected) in [
            (
                "valid\njobs: valid: 10 attempts were repeated",
                [true, true],
            ),
            (
                "valid\njobs: valid: 0 attempts were repeated",
                [true, false],
            ),
            ("unknown\njobs: unknown: no final read", [false, false]),
        ] {
            let assertions = JOB_QUEUES.plans[0].assertions(output);
            assert_eq!(
                Vec::from_iter(assertions.iter().map(|it| it.holds)),
                expected
            );
        }
    }

    #[test]
    fn every_demo_has_a_unique_name_and_a_resource_of_its_kind() {
        for listed in KINDS {
            assert_eq!(kind(listed.name).unwrap().name, listed.name);
            let names = listed.entries().map(|[name, _]| name);
            assert_eq!(
                names.collect::<BTreeSet<_>>().len(),
                listed.entries().count()
            );
            for demo in listed.plans {
                let file = format!("../../examples/lab/{}.yaml", demo.plan);
                assert!(std::fs::exists(&file).unwrap(), "{file}");
            }
            for one in listed.demos {
                let resource_type = resource_types().of_object(&(one.resource)()).unwrap();
                assert_eq!(resource_type.singular, listed.name, "{}", one.name);
            }
        }
        assert_eq!(kind("geo-store").unwrap().name, "geostore");
        assert!(kind("pods").is_err());
    }
}

//! `quorate demo`: runs a scenario on local processes and checks its claims. Each kind has its own module.

mod cache;
mod commit_log;
mod rate_limiter;
mod scene;

use anyhow::{Context, anyhow, ensure};
use quorate_local::sorts;
use tokio::signal::unix::{SignalKind, signal};

use crate::args::DemoArgs;
use crate::get::{lines, print};
use crate::up::images;

use cache::KIND as CACHES;
use commit_log::KIND as LOGS;
use rate_limiter::KIND as RATE_LIMITERS;
use scene::{Demonstration, Kind, Scene};

const KINDS: [&Kind; 3] = [&CACHES, &LOGS, &RATE_LIMITERS];

pub(crate) async fn demo(args: DemoArgs) -> anyhow::Result<()> {
    let kinds = match &args.kind {
        Some(name) => vec![kind(name)?],
        None => KINDS.to_vec(),
    };
    let Some(name) = args.name else {
        return print(&lines(&table(&kinds)));
    };
    let kind = kinds.first().context("a name follows its kind")?;
    let mut all = kind.demonstrations.iter();
    let demonstration = all.find(|one| one.name == name).with_context(|| {
        let names: Vec<_> = kind.demonstrations.iter().map(|one| one.name).collect();
        format!(
            "{} has no demo {name}; choose one of {}",
            kind.name,
            names.join(", ")
        )
    })?;
    run(kind, demonstration, args.brief).await
}

fn kind(name: &str) -> anyhow::Result<&'static Kind> {
    let sort = sorts().named(name);
    let mut kinds = KINDS.into_iter();
    let found = kinds.find(|kind| sort.is_some_and(|sort| sort.singular == kind.name));
    found.with_context(|| {
        let names = KINDS.map(|kind| kind.name).join(", ");
        format!("there are no demos of {name}; choose one of {names}")
    })
}

fn table(kinds: &[&Kind]) -> Vec<Vec<String>> {
    let rows = kinds.iter().flat_map(|kind| {
        let of_kind = kind.demonstrations.iter();
        of_kind.map(|one| [kind.name, one.name, one.about].map(str::to_owned).to_vec())
    });
    let head = ["KIND", "NAME", "DESCRIPTION"].map(str::to_owned).to_vec();
    std::iter::once(head).chain(rows).collect()
}

async fn run(kind: &Kind, demonstration: &Demonstration, brief: bool) -> anyhow::Result<()> {
    // Install the handlers first: the default action of a signal would leave the members running.
    let mut hangup = signal(SignalKind::hangup())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let scene = Scene::open((demonstration.resource)(), images(Vec::new())?, brief)?;
    scene.say(format!(
        "{} {}: {}",
        kind.name, demonstration.name, demonstration.about
    ));
    let show = async {
        scene.wait_ready().await?;
        (demonstration.show)(&scene).await
    };
    let interrupted = || Err(anyhow!("interrupted"));
    let claims = tokio::select! {
        claims = show => claims,
        _ = hangup.recv() => interrupted(),
        _ = interrupt.recv() => interrupted(),
        _ = terminate.recv() => interrupted(),
    };
    let holds = |claims: &Vec<_>| claims.iter().all(|claim: &scene::Claim| claim.holds);
    for claim in claims.iter().flatten() {
        scene.say(claim.to_string());
    }
    scene.end(!claims.as_ref().is_ok_and(holds)).await?;
    ensure!(holds(&claims?), "the demo failed: a claim does not hold");
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_demonstration_runs_on_its_kind_and_is_found_by_its_name() {
        for listed in KINDS {
            assert_eq!(kind(listed.name).unwrap().name, listed.name);
            let names = listed.demonstrations.iter().map(|one| one.name);
            assert_eq!(
                names.collect::<BTreeSet<_>>().len(),
                listed.demonstrations.len()
            );
            for one in listed.demonstrations {
                let sort = sorts().of_object(&(one.resource)()).unwrap();
                assert_eq!(sort.singular, listed.name, "{}", one.name);
            }
        }
        assert!(kind("pods").is_err());
    }
}

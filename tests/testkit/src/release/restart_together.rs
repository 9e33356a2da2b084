//! The steps of an upgrade from a release that is too old for a rolling one.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::consent::{apply, completed_manifest};
use super::fixture::identity;
use crate::fixture_case::{APP, Case, DEADLINE};
use crate::{Up, condition};

const RESTART_TOGETHER: &str = "quorate.dev/restart-together";

/// Takes held resources with old members to the point at which only new ones run.
pub(super) fn run(up: &Up, cases: &[Case]) -> Result<()> {
    // A resource that uses another is upgraded first, as the manual says.
    for case in cases.iter().rev() {
        upgrade(up, case).with_context(|| case.key())?;
    }
    Ok(())
}

fn upgrade(up: &Up, case: &Case) -> Result<()> {
    wait_blocked(up, case, "complete the manifest")?;
    let old = pods(up, case)?;
    ensure!(!old.is_empty(), "it has no pod");
    let mut manifest = completed_manifest(up, case)?;
    apply(up, &manifest)?;
    wait_blocked(up, case, RESTART_TOGETHER)?;
    ensure!(pods(up, case)? == old, "a pod restarted without consent");

    manifest["metadata"]["annotations"] = json!({ RESTART_TOGETHER: "true" });
    apply(up, &manifest)?;
    let mut found = BTreeSet::new();
    up.wait("a new pod exists", DEADLINE, || {
        found = pods(up, case)?;
        Ok(!found.is_subset(&old))
    })?;
    ensure!(
        found.is_disjoint(&old),
        "old pods {old:?} are among the new ones {found:?}"
    );
    Ok(())
}

fn wait_blocked(up: &Up, case: &Case, next_step: &str) -> Result<()> {
    up.wait(&format!("its status says: {next_step}"), DEADLINE, || {
        let resource = up.get(case.kind, case.name)?;
        let (_, reason, message) = condition(&resource, "Progressing").context("no status")?;
        ensure!(
            reason == "UnsupportedVersion" && message.contains(next_step),
            "{reason}: {message}"
        );
        Ok(true)
    })
}

/// The UIDs of a resource's pods.
fn pods(up: &Up, case: &Case) -> Result<BTreeSet<String>> {
    // A case may need the binaries of other kinds too.
    let mut apps = (case.binaries.iter()).map(|it| it.trim_start_matches("quorate-"));
    let app = apps.find(|it| it.replace('-', "").eq_ignore_ascii_case(case.kind));
    let app = app.context("the case lacks its kind's binary")?;
    let selector = format!("{APP}={app},app.kubernetes.io/instance={}", case.name);
    let list: Value =
        serde_json::from_str(&up.run(&["get", "pods", "-l", &selector, "-o", "json"])?)?;
    let pods = list["items"].as_array().context("the list has no items")?;
    Ok(pods.iter().map(identity).collect())
}

//! Runs the CRD validation test cases against the real API server.

use anyhow::{Context, Result, ensure};
use quorate_api::cases::{Case, RejectedBy};
use quorate_plan::{Names, kinds};
use serde_json::Value;

use crate::cluster::Cluster;

/// Covers every CEL rule and every immutable field.
pub fn check_validation_cases(cluster: &Cluster) -> Result<()> {
    // The namespace that the cases use.
    let cluster = &cluster.within("default");
    let (mut submitted, mut errors) = (0, Vec::new());
    for kind in kinds() {
        let cases: Vec<Case> = serde_saphyr::from_str(kind.example().cases)?;
        for case in &cases {
            let refusal =
                submit_case(cluster, kind.names(), case).with_context(|| case.case.clone())?;
            let refusal = refusal.unwrap_or_default();
            let as_expected = match &case.error {
                Some(error) if case.by == RejectedBy::Rule => refusal.contains(error.as_str()),
                Some(_) if case.by == RejectedBy::Schema => !refusal.is_empty(),
                _ => refusal.is_empty(),
            };
            if !as_expected {
                let kind = &kind.names().kind;
                errors.push(format!(
                    "{kind}, {}: the API server says: `{refusal}`",
                    case.case
                ));
            }
        }
        submitted += cases.len();
    }
    ensure!(errors.is_empty(), "{errors:#?}");
    println!("{submitted} cases were validated by the API server");
    Ok(())
}

fn submit_case(cluster: &Cluster, names: &Names, case: &Case) -> Result<Option<String>> {
    let kind = names.singular.as_str();
    let object = |spec: &Value| case.resource(&names.kind, spec);
    let mut new = object(&case.spec);
    let Some(old) = &case.old else {
        return cluster.try_write(kind, None, true, &new);
    };
    let old = object(old);
    let name = old["metadata"]["name"].as_str().context("no name")?;
    let refusal = cluster.try_write(kind, None, false, &old)?;
    ensure!(refusal.is_none(), "the old one: {refusal:?}");
    let made = cluster.get(&[kind, name])?;
    new["metadata"]["resourceVersion"] = made["metadata"]["resourceVersion"].clone();
    let refusal = cluster.try_write(kind, Some(name), true, &new)?;
    cluster.kubectl(&["delete", kind, name])?;
    Ok(refusal)
}

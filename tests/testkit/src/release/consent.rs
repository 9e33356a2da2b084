//! Reads the lines that a held resource's status offers, as a user would copy them.

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value};

use crate::fixture_case::Case;
use crate::{Up, condition};

/// The reason of a held resource's conditions.
pub(super) const CONSENT_REQUIRED: &str = "ConsentRequired";

/// The fields of the spec that keep today's behaviour, and those that accept the defaults.
pub(super) fn consent_lines(resource: &Value) -> Result<(Value, Value)> {
    let (_, reason, message) = condition(resource, "Stalled").context("it is not held")?;
    ensure!(reason == CONSENT_REQUIRED, "{reason}: {message}");
    let spec = |before: &str| -> Result<Value> {
        let mut fields = Map::new();
        for line in message.split(before).skip(1) {
            let (line, _) = line.split_once('`').context("a line has no end")?;
            fields.extend(serde_saphyr::from_str::<Map<String, Value>>(line)?);
        }
        Ok(fields.into())
    };
    Ok((spec("Add `")?, spec("behaviour, or `")?))
}

/// The manifest of a held resource, with the lines that keep its behaviour.
pub(super) fn completed_manifest(up: &Up, case: &Case) -> Result<Value> {
    let mut resource = up.get(case.kind, case.name)?;
    let (lines, _) = consent_lines(&resource).with_context(|| case.key())?;
    let mut manifest = case.manifest();
    manifest["spec"] = resource["spec"].take();
    for (field, value) in lines.as_object().into_iter().flatten() {
        manifest["spec"][field] = value.clone();
    }
    Ok(manifest)
}

pub(super) fn apply(up: &Up, manifest: &Value) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, manifest.to_string())?;
    up.run(&["apply", "-f", &file.path().to_string_lossy()])
        .map(drop)
}

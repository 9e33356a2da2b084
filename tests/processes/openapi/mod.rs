//! Tests the OpenAPI document of every kind against its example under `quorate up`.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::examples::for_each_kind;
use crate::shell::{cached, run_shell};

const SCHEMATHESIS_VERSION: &str = "4.32.5";
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The string values of all fields with this name, at any depth.
fn strings<'a>(value: &'a Value, name: &str) -> Vec<&'a str> {
    let fields = value.as_object().into_iter().flat_map(|it| it.values());
    let children = fields.chain(value.as_array().into_iter().flatten());
    children
        .flat_map(|child| strings(child, name))
        .chain(value[name].as_str())
        .collect()
}

/// Checks what client generators rely on.
fn check_document(document: &Value) -> Result<()> {
    ensure!(document["openapi"] == "3.1.0", "{document}");
    for reference in strings(document, "$ref") {
        ensure!(
            document.pointer(&reference[1..]).is_some(),
            "{reference} is undefined"
        );
    }
    let mut ids = BTreeSet::new();
    for (path, item) in document["paths"].as_object().context("no paths")? {
        for operation in item.as_object().context("no operations")?.values() {
            let id = operation["operationId"].as_str().context("no ID")?;
            ensure!(ids.insert(id), "two operations have the ID {id}");
            ensure!(operation["summary"].is_string(), "{id} has no summary");
            let responses = operation["responses"].as_object().context("no responses")?;
            ensure!(
                responses.keys().any(|status| status.starts_with('2')),
                "{id} has no successful response"
            );
            let parameters = strings(&operation["parameters"], "name");
            for name in path.split(['{', '}']).skip(1).step_by(2) {
                ensure!(
                    parameters.contains(&name),
                    "{id} lacks the parameter {name}"
                );
            }
        }
    }
    ensure!(!ids.is_empty(), "the document has no operations");
    Ok(())
}

#[test]
fn every_kind_serves_a_complete_document() -> Result<()> {
    for_each_kind(|target, folder| {
        let get = |flags: &str| -> Result<Value> {
            let command = format!("curl -sS --noproxy '*' {flags} {}/openapi.json", target.url);
            Ok(serde_json::from_str(&run_shell(folder, &[&command])?)?)
        };
        let mut document = get("")?;
        if let Some(token) = &target.token {
            ensure!(document["status"] == 401, "it needs no token");
            document = get(&format!("--oauth2-bearer '{token}'"))?;
        }
        check_document(&document)
    })
}

#[test]
#[ignore = "installs schemathesis and takes minutes: make soak PART=clients/openapi"]
fn schemathesis_finds_no_server_error_or_undocumented_response() -> Result<()> {
    let tools = cached(
        &format!("schemathesis-{SCHEMATHESIS_VERSION}"),
        &format!(
            "python3 -m pip install -q --no-compile --target . schemathesis=={SCHEMATHESIS_VERSION}"
        ),
    )?;
    let examples = std::env::var("QUORATE_OPENAPI_EXAMPLES").unwrap_or("200".into());
    let mut failed = Vec::new();
    for_each_kind(|target, folder| {
        if target.app == "commit-log" {
            // The document's examples name this topic.
            let produce = format!("echo hello | kcat -P -b {} -t orders", target.host);
            run_shell(folder, &[&produce])?;
        }
        let header = target
            .token
            .as_ref()
            .map(|token| format!("--header=Authorization: Bearer {token}"));
        let status = Command::new("python3")
            .arg(format!("{ROOT}/tests/processes/openapi/fuzz.py"))
            .arg(format!("{}/openapi.json", target.url))
            .args(["--max-examples", &examples])
            .args(header)
            .env("PYTHONPATH", &tools)
            .env("no_proxy", "*")
            .current_dir(folder)
            .status()?;
        if !status.success() {
            failed.push(target.app);
        }
        Ok(())
    })?;
    ensure!(failed.is_empty(), "schemathesis failed for {failed:?}");
    Ok(())
}

//! Tests the OpenAPI document of every kind against its example under `quorate up`.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_testkit::Up;
use serde_json::Value;

use crate::local_host::DEADLINE;
use crate::shell::{cached, run_shell};
use crate::test_lock::{lock_machine, quorate};

const SCHEMATHESIS_VERSION: &str = "4.32.5";
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// One member of a kind's example.
struct Target {
    app: &'static str,
    host: String,
    url: String,
    /// A bearer token, if the example has tenants.
    token: Option<String>,
}

/// Starts the example of each kind in turn, and runs `test` in a temporary folder.
/// `QUORATE_OPENAPI_KIND`, such as `kv-store`, selects one kind.
fn for_each_kind(mut test: impl FnMut(&Target, &Path) -> Result<()>) -> Result<()> {
    let _lock = lock_machine();
    let mut kinds = Vec::from_iter(quorate_plan::stateful_kinds());
    if let Ok(app) = std::env::var("QUORATE_OPENAPI_KIND") {
        kinds.retain(|kind| app == kind.kind_names().app);
        ensure!(!kinds.is_empty(), "no kind is named {app}");
    }
    for kind in kinds {
        let (names, folder) = (kind.kind_names(), tempfile::tempdir()?);
        let (app, resource) = (names.app, names.app.replace('-', ""));
        let example = format!("{ROOT}/examples/{app}.yaml");
        let up = Up::start(&quorate(), &folder.path().join("state"), &["-f", &example])?;
        up.wait_ready(&resource, "demo", DEADLINE)?;

        let port = |name| names.ports.iter().find(|port| port.name == name);
        let port = port("http").or(port("client")).context("no HTTP port")?;
        let endpoint = up.endpoints(&resource, "demo")?.remove(0);
        let host = endpoint.rsplit([':', '/']).nth(1).context("no host")?;
        let url = format!("http://{host}:{}", port.number);
        let secret = up.get("secret", &format!("demo-{}-tenant-default", names.tag));
        let token = secret.ok().as_ref().map(token).transpose()?;
        test(
            &Target {
                app,
                host: host.into(),
                url,
                token,
            },
            folder.path(),
        )
        .context(app)?;
        up.ensure_no_restarts()?;
    }
    Ok(())
}

fn token(secret: &Value) -> Result<String> {
    let encoded = secret["data"]["token"].as_str().context("no token")?;
    Ok(String::from_utf8(BASE64_STANDARD.decode(encoded)?)?)
}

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

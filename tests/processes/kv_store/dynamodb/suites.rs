//! Outside suites and clients, unmodified. All of them sign their requests.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use serde_json::json;

use super::fixture::{SOURCES, start_with_auth};
use crate::known_failures::{Server, SuiteResult, check_failures, known_failures};
use crate::namespace::isolated;
use crate::shell::cached;

/// Runs a command against a new KvStore, and checks its output.
fn run(tools: &Path, command: &str, check: impl FnOnce(&str) -> Result<()>) -> Result<()> {
    isolated(|| {
        let (host, clients) = start_with_auth(json!({
            "dynamodb": { "strictValidation": true },
            "ranges": { "splitBytes": 65_536, "mergeBytes": 0 },
        }))?;
        check(&clients.run(tools, command)?)?;
        host.up.ensure_no_restarts()
    })
}

/// Checks that a suite ran `total` tests, and that exactly those in `NAME.txt` failed.
fn run_suite(name: &str, tools: &Path, total: usize) -> Result<()> {
    let known = std::fs::read_to_string(format!("{SOURCES}/{name}.txt"))?;
    run(tools, &format!(r#". "$SOURCES/{name}.sh""#), |printed| {
        println!("{name}: the output is in {}/last.log", tools.display());
        let result = SuiteResult::parse(printed, "PASSED ", "FAILED ");
        check_failures(name, &result, &known_failures(&known, Server::Ours)?)?;
        ensure!(
            result.passed + result.failed.len() == total,
            "{name} did not run {total} tests"
        );
        Ok(())
    })
}

/// moto 5.2.8 is served without its source distribution, which holds the tests.
fn python_tools() -> Result<PathBuf> {
    cached(
        "dynamodb-python-2",
        "python3 -m pip install -q --target python 'moto[dynamodb]==5.2.7' boto3==1.45.16 \
           botocore==1.45.16 pytest==9.2.0 freezegun==1.5.5 awscli==1.46.3 pynamodb==6.1.0 flask flask-cors
         python3 -m pip download -q --no-deps --no-binary moto moto==5.2.7
         tar -xf moto-5.2.7.tar.gz --strip-components 1 moto-5.2.7/{tests,setup.cfg}",
    )
}

#[test]
#[ignore = "installs moto, and needs root: make soak PART=clients/dynamodb"]
fn motos_aws_verified_tests_pass_except_for_known_failures() -> Result<()> {
    run_suite("moto", &python_tools()?, 169)
}

#[test]
#[ignore = "compiles the Go SDK, and needs root: make soak PART=clients/dynamodb"]
fn guregu_dynamos_tests_pass() -> Result<()> {
    let tools = cached(
        "guregu-dynamo-2.1.1",
        "test -f go.mod || go mod init suite
         go get -t github.com/guregu/dynamo/v2@v2.1.1
         go test -vet=off -c -o suite github.com/guregu/dynamo/v2",
    )?;
    run_suite("guregu", &tools, 46)
}

#[test]
#[ignore = "installs the clients, and needs root: make soak PART=clients/dynamodb"]
fn the_aws_cli_and_pynamodb_work() -> Result<()> {
    let command =
        r#"export PYTHONPATH=python; bash "$SOURCES/cli.sh"; python3 "$SOURCES/forum.py""#;
    run(&python_tools()?, command, |_| Ok(()))
}

#[test]
#[ignore = "installs the SDK, and needs root: make soak PART=clients/dynamodb"]
fn the_javascript_sdk_works() -> Result<()> {
    let tools = cached(
        "aws-sdk-js-3.1205.0",
        "npm install --silent --ignore-scripts --prefix . @aws-sdk/{client,lib}-dynamodb@3.1205.0",
    )?;
    run(
        &tools,
        r#"NODE_PATH=node_modules node "$SOURCES/sdk.js""#,
        |_| Ok(()),
    )
}

#[test]
#[ignore = "installs the tools, and needs root: make soak PART=clients/dynamodb"]
fn electrodb_and_dynamodb_admin_work() -> Result<()> {
    let tools = cached(
        "dynamodb-node-tools-1",
        "npm install --silent --ignore-scripts --prefix . electrodb@3.9.3 dynamodb-admin@5.3.3",
    )?;
    run(
        &tools,
        r#"NODE_PATH=node_modules node "$SOURCES/tools.js""#,
        |_| Ok(()),
    )
}

#[test]
#[ignore = "installs the tools, and needs root: make soak PART=clients/dynamodb"]
fn awswrangler_and_dynamodump_work() -> Result<()> {
    let tools = cached(
        "dynamodb-python-tools-1",
        "python3 -m pip install -q --target python dynamodump==1.11.1 awswrangler==3.19.0",
    )?;
    run(
        &tools,
        r#"PYTHONPATH=python python3 "$SOURCES/tools.py""#,
        |_| Ok(()),
    )
}

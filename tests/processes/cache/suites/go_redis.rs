//! Runs the test suite of the go-redis client against a Cache.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{Mode, compare};
use crate::known_failures::SuiteResult;
use crate::namespace::isolated;
use crate::shell::{cached, run};

const INSTALL: &str = r#"
module=github.com/redis/go-redis/v9@v9.24.1
go mod download $module
cp -rT --no-preserve=mode "$(go env GOMODCACHE)/$module" module
go test -C module -c -o suite .
"#;
const KNOWN: &str = include_str!("go_redis.txt");
/// The other groups need unsupported data types or their own servers.
const GROUPS: &str = "^go-redis (Commands (server|debugging|keys|scanning|strings|hashes|marshaling|json marshaling|SlowLog)\
                      |pipelining|pool|Tx|ScanIterator|races|Client|Conn)";
/// Its goroutines can outlive it, and then fail the next test.
const SKIPPED: &str = "races should BLPop";

#[test]
#[ignore = "go-redis must be compiled, for minutes: make soak PART=clients/redis"]
fn the_go_redis_suite_passes_except_for_known_failures() -> Result<()> {
    let module = cached("go-redis-suite-9.24.1", INSTALL)?.join("module");
    // Some tests connect to fixed ports of localhost, or make Redis replicate from one.
    isolated(|| {
        compare("go-redis' tests", KNOWN, Mode::Standalone, |address| {
            run_suite(&module, address)
        })
    })
}

fn run_suite(folder: &Path, address: &str) -> Result<SuiteResult> {
    // The suite accepts an external address, and needs no sentinels, only in Redis Enterprise mode.
    let endpoints = json!({ "cache": { "endpoints": [format!("redis://{address}")] } });
    std::fs::write(folder.join("endpoints.json"), endpoints.to_string())?;
    let environment = [
        ("RE_CLUSTER", "true"),
        ("REDIS_ENDPOINTS_CONFIG_PATH", "endpoints.json"),
        ("REDIS_VERSION", "7.0"),
    ];
    let tests = format!(
        "./suite -test.run '^TestGinkgoSuite$' -ginkgo.json-report report.json -ginkgo.focus '{GROUPS}' \
         -ginkgo.skip '{SKIPPED}' >/dev/null || true"
    );
    // A suite that crashes writes no report, and must not pass with that of an earlier run.
    run(folder, "rm -f report.json", &[])?;
    run(folder, &tests, &environment)?;
    let report: Value = serde_json::from_slice(&std::fs::read(folder.join("report.json"))?)?;
    let tests = report[0]["SpecReports"].as_array().context("no tests")?;
    let (mut passed, mut failed) = (0, BTreeSet::new());
    for test in tests {
        match test["State"].as_str() {
            Some("passed") => passed += usize::from(test["LeafNodeType"] == "It"),
            Some("skipped" | "pending") => {}
            _ => {
                let groups = test["ContainerHierarchyTexts"].as_array();
                let name_parts = groups.into_iter().flatten().chain([&test["LeafNodeText"]]);
                let name_parts: Vec<_> = name_parts.filter_map(Value::as_str).collect();
                failed.insert(name_parts.join(" "));
            }
        }
    }
    Ok(SuiteResult { passed, failed })
}

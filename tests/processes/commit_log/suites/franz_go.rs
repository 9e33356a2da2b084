//! Runs the test suite of the franz-go client against a CommitLog. Tests that need share groups or SASL skip themselves.

use anyhow::Result;

use super::compare;
use crate::known_failures::{Server, SuiteResult, known_failures};
use crate::shell::{go_module, run};
use crate::test_lock::lock_machine;

const MODULE: &str = "github.com/twmb/franz-go@v1.22.6";
const KNOWN: &str = include_str!("franz_go.txt");

#[test]
#[ignore = "franz-go must be compiled, for minutes: make soak PART=clients/kafka"]
fn the_franz_go_suite_passes_except_for_known_failures() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let package = go_module(folder.path(), MODULE)?.join("pkg/kgo");
    run(&package, "go test -c -o kgo.test .", &[])?;
    // Known failures run separately, because one that hangs would time out the whole run.
    let excluded = Vec::from_iter(known_failures(KNOWN, Server::Ours)?);
    compare("commit log: franz-go's tests", KNOWN, |address| {
        let environment = [
            ("KGO_SEEDS", address),
            ("KGO_TEST_RF", "1"),
            ("KGO_TEST_RECORDS", "50000"),
            ("KGO_TEST_MAX_TOPIC_PARTS", "3"),
        ];
        let skip = format!("-test.skip '^({})$'", excluded.join("|"));
        let tests = format!("./kgo.test -test.v -test.timeout 10m {skip} || [ $? = 1 ]");
        let printed = run(
            &package,
            &format!("({tests}) | cut -d '(' -f 1 | sed 's/ $//'; exit $PIPESTATUS"),
            &environment,
        )?;
        let mut result = SuiteResult::parse(&printed, "--- PASS: ", "--- FAIL: ");
        for name in &excluded {
            let test = format!("./kgo.test -test.timeout 4m -test.run '^{name}$'");
            match run(&package, &test, &environment) {
                Ok(_) => result.passed += 1,
                Err(_) => drop(result.failed.insert((*name).to_owned())),
            }
        }
        Ok(result)
    })
}

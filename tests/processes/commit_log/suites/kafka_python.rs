//! Runs the test suite of the kafka-python client, from its source distribution, against a CommitLog.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use super::compare;
use crate::known_failures::SuiteResult;
use crate::shell::{cached, run};
use crate::test_lock::lock_machine;

const KNOWN: &str = include_str!("kafka_python.txt");
/// The Kafka version that the client assumes. Given an older one, it uses that one's API versions without negotiating.
const KAFKA_VERSION: &str = "3.0.0";

/// The fixtures need `test/service.py`, which the distribution lacks. Without `__init__.py`, Python's own `test` package
/// shadows the suite.
const GET: &str = "
python3 -m venv python
python/bin/pip install -q pytest pytest-timeout py
python/bin/pip download -q --no-deps --no-binary :all: kafka-python==3.0.13
tar xf kafka_python-*.tar.gz --strip-components 1
touch test/__init__.py
echo 'class ExternalService:
    def __init__(self, host, port):
        self.host, self.port = host, port
    def open(self): pass
    def close(self): pass
class SpawnedService: pass' >test/service.py
";

#[test]
#[ignore = "kafka-python's tests take minutes: make soak PART=clients/kafka"]
fn the_kafka_python_suite_passes_except_for_known_failures() -> Result<()> {
    let _lock = lock_machine();
    let folder = cached("kafka-python-3.0.13", GET)?;
    compare("commit log: kafka-python's tests", KNOWN, |address| {
        let address = format!("kafka://{address}");
        let environment = [
            ("KAFKA_ROOT", "/tmp"),
            ("KAFKA_VERSION", KAFKA_VERSION),
            ("KAFKA_URI", &address[..]),
        ];
        let tests = "python/bin/python -m pytest -q -rfEp --tb=no --show-capture=no --timeout 120 test/integration/test_admin_integration.py \
                 test/integration/test_consumer_integration.py test/integration/test_producer_integration.py || true";
        let output = run(&folder, tests, &environment)?;
        let named = |mark: &str| -> BTreeSet<String> {
            let lines = output.lines().filter_map(|line| line.strip_prefix(mark));
            let names = lines.filter_map(|line| line.split("::").nth(1)?.split([' ', '[']).next());
            names.map(str::to_owned).collect()
        };
        let (passed, failed) = (named("PASSED "), &named("FAILED ") | &named("ERROR "));
        ensure!(passed.len() > 15, "{output}");
        let passed = passed.len();
        Ok(SuiteResult { passed, failed })
    })
}

//! Runs librdkafka's unmodified broker tests, from the rdkafka-sys crate, against a CommitLog. Each test number has one of
//! several brokers to itself. The broker's request counter then shows whether the test used it, or only librdkafka's mock
//! cluster.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;

use anyhow::{Context, Result, ensure};
use quorate_testkit::Up;
use quorate_testkit::commit_log::Kafka;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::super::{DEADLINE, KIND, Log, path};
use super::on_kafka;
use crate::known_failures::{Server, SuiteResult, check_both, known_failures, reasons};
use crate::shell::{cached, run};
use crate::test_lock::{lock_machine, quorate};

const TESTS: &str = include_str!("librdkafka.txt");
/// One broker per concurrent test. The tests mostly wait.
const BROKERS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];

/// Without rapidjson the tests of statistics are left out.
const BUILD: &str = r#"
printf '%s\n' '[package]' 'name = "sources"' 'edition = "2024"' '[lib]' 'path = "/dev/null"' '[dependencies]' \
  'rdkafka-sys = "=4.10.0"' >Cargo.toml
cargo vendor --quiet crates
mv crates/rdkafka-sys/librdkafka/* .
rm -r crates
apt-get download -qq rapidjson-dev
dpkg-deb -x rapidjson-dev_*.deb rapidjson
export CPLUS_INCLUDE_PATH="$PWD/rapidjson/usr/include"
bash configure --disable-optimization
for part in src src-cpp; do make -j2 -C $part; done
make -j2 -C tests test-runner
"#;

/// Compiles the Java producer of test 0098, and supplies the one script of a Kafka distribution that starts it.
const JAVA_PRODUCER: &str = r#"set -e
mkdir -p 0098/bin
cd 0098
cp -r "$SOURCE/tests/java" .
javac -proc:none -cp "$KAFKA/*" java/TransactionProducerCli.java
printf '#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -cp "$CLASSPATH:%s/*" "$@"\n' "$KAFKA" >bin/kafka-run-class.sh
chmod +x bin/* java/*.sh
"#;

#[test]
#[ignore = "librdkafka must be compiled, and its tests take minutes: make soak PART=clients/librdkafka"]
fn the_librdkafka_suite_passes_except_for_known_failures() -> Result<()> {
    let _lock = lock_machine();
    let source = cached("librdkafka-2.12.1", BUILD)?;
    let folder = tempfile::tempdir()?;
    let resources = BROKERS.map(|name| {
        let metadata = json!({ "name": name, "namespace": "default" });
        let kind = json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog", "metadata": metadata, "spec": {} });
        kind.to_string()
    });
    let file = folder.path().join("brokers.yaml");
    std::fs::write(&file, resources.join("\n---\n"))?;
    // One of the tests reads it, from where it is run.
    std::os::unix::fs::symlink(source.join("src"), folder.path().join("src"))?;
    let state = folder.path().join("state");
    let mut up = Up::start(&quorate(), &state, &["-f", path(&file)?])?;
    let mut addresses = Vec::new();
    for name in BROKERS {
        up.wait_ready(KIND, name, DEADLINE)?;
        let endpoint = up.endpoints(KIND, name)?.remove(0);
        addresses.push(endpoint.replace("kafka://", ""));
    }
    let on_ours = run_suite(&source, folder.path(), &addresses, Server::Ours)?;
    let ended = up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    let on_kafka = on_kafka(|address| {
        let addresses = BROKERS.map(|_| address.to_owned());
        run_suite(&source, folder.path(), &addresses, Server::Reference)
    })?;
    let suite = "commit log: librdkafka's tests";
    check_both(suite, TESTS, &on_ours, ("Kafka", &on_kafka))
}

#[test]
#[ignore = "librdkafka must be compiled, and its tests take minutes: make soak PART=clients/librdkafka"]
fn the_librdkafka_tests_for_three_brokers_pass() -> Result<()> {
    let _lock = lock_machine();
    let (source, log) = (
        cached("librdkafka-2.12.1", BUILD)?,
        Log::start_cluster(tempfile::tempdir()?)?,
    );
    run(
        log.folder.path(),
        JAVA_PRODUCER,
        &[
            ("SOURCE", path(&source)?),
            ("KAFKA", path(&Kafka::get()?.libraries)?),
        ],
    )?;
    let addresses: Vec<_> = log.addresses()?.split(',').map(str::to_owned).collect();
    let names = BTreeSet::from([
        "0098_consumer_txn",
        "0103_transactions",
        "0113_cooperative_rebalance",
    ]);
    let passed = passing(&source, log.folder.path(), &addresses, Server::Ours, &names)?;
    ensure!(passed == names, "only these pass: {passed:?}");
    Ok(())
}

fn run_suite(
    source: &Path,
    folder: &Path,
    addresses: &[String],
    on: Server,
) -> Result<SuiteResult> {
    let names = reasons(TESTS)?.into_iter().flat_map(|(_, names)| names);
    let names: BTreeSet<_> = names.collect();
    let mut passed = passing(source, folder, addresses, on, &names)?;
    // Some time out on a busy machine, so they are retried one at a time.
    let late = &(&names - &passed) - &known_failures(TESTS, on)?;
    passed.extend(passing(source, folder, &addresses[..1], on, &late)?);
    for name in late.difference(&passed) {
        let number = name.split('_').next().unwrap_or(name);
        let output = run(
            &folder.join(number),
            "grep -a -m5 -A3 FAIL said || tail said",
            &[],
        )?;
        println!("{name} failed twice at {}:\n{output}", addresses[0]);
    }
    let failed = names.difference(&passed).map(|name| (*name).to_owned());
    Ok(SuiteResult {
        passed: passed.len(),
        failed: failed.collect(),
    })
}

/// Which of these tests pass on these brokers.
fn passing<'n>(
    source: &Path,
    folder: &Path,
    addresses: &[String],
    on: Server,
    names: &BTreeSet<&'n str>,
) -> Result<BTreeSet<&'n str>> {
    let numbers: BTreeSet<_> = names
        .iter()
        .filter_map(|name| name.split('_').next())
        .collect();
    let numbers = Mutex::new(numbers.into_iter());
    let passed = Mutex::new(BTreeSet::new());
    let (next, all_passed) = (&numbers, &passed);
    std::thread::scope(|scope| {
        let workers = addresses.iter().map(|address| {
            scope.spawn(move || -> Result<()> {
                loop {
                    let Some(number) = next.lock().unwrap().next() else {
                        return Ok(());
                    };
                    let report = run_test(source, folder, address, on, number)?;
                    let passes = |name: &&&str| report["tests"][**name]["state"] == "PASSED";
                    let passing = names.iter().filter(passes);
                    all_passed.lock().unwrap().extend(passing);
                }
            })
        });
        let workers: Vec<_> = workers.collect();
        workers
            .into_iter()
            .try_for_each(|worker| worker.join().unwrap())
    })?;
    Ok(passed.into_inner().unwrap())
}

/// The report of one test number. Null if the tests were killed or never contacted our broker.
fn run_test(
    source: &Path,
    folder: &Path,
    address: &str,
    on: Server,
    number: &str,
) -> Result<Value> {
    let (own, report) = (folder.join(number), "report.json");
    std::fs::create_dir_all(&own)?;
    std::fs::write(
        own.join("test.conf"),
        format!("bootstrap.servers={address}\n"),
    )?;
    let seconds = if ["0098", "0103", "0113"].contains(&number) {
        1200
    } else {
        300
    };
    let runner = source.join("tests/test-runner");
    // Test 0055 skips itself when `CI` is set.
    let tests = format!(
        "unset CI; rm -f {report}; timeout {seconds} {} -L >said 2>&1 || true",
        runner.display()
    );
    let requests = || (on == Server::Ours).then(|| requests(address)).transpose();
    let before = requests()?;
    let libraries = ["src", "src-cpp"].map(|part| source.join(part).display().to_string());
    let environment = [
        ("TESTS", number),
        ("KAFKA_PATH", "."),
        ("TEST_REPORT", report),
        ("LD_LIBRARY_PATH", &libraries.join(":")),
    ];
    run(&own, &tests, &environment)?;
    if before.is_some() && requests()? == before {
        return Ok(Value::Null);
    }
    let report = std::fs::read(own.join(report)).unwrap_or_default();
    Ok(serde_json::from_slice(&report).unwrap_or_default())
}

/// A broker's request counters.
fn requests(address: &str) -> Result<String> {
    let host = address.strip_suffix(":9092").context("no Kafka port")?;
    let metrics = format!("curl -sS http://{host}:7073/metrics");
    let only = "grep '^quorate_commit_log_requests_total'";
    run(Path::new("/"), &format!("{metrics} | {only}"), &[])
}

//! `quorate lab run` from end to end: verdicts, refusals, cleanup and existing resources.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Result;
use quorate_lab_plan::{Plan, Target};
use rustix::process::Signal;
use serde_json::json;

use super::lab_run::{LabRun, run};
use crate::local_host::{DEADLINE, LocalHost};
use crate::selection::assert_each_passes;
use crate::test_lock::{lock_machine, quorate};

const NOBODY: u32 = 65534;

/// A plan for one member, with further fields.
fn small(fields: &str) -> String {
    format!("{{target: {{kind: RaftCluster, spec: {{members: 1}}}}, workload: register, {fields}}}")
}

/// `quorate` as a user without privileges, who may be unable to read the build folder.
fn unprivileged(bin: &Path) -> Command {
    if !rustix::process::geteuid().is_root() {
        return Command::new(quorate());
    }
    rustix::fs::chmod(bin, 0o755.into()).unwrap();
    for name in ["quorate", "quorate-lab", "quorate-raft-cluster"] {
        if !bin.join(name).exists() {
            fs::copy(quorate().with_file_name(name), bin.join(name)).unwrap();
        }
    }
    let mut command = Command::new(bin.join("quorate"));
    command
        .uid(NOBODY)
        .gid(NOBODY)
        .env_clear()
        .env("PATH", "/usr/bin:/bin");
    command
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
}

/// The `/proc` entries of the lab, its watchdogs and its members.
fn processes(run: &LabRun) -> impl Iterator<Item = PathBuf> {
    entries(Path::new("/proc")).filter(|process| {
        let mut files = ["cwd", "fd/1"]
            .iter()
            .flat_map(|link| process.join(link).read_link());
        files.any(|file| file.starts_with(run.root()))
    })
}

fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(
            started.elapsed() < DEADLINE,
            "timed out waiting until {what}"
        );
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn assert_nothing_is_left(run: &LabRun) {
    wait_until("no process is left", || processes(run).next().is_none());
    wait_until("the state folder is removed", || {
        entries(run.root()).all(|path| path.is_file() || path == run.folder())
    });
}

#[test]
#[ignore = "slow: make soak PART=lab/faults"]
fn without_root_a_register_is_valid_and_stale_reads_are_invalid() {
    let (_lock, bin) = (lock_machine(), tempfile::tempdir().unwrap());
    // In a run this short, only a partition makes certain that members lag.
    let stale = include_str!("../../../examples/lab/register-stale.yaml").replace(
        "nemeses:\n",
        "nemeses:\n  - {fault: partition, nodes: minority, interval: 0s, duration: 4s}\n",
    );
    // Both run at once, which also shows that runs do not disturb each other.
    let [fresh, stale] = [("register", "12s"), (&stale, "16s")]
        .map(|(plan, duration)| {
            LabRun::start(unprivileged(bin.path()), plan, &["--duration", duration])
        })
        .map(LabRun::finish);

    let faults = fresh.assert_verdict("valid").history().faults;
    for name in ["kill", "pause"] {
        assert!(
            faults
                .iter()
                .any(|fault| fault.name == name && fault.effect.is_some())
        );
    }
    for file in [
        "report.html",
        "postmortem.md",
        "junit.xml",
        "logs/lab-rcl-4.log",
    ] {
        assert!(!fresh.read(file).is_empty(), "{file}");
    }

    stale.assert_verdict("invalid");
    let (before, _) = stale
        .stdout
        .split_once(" (read ")
        .expect("the proof cites a read");
    let (_, number) = before.rsplit_once('#').unwrap();
    assert_eq!(
        stale.history().operations[number.parse::<usize>().unwrap()].f,
        "read"
    );
    assert!(
        stale
            .read("report.html")
            .contains(&format!("#{number} (read "))
    );
    [fresh, stale].iter().for_each(assert_nothing_is_left);
}

#[test]
fn errors_exit_with_3_before_anything_starts() {
    for (plan, flags, cause) in [
        ("register", &["--no-such-flag"][..], "unexpected argument"),
        ("register", &["--seed", "x"], "invalid value"),
        ("register", &["--duration", "1s"], "too short"),
        ("register", &["-n", "team"], "--break-existing"),
        ("register", &["--image", "typo=/bin/true"], "names no image"),
        ("missing.yaml", &[], "cannot open missing.yaml"),
        (
            &small("rate: 1").replace("members: 1", "auth: {secretName: a}"),
            &[],
            "names a Secret",
        ),
        ("target: [", &[], "invalid YAML"),
        ("{target: Raft, workload: set}", &[], "RaftCluster"),
        ("{target: RaftCluster, workload: rate}", &[], "workload"),
        (
            &small("rate: 1").replace("members", "membrs"),
            &[],
            ":1: target.spec.membrs: unknown field; did you mean `members`?",
        ),
        (
            &small("nemesis: [kill]"),
            &[],
            ":1: nemesis: unknown field; did you mean `nemeses`?",
        ),
        (&small("concurrency: 0"), &[], "concurrency"),
        (
            &small("nemeses: [scale]"),
            &["--break-existing", "a"],
            "for good",
        ),
    ] {
        let run = run(plan, flags);
        assert_eq!((run.code, run.stdout.as_str()), (3, ""), "{plan} {flags:?}");
        assert!(run.stderr.contains(cause), "{plan} {flags:?}");
        assert!(!run.folder().exists(), "{plan} {flags:?}");
    }
}

#[test]
fn a_run_that_is_interrupted_or_killed_during_a_fault_leaves_nothing() {
    let _lock = lock_machine();
    let plan = small("duration: 1h, nemeses: [{fault: pause, interval: 300ms, duration: 30m}]");
    let runs = [Signal::INT, Signal::KILL]
        .map(|signal| (LabRun::start(Command::new(quorate()), &plan, &[]), signal));
    let [interrupted, killed] = runs.map(|(mut run, signal)| {
        run.wait_for_progress("pause lab-rcl-0");
        wait_until("the member is paused", || {
            let mut states =
                processes(&run).flat_map(|process| fs::read_to_string(process.join("status")));
            states.any(|status| status.contains("(stopped)"))
        });
        run.signal(signal);
        run.finish()
    });
    assert_eq!(interrupted.code, 130);
    assert!(interrupted.stdout.starts_with("unknown\n"));
    assert_eq!(interrupted.history().faults.len(), 1);
    assert!(!killed.read("logs/lab-rcl-0.log").is_empty());
    [interrupted, killed]
        .iter()
        .for_each(assert_nothing_is_left);
}

#[test]
fn an_existing_resource_keeps_its_keys_and_too_few_operations_are_unknown() -> Result<()> {
    let host = LocalHost::start_secure("RaftCluster")?;
    host.create(json!({ "members": 1 }))?;
    host.sh("quorate kv put 0 mine")?;
    let state = host.folder.path().join("state").display().to_string();
    let plan = small(
        "duration: 1s, minOperations: 1000000, nemeses: [{fault: pause, interval: 300ms, duration: 300ms}]",
    );
    let run = run(&plan, &["--break-existing", "demo", "--state-dir", &state]);
    let history = run.assert_verdict("unknown").history();
    assert!(run.stdout.contains("minOperations is 1000000"));
    assert_eq!(history.faults[0].nodes, ["demo-rcl-0"]);
    assert_eq!(host.sh("quorate kv get 0")?, "mine");
    Ok(())
}

#[test]
fn the_printed_command_repeats_a_simulated_run_exactly() -> Result<()> {
    let first = run("register", &["--sim", "--duration", "12s", "--seed", "7"]);
    let (_, command) = first
        .assert_verdict("valid")
        .stdout
        .split_once("repeat: ")
        .unwrap();
    let compare = "cmp out/history.jsonl lab-runs/register-1/history.jsonl";
    crate::shell::run_shell(first.root(), &[command, compare]).map(drop)
}

/// The plans of other systems have their own tests, which install those systems.
#[test]
#[ignore = "each takes up to a minute: make soak PART=lab/plans"]
fn every_example_plan_has_its_expected_verdict() {
    let _lock = lock_machine();
    let folder = fs::canonicalize("../examples/lab").unwrap();
    let mut names: Vec<String> = entries(&folder)
        .filter(|path| path.extension() == Some("yaml".as_ref()))
        .filter(|path| {
            let plan = Plan::parse(&fs::read_to_string(path).unwrap()).unwrap();
            !matches!(plan.target, Target::External { .. })
        })
        .map(|path| path.file_stem().unwrap().display().to_string())
        .collect();
    names.sort();
    // A run keeps its folder only if it is dropped during the panic.
    let mut failed = Vec::new();
    assert_each_passes(&names, |name| {
        let path = format!("{}/{name}.yaml", folder.display());
        let text = fs::read_to_string(&path).unwrap();
        let header = |prefix: &str| text.lines().find_map(|line| line.strip_prefix(prefix));
        let verdict = header("# Verdict: ").unwrap_or("valid");
        // A plan that gives up one guarantee must keep the others.
        let expected: Vec<&str> = header("# Anomalies: ").unwrap_or("").split(", ").collect();
        let run = run(&path, &[]);
        let has_passed = run.has_verdict(verdict)
            && (verdict != "invalid" || run.anomalies().next().is_some())
            && run.anomalies().all(|anomaly| expected.contains(&anomaly));
        if !has_passed {
            failed.push(run);
        }
        has_passed
    });
}

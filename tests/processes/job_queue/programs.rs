//! What a program can rely on in a worker: its environment, its process tree and its scratch disk.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Up, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::queue::{DEADLINE, Queue};
use crate::shell::write_documents;
use crate::test_lock::{lock_machine, quorate};

/// Sets `S` to the worker's scratch folder.
const FIND_SCRATCH: &str = r#"S=$(realpath "$HOME/../..")"#;
const FIRST_ATTEMPT_ONLY: &str = "test $QUORATE_ATTEMPT = 1 || exit 0";

/// One scheduler and one worker.
fn spec(grace_period_seconds: u64) -> Value {
    json!({
        "replicas": 1,
        "tenants": [{ "name": "default", "secrets": ["db", "missing"] }],
        "workerPools": [{ "name": "worker", "tenant": "default", "minReplicas": 1, "capacity": { "cpu": 16, "memory": "1Gi" } }],
        "scheduling": { "gracePeriodSeconds": grace_period_seconds },
    })
}

/// Runs `quorate up` in a mount namespace that hides the cgroups, as in a restricted pod.
fn start_without_cgroups(folder: &Path, spec: &Value) -> Result<Queue> {
    let wrapper = folder.join("quorate");
    let script = format!(
        r#"#!/bin/sh
test "$1" = up || exec {0} "$@"
exec unshare --map-root-user --mount sh -c 'mount -t tmpfs none /sys/fs/cgroup && exec "$@"' - {0} "$@"
"#,
        quorate().display()
    );
    fs::write(&wrapper, script)?;
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o700))?;
    let resource = json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "JobQueue", "metadata": { "name": "demo" }, "spec": spec });
    let up = Up::start(
        &wrapper,
        &folder.join("state"),
        &["-f", &write_documents(folder, &[resource])?],
    )?;
    let queue = Queue {
        up,
        folder: folder.into(),
    };
    queue.wait_ready().map(|()| queue)
}

/// Submits a script with further fields of a job. `$T` is the test's folder.
fn start(queue: &Queue, script: &str, mut job: Value) -> Result<String> {
    job["command"] = json!(["bash", "-c", script]);
    job["env"] = json!({ "T": queue.folder });
    let file = queue.folder.join("job.json");
    fs::write(&file, job.to_string())?;
    Ok(queue
        .jobs(&["submit", "--detach", "-f", &file.to_string_lossy()])?
        .trim()
        .into())
}

/// Waits until a job has written a line to this file in the test's folder.
fn wait_line(queue: &Queue, name: &str) -> Result<String> {
    let read = || fs::read_to_string(queue.folder.join(name));
    queue.up.wait(&format!("{name} is written"), DEADLINE, || {
        Ok(read()?.ends_with('\n'))
    })?;
    Ok(read()?.trim().into())
}

fn wait_stdout(queue: &Queue, id: &str) -> Result<String> {
    queue.wait_job(id, "state", json!("Succeeded"))?;
    queue.jobs(&["logs", id, "--stdout"])
}

fn wait_failure(queue: &Queue, id: &str, message: &str) -> Result<()> {
    let job = queue.wait_job(id, "state", json!("Failed"))?;
    ensure!(
        job["attempt"] == 1 && job["message"].to_string().contains(message),
        "{job}"
    );
    Ok(())
}

/// Waits until the job has succeeded after losing its first attempt.
fn wait_recovery(queue: &Queue, id: &str, message: &str) -> Result<()> {
    let job = queue.wait_job(id, "state", json!("Succeeded"))?;
    let first = &job["pastAttempts"][0];
    ensure!(
        first["outcome"] == "Lost" && first["message"].to_string().contains(message),
        "{job}"
    );
    Ok(())
}

fn wait_problem(queue: &Queue, message: &str) -> Result<()> {
    let client = queue.client("admin")?;
    queue.up.wait("the worker is unhealthy", DEADLINE, || {
        let nodes = client.get("nodes")?.to_string();
        ensure!(
            nodes.contains("Unhealthy") && nodes.contains(message),
            "{nodes}"
        );
        Ok(true)
    })
}

fn is_alive(pid: &str) -> bool {
    Path::new("/proc").join(pid).exists()
}

/// A script that detaches a process by a double fork and `setsid`, and waits for its ID in `file`.
fn daemon(file: &str, setup: &str) -> String {
    format!(
        "(setsid sh -c '{setup} echo $$ >$T/{file}; exec sleep 1000' &); until test -s $T/{file}; do sleep 0.01; done"
    )
}

fn start_memory_hog(queue: &Queue) -> Result<String> {
    let script = "(head -c 100000000 /dev/zero; while printf x; do sleep 0.1; done) | tail";
    start(queue, script, json!({ "resources": { "memory": "32Mi" } }))
}

#[test]
fn signals_and_limits_cover_the_whole_process_tree_without_cgroups() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let queue = start_without_cgroups(folder.path(), &spec(300))?;
    let run = |script: &str| start(&queue, script, json!({}));
    let leaves_daemon = run(&daemon("left", ""))?;
    let hog = start_memory_hog(&queue)?;
    let tee = run("exec > >(sleep 0.05; tee f) 2>&1; echo one; echo two")?;
    let orphaned = run(&format!(
        "{FIRST_ATTEMPT_ONLY}; {}; kill -9 $PPID; sleep 1000",
        daemon("orphan", "")
    ))?;
    let trainer = run(
        r#"sh -c 'trap "sleep 0.3; echo saved >$QUORATE_CHECKPOINT_FILE; exit" TERM; echo >$T/training; while :; do sleep 0.1; done'; echo done"#,
    )?;
    let cancelled = run(&format!(
        "{}; timeout 1000 sh -c 'echo $$ >$T/timed; exec sleep 1000'; echo done",
        daemon("detached", "")
    ))?;

    wait_line(&queue, "training")?;
    queue.jobs(&["suspend", &trainer])?;
    wait_line(&queue, "timed")?;
    queue.jobs(&["cancel", &cancelled])?;
    queue.wait_job(&cancelled, "state", json!("Cancelled"))?;
    queue.wait_job(&trainer, "checkpoint", json!("saved"))?;
    assert_eq!(wait_stdout(&queue, &tee)?, "one\ntwo\n");
    wait_failure(&queue, &hog, "exceeded its memory limit")?;
    wait_recovery(&queue, &orphaned, "supervisor")?;
    queue.wait_job(&leaves_daemon, "state", json!("Succeeded"))?;
    for name in ["timed", "detached", "orphan", "left"] {
        ensure!(!is_alive(&wait_line(&queue, name)?), "{name} has survived");
    }

    run(&format!(
        "{FIRST_ATTEMPT_ONLY}; {}; sleep 1000",
        daemon("last", "")
    ))?;
    let pid = wait_line(&queue, "last")?;
    signal(queue.member("demo-job-worker-0")?.pid, Signal::KILL)?;
    queue
        .up
        .wait("the watchdog has killed the job", DEADLINE, || {
            Ok(!is_alive(&pid))
        })
}

#[test]
fn a_job_has_the_environment_of_a_shell_and_leaves_nothing_behind() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "db" }, "data": { "password": "b3Blbg==" } });
    let queue = Queue::start(folder.path(), &spec(1), &[secret])?;
    let stubborn = start(
        &queue,
        &format!("{}; sleep 1000", daemon("stubborn", r#"trap "" TERM;"#)),
        json!({}),
    )?;
    let pid = wait_line(&queue, "stubborn")?;
    let cgroups = fs::read_to_string(format!("/proc/{pid}/cgroup"))?;
    queue.jobs(&["cancel", &stubborn])?;

    wait_failure(
        &queue,
        &start_memory_hog(&queue)?,
        "exceeded its memory limit",
    )?;
    for (script, fields, expected) in [
        (
            "echo ${PWD#$HOME}",
            json!({ "workingDir": "a/b" }),
            "/a/b\n",
        ),
        ("pwd", json!({ "workingDir": "/usr" }), "/usr\n"),
        (
            "touch $TMPDIR/f; ls; echo $((${#TMPDIR} < 40))",
            json!({}),
            "1\n",
        ),
        (
            "yes | true; echo $PIPESTATUS; ls /proc/self/fd",
            json!({}),
            "141\n0\n1\n2\n3\n",
        ),
        (
            "echo $P $(cat $QUORATE_SECRETS_DIR/db/password)",
            json!({ "secretEnv": { "P": { "secret": "db", "key": "password" } } }),
            "open open\n",
        ),
    ] {
        assert_eq!(
            wait_stdout(&queue, &start(&queue, script, fields)?)?,
            expected
        );
    }
    for (fields, message) in [
        (
            json!({ "workingDir": "/no/such/folder" }),
            "cannot enter its workingDir",
        ),
        (
            json!({ "secrets": ["missing"] }),
            "the Secret missing does not exist",
        ),
    ] {
        wait_failure(&queue, &start(&queue, "true", fields)?, message)?;
    }
    let verbose = start(&queue, "seq 500000; echo $TMPDIR >/dev/stderr", json!({}))?;
    assert_eq!(wait_stdout(&queue, &verbose)?.lines().count(), 500_000);
    let tmp = queue.jobs(&["logs", &verbose, "--stderr"])?;
    let link = Path::new(tmp.trim())
        .ancestors()
        .nth(2)
        .context("no TMPDIR")?;

    queue.wait_job(&stubborn, "state", json!("Cancelled"))?;
    ensure!(!is_alive(&pid));
    queue.up.wait("the scratch folder is empty", DEADLINE, || {
        Ok(fs::read_dir(link)?.count() == 0)
    })?;
    signal(queue.member("demo-job-worker-0")?.pid, Signal::KILL)?;
    queue.up.wait("the watchdog has cleaned up", DEADLINE, || {
        for line in cgroups.lines().filter(|line| line.ends_with("-job")) {
            let dir: String = line.split(':').skip(1).collect();
            ensure!(
                !fs::exists(format!("/sys/fs/cgroup/{dir}"))?,
                "{dir} exists"
            );
        }
        Ok(!link.is_symlink())
    })
}

#[test]
fn a_lost_scratch_folder_loses_the_attempt_and_takes_the_worker_out_until_it_is_back() -> Result<()>
{
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let queue = Queue::start(folder.path(), &spec(1), &[])?;
    let id = start(
        &queue,
        &format!("{FIRST_ATTEMPT_ONLY}; {FIND_SCRATCH}; echo $S >$T/scratch; sleep 1000"),
        json!({}),
    )?;
    let (scratch, file) = (wait_line(&queue, "scratch")?, folder.path().join("file"));
    fs::write(&file, "")?;
    let (cwd, exchange) = (rustix::fs::CWD, rustix::fs::RenameFlags::EXCHANGE);
    rustix::fs::renameat_with(cwd, &file, cwd, &scratch, exchange)?;
    wait_problem(&queue, "Not a directory")?;
    queue.wait_job(&id, "state", json!("Pending"))?;
    fs::remove_file(scratch)?;
    wait_recovery(&queue, &id, "scratch folder")
}

#[test]
#[ignore = "takes ten seconds: make soak PART=processes/job-queue"]
fn neither_success_nor_failure_counts_on_a_full_or_read_only_disk() -> Result<()> {
    let _lock = lock_machine();
    for (fault, message) in [
        ("cat /dev/zero >f", "No space left"),
        ("cat /dev/zero >f; true", "No space left"),
        (
            "until mount -o remount,ro,bind $S; do :; done 2>/dev/null",
            "Read-only",
        ),
    ] {
        let folder = tempfile::tempdir()?;
        let queue = start_without_cgroups(folder.path(), &spec(1))?;
        let run = |script: &str| {
            start(
                &queue,
                &format!("{FIRST_ATTEMPT_ONLY}; {FIND_SCRATCH}; {script}"),
                json!({}),
            )
        };
        wait_recovery(
            &queue,
            &run("mount -t tmpfs -o size=8m none $S")?,
            "scratch folder",
        )?;
        // A log that is larger than the disk costs only its complete copy.
        let job = queue.wait_job(&run("seq 2000000")?, "state", json!("Succeeded"))?;
        ensure!(
            job["attempt"] == 1 && job["files"].to_string().contains("free disk space"),
            "{job}"
        );
        let id = run(fault)?;
        if message == "Read-only" {
            wait_problem(&queue, message)?;
            queue.wait_job(&id, "state", json!("Pending"))?;
        } else {
            wait_recovery(&queue, &id, message)?;
        }
    }
    Ok(())
}

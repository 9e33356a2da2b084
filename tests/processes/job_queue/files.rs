//! The file store: transfers, attempt tokens, replication, and running out of space.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_net_client::http::{request, send_blocking};
use quorate_testkit::job_queue::Client;
use quorate_testkit::{Crash, CrashFs, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::queue::{DEADLINE, Queue};
use crate::test_lock::lock_machine;

const HELLO: &str = "files/2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
const WORKFLOW_DEADLINE: Duration = Duration::from_secs(1200);

fn status(client: &Client, method: &str, path: &str, body: &'static str) -> Result<u16> {
    let (url, bearer) = (
        format!("{}/api/v1/{path}", client.endpoint),
        format!("Bearer {}", client.token),
    );
    let request = request(method, &url, &[("authorization", &bearer)], body)?;
    Ok(send_blocking(request, DEADLINE)?.status().as_u16())
}

fn sh(script: &str) -> Value {
    json!(["sh", "-ec", script])
}

fn submit(queue: &Queue, document: &Value) -> Result<String> {
    let file = queue.folder.join("submission.json");
    fs::write(&file, document.to_string())?;
    Ok(queue
        .jobs(&["submit", "--detach", "-f", &file.to_string_lossy()])?
        .trim()
        .into())
}

/// Waits until a job or a workflow has finished, checks its state, and returns it.
fn finished(queue: &Queue, id: &str, state: &str) -> Result<Value> {
    let mut document = Value::Null;
    queue
        .up
        .wait(&format!("{id} has finished"), WORKFLOW_DEADLINE, || {
            document = serde_json::from_str(&queue.jobs(&["get", id, "-o=json"])?)?;
            Ok(document["finishedAt"].is_string())
        })?;
    ensure!(document["state"] == state, "{document}");
    Ok(document)
}

fn run(queue: &Queue, document: &Value, state: &str) -> Result<Value> {
    finished(queue, &submit(queue, document)?, state)
}

fn blobs_dir(queue: &Queue, scheduler: &str) -> PathBuf {
    queue
        .folder
        .join(format!("state/volumes/default/data-{scheduler}/blobs"))
}

fn files_in(dir: PathBuf) -> Result<Vec<PathBuf>> {
    Ok(fs::read_dir(dir)?
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.is_file())
        .collect())
}

/// A fan-out, and a task that checks all its outputs after it has run `script`.
fn map_and_merge(items: usize, script: &str) -> Value {
    let last = items - 1;
    let check = format!(
        r#"seq 0 {last} >expected; seq -f inputs/map/%g/out/n 0 {last} | xargs cat | cmp - expected"#
    );
    json!({ "tasks": [
        {
            "name": "map", "items": Vec::from_iter((0..items).map(|it| it.to_string())), "resources": { "cpu": "200m" },
            "command": sh("mkdir out; echo $QUORATE_ITEM >out/n"), "outputs": ["out"],
        },
        { "name": "merge", "dependsOn": ["map"], "command": sh(&format!("{script}; {check}")) },
    ] })
}

#[test]
fn files_are_replicated_and_limited_and_tokens_are_scoped() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let spec = json!({
        "tenants": [{ "name": "default" }, { "name": "other" }],
        "workerPools": [{ "name": "worker", "shared": true }],
        "limits": { "maxFileBytes": 4 << 20 },
    });
    let queue = Queue::start(folder.path(), &spec, &[])?;
    let client = queue.client("tenant-default")?;
    assert_eq!(status(&client, "PUT", HELLO, "jello")?, 400);
    assert_eq!(status(&client, "PUT", "files/hello", "hello")?, 400);
    assert_eq!(status(&client, "GET", HELLO, "")?, 404);
    assert_eq!(status(&client, "PUT", HELLO, "hello")?, 204);
    assert_eq!(client.text(&format!("{HELLO}?offset=3"))?, "lo");
    assert_eq!(
        status(&queue.client("tenant-other")?, "GET", HELLO, "")?,
        404
    );
    a_paused_scheduler_with_the_last_copy_is_not_removed(&queue)?;
    bad_copies_are_bypassed_and_repaired(&queue, &client)?;
    a_token_reaches_only_its_workflow(&queue, &client)?;
    a_full_store_fails_only_declared_outputs(&queue, 1_500_000)
}

#[test]
#[ignore = "scales a group: make soak PART=processes/job-queue"]
fn scaling_in_keeps_a_file_that_the_remaining_scheduler_lacked() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let queue = Queue::start(folder.path(), &json!({}), &[])?;
    let members = queue.up.members()?.len();
    assert_eq!(
        status(&queue.client("tenant-default")?, "PUT", HELLO, "hello")?,
        204
    );
    let copies = |ordinal: u32| files_in(blobs_dir(&queue, &format!("demo-job-{ordinal}")));
    for ordinal in 0..3 {
        queue.up.wait(
            "it has a copy",
            DEADLINE,
            || Ok(copies(ordinal)?.len() == 1),
        )?;
    }
    fs::remove_file(&copies(0)?[0])?;
    queue.change(&json!({ "replicas": 1 }), members - 2)?;
    assert_eq!(queue.client("tenant-default")?.text(HELLO)?, "hello");
    Ok(())
}

fn a_paused_scheduler_with_the_last_copy_is_not_removed(queue: &Queue) -> Result<()> {
    let leader = queue.leader()?;
    let mut names = ["demo-job-0", "demo-job-1", "demo-job-2"];
    names.sort_by_key(|name| *name == leader.name);
    let paused = queue.member(names[0])?;
    let mut copies = Vec::new();
    for name in names {
        queue.up.wait("it has a copy", DEADLINE, || {
            let copy = files_in(blobs_dir(queue, name))?.pop();
            Ok(copy.map(|copy| copies.push(copy)).is_some())
        })?;
    }
    let url = format!("http://{}:7073/status", paused.address);
    let response = send_blocking(request("GET", &url, &[], "")?, DEADLINE)?;
    let status: Value = serde_json::from_slice(response.body())?;
    let id = status["incarnation"].as_str().context("no member ID")?;
    let admin = queue.up.admin("jobqueue", "demo")?;
    let route = format!("POST /admin/members/{id}/remove");
    // The index is outdated, so a removal that passes the check of the files ends with 409.
    let remove = || admin.send(leader.address, &route, &json!({ "configurationIndex": 0 }));

    signal(paused.pid, Signal::STOP)?;
    // Its other threads keep answering until the one that takes the signal gets a CPU.
    queue.up.wait("it has stopped", DEADLINE, || {
        let status = fs::read_to_string(format!("/proc/{}/status", paused.pid))?;
        Ok(status.contains("T (stopped)"))
    })?;
    let with_copies = remove();
    copies[1..].iter().try_for_each(fs::remove_file)?;
    let without_copies = remove();
    signal(paused.pid, Signal::CONT)?;
    assert_eq!(with_copies?.0, 409);
    let (code, detail) = without_copies?;
    assert_eq!(code, 503, "{detail}");
    assert!(detail.contains("may have the last copy of 1 "), "{detail}");
    for copy in &copies[1..] {
        fs::write(copy, "hello")?;
    }
    Ok(())
}

fn bad_copies_are_bypassed_and_repaired(queue: &Queue, client: &Client) -> Result<()> {
    let copy = |ordinal: u32| -> Result<PathBuf> {
        files_in(blobs_dir(queue, &format!("demo-job-{ordinal}")))?
            .pop()
            .context("no copy")
    };
    queue.up.wait("each scheduler has a copy", DEADLINE, || {
        (0..3).try_for_each(|it| copy(it).map(drop)).map(|()| true)
    })?;
    fs::write(copy(0)?, "jello")?;
    fs::remove_file(copy(1)?)?;
    for endpoint in queue.endpoints()? {
        assert_eq!(
            Client {
                endpoint,
                ..client.clone()
            }
            .text(HELLO)?,
            "hello"
        );
    }
    // A restart runs the sweep at once.
    let garbage = blobs_dir(queue, "demo-job-1").join(format!("c.default.{:064}.1", 0));
    fs::write(&garbage, "")?;
    signal(queue.member("demo-job-1")?.pid, Signal::KILL)?;
    queue.up.wait("the copy is repaired", DEADLINE, || {
        Ok(!garbage.exists() && fs::read(copy(1)?)? == b"hello")
    })
}

fn a_token_reaches_only_its_workflow(queue: &Queue, client: &Client) -> Result<()> {
    let file = queue.folder.join("token");
    let script = format!(
        "printf %s $QUORATE_TOKEN >{0}; while test -e {0}; do sleep 0.05; done",
        file.display()
    );
    let id = submit(queue, &map_and_merge(3, &script))?;
    queue.up.wait("the last task runs", DEADLINE, || {
        Ok(!fs::read(&file)?.is_empty())
    })?;
    let attempt = Client {
        token: fs::read_to_string(&file)?,
        ..client.clone()
    };
    let own = format!("workflows/{id}");
    for endpoint in queue.endpoints()? {
        let attempt = Client {
            endpoint,
            ..attempt.clone()
        };
        assert_eq!(status(&attempt, "GET", &own, "")?, 200);
        assert_eq!(
            status(
                &attempt,
                "POST",
                &format!("{own}/tasks"),
                r#"{"tasks":[{"name":"more","command":["true"]}]}"#
            )?,
            200
        );
    }
    for (method, path) in [
        ("GET", "jobs"),
        ("POST", "jobs"),
        ("GET", &format!("{own}0")),
        ("POST", &format!("{own}/cancel")),
        ("GET", "jobs/999/stdout"),
    ] {
        assert_eq!(status(&attempt, method, path, "")?, 403, "{method} {path}");
    }
    assert_eq!(status(&attempt, "GET", HELLO, "")?, 404);
    fs::remove_file(&file)?;
    finished(queue, &id, "Succeeded")?;
    for path in [&own, "attempt/inputs", HELLO] {
        assert_eq!(status(&attempt, "GET", path, "")?, 401);
    }
    Ok(())
}

/// The store has room for two files of this size.
fn a_full_store_fails_only_declared_outputs(queue: &Queue, bytes: usize) -> Result<()> {
    let (client, print) = (queue.client("tenant-default")?, |bytes| {
        format!("yes $QUORATE_JOB_ID | head -c {bytes}")
    });
    let mut logs = Vec::new();
    for _ in 0..3 {
        let job = run(queue, &json!({ "command": sh(&print(bytes)) }), "Succeeded")?;
        logs.push(format!("jobs/{}/stdout", job["id"]));
    }
    let too_much = sh(&format!("{} >result", print(3 * bytes)));
    let job = run(queue, &json!({ "command": too_much }), "Succeeded")?;
    ensure!(
        job["files"][0]["note"].to_string().contains("not stored"),
        "{job}"
    );
    let job = run(
        queue,
        &json!({ "command": too_much, "outputs": ["result"] }),
        "Failed",
    )?;
    ensure!(job["message"].to_string().contains("not stored"), "{job}");
    assert_eq!(status(&client, "GET", &logs[0], "")?, 409);
    assert_eq!(client.text(&logs[2])?.len(), bytes);
    Ok(())
}

#[test]
#[ignore = "needs FUSE: make soak PART=processes/job-queue"]
fn files_leave_room_for_the_raft_log_and_survive_a_power_loss() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let disk = CrashFs::mount(&folder.path().join("state/volumes"), 1 << 30)?;
    let queue = Queue::start(folder.path(), &json!({ "replicas": 1 }), &[])?;
    let client = queue.client("tenant-default")?;
    assert_eq!(status(&client, "PUT", HELLO, "hello")?, 204);
    queue.up.lose_power(&disk, Crash::Lose, DEADLINE)?;
    queue.up.wait("the file is served", DEADLINE, || {
        Ok(client.text(HELLO)? == "hello")
    })?;
    // A quarter of the volume and 64 MiB stay free.
    disk.set_capacity((disk.used() + (64 << 20) + (60 << 20)) * 4 / 3);
    a_full_store_fails_only_declared_outputs(&queue, 20 << 20)
}

#[test]
#[ignore = "restarts the schedulers: make soak PART=processes/job-queue"]
fn new_files_move_to_a_shared_volume_and_old_ones_stay_readable() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let queue = Queue::start(folder.path(), &json!({}), &[])?;
    assert_eq!(
        status(&queue.client("tenant-default")?, "PUT", HELLO, "hello")?,
        204
    );
    let shared = folder.path().join("state/volumes/default/files");
    fs::create_dir_all(&shared)?;
    let foreign = shared.join(format!("another.default.{:064}.1", 0));
    fs::write(&foreign, "")?;
    queue.change(
        &json!({ "files": { "volume": { "claimName": "files" } } }),
        queue.up.members()?.len(),
    )?;
    run(&queue, &map_and_merge(3, "true"), "Succeeded")?;
    assert_eq!(queue.client("tenant-default")?.text(HELLO)?, "hello");
    ensure!(foreign.exists());
    assert_eq!(files_in(shared)?.len(), 5);
    Ok(())
}

#[test]
#[ignore = "transfers gigabytes: make soak PART=processes/job-queue"]
fn a_gigabyte_streams_over_tls_while_schedulers_fail() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let queue = Queue::start(
        folder.path(),
        &json!({ "tls": { "issuer": "Operator" } }),
        &[],
    )?;
    let id = submit(
        &queue,
        &json!({ "tasks": [
        { "name": "write", "command": sh("head -c 1G /dev/urandom >big; cksum big >sum"), "outputs": ["big", "sum"] },
        { "name": "read", "dependsOn": ["write"], "command": sh("cd inputs/write; cksum big | cmp - sum") },
    ] }),
    )?;
    let schedulers = ["demo-job-0", "demo-job-1", "demo-job-2"];
    // Kills the first scheduler that has such a file open.
    let kill_user_of = |is_wanted: &dyn Fn(&str) -> bool| {
        queue
            .up
            .wait("a transfer is under way", WORKFLOW_DEADLINE, || {
                for member in queue.up.members()? {
                    let open = fs::read_dir(format!("/proc/{}/fd", member.pid))?.flatten();
                    if open
                        .flat_map(|fd| fs::read_link(fd.path()))
                        .any(|path| is_wanted(&path.to_string_lossy()))
                    {
                        return signal(member.pid, Signal::KILL).map(|()| true);
                    }
                }
                Ok(false)
            })
    };
    kill_user_of(&|path| path.contains("/blobs/incoming-"))?;
    let [write, read] =
        [1, 2].map(|offset| (id.parse::<u64>().expect("an ID") + offset).to_string());
    assert_eq!(finished(&queue, &write, "Succeeded")?["attempt"], 1);
    kill_user_of(&|path| path.contains("/blobs/") && !path.contains("incoming-"))?;
    assert_eq!(finished(&queue, &read, "Succeeded")?["attempt"], 1);
    queue
        .up
        .wait("each scheduler has a copy", WORKFLOW_DEADLINE, || {
            Ok(schedulers
                .iter()
                .all(|name| files_in(blobs_dir(&queue, name)).is_ok_and(|it| it.len() == 1)))
        })?;
    for member in queue.up.members()? {
        let status = fs::read_to_string(format!("/proc/{}/status", member.pid))?;
        let peak = status
            .split_whitespace()
            .skip_while(|word| *word != "VmHWM:")
            .nth(1);
        let kib: u64 = peak.context("no peak")?.parse()?;
        println!("{} used at most {} MiB", member.name, kib >> 10);
        ensure!(kib < 256 << 10);
    }
    Ok(())
}

#[test]
#[ignore = "runs 10,000 jobs: make soak PART=processes/job-queue"]
fn a_task_merges_ten_thousand_outputs_after_the_leader_is_lost() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let queue = Queue::start(folder.path(), &json!({}), &[])?;
    let (id, leader) = (
        submit(&queue, &map_and_merge(10_000, "true"))?,
        queue.leader()?,
    );
    queue.up.wait("items have finished", DEADLINE, || {
        Ok(files_in(blobs_dir(&queue, &leader.name))?.len() > 200)
    })?;
    signal(leader.pid, Signal::KILL)?;
    fs::rename(blobs_dir(&queue, &leader.name), folder.path().join("lost"))?;
    let merge = finished(
        &queue,
        &(id.parse::<u64>()? + 10_001).to_string(),
        "Succeeded",
    )?;
    println!("{}", merge["pastAttempts"]);
    Ok(())
}

//! Chains of items, `--after`, fail-fast and backfills through the CLI, and a lost result.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::queue::{DEADLINE, Queue};
use crate::shell::run_shell;
use crate::test_lock::lock_machine;

/// Item `x` of the first task ends only after item `y` of the second has run.
const CHAIN: &str = r#"cat >chain.yaml <<'END'
parameters: {gate: ''}
defaults: {timeoutSeconds: 60}
tasks:
  - name: first
    items: [x, y]
    outputs: ['*.txt']
    command:
      - sh
      - -c
      - touch $QUORATE_ITEM.txt; until [ $QUORATE_ITEM = y -o -e $QUORATE_PARAM_GATE ]; do sleep 0.1; done
  - name: second
    follows: first
    command: [sh, -c, 'find inputs -type f; touch $QUORATE_PARAM_GATE']
END
id=$(q submit -d -f chain.yaml -p gate=$PWD/gate)
q submit --after $id --timeout 1h --memory 0.2GB -- test -e $PWD/gate
q logs $id"#;

const FAIL_FAST: &str = r"q submit --name Doomed --array 1-9%1 --fail-fast --tolerated-failures 1 \
  -- sh -c 'echo noise; echo no such table >&2; exit 3' 2>summary >graph || echo failed
grep -o 'item 1.*\|  |.*' summary
q get --name doom --state Cancelled | grep -c Doomed";

const BACKFILL: &str = r#"echo '{name: n, schedule: 30 2 * * *, paused: true, timeOffset: -1d,
  timeParameters: {date: "%F"},
  job: {command: [sh, -c, "test $QUORATE_PARAM_DATE != 2024-02-29"]}}' | q submit -f - >&2
q backfill n --from 2024-02-28 --to 2024-03-01 >runs || awk 'NR > 1 {print $2, $3}' runs"#;

/// Two backfills of a job that never ends are cancelled, by their IDs and by name. Only the first
/// run of each may have started.
const CANCEL: &str = r#"echo '{name: slow, schedule: "@daily", paused: true,
  timeParameters: {date: "%F"}, job: {command: [sleep, "600"]}}' | q submit -f - >&2
for by in ids name; do
  ids=$(q backfill slow --from 2024-01-01 --to 2024-01-30 --detach)
  if [ $by = ids ]; then q cancel $ids; else q cancel --backfill slow; fi | wc -l
done
q get --name slow --limit 60 -o json"#;

/// A pause skips the times of a schedule of every second.
const SKIPPED: &str = r#"echo '{name: tick, schedule: "* * * * * *", paused: true,
  job: {command: ["true"]}}' | q submit -f - >&2
q submit -- sleep 1 >&2
q resume-cron tick >&2
q crons
q crons --delete tick >&2"#;

#[test]
fn a_pipeline_runs_from_the_cli_and_a_lost_file_shows_in_the_status() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let spec = json!({
        "replicas": 1,
        "workerPools": [{ "name": "worker", "minReplicas": 1 }],
        "backup": { "volume": { "claimName": "backups" } },
    });
    let queue = Queue::start(folder.path(), &spec, &[])?;
    let shell = |script| run_shell(folder.path(), &[r#"q() { quorate jobs "$@"; }"#, script]);
    assert_eq!(shell(CHAIN)?, "inputs/first/x.txt\ninputs/first/y.txt\n");
    assert_eq!(
        shell(FAIL_FAST)?,
        "failed\nitem 1) and 1 more: it exited with code 3\n  | no such table\n7\n"
    );
    assert_eq!(
        shell(BACKFILL)?,
        "date=2024-02-28 Succeeded\ndate=2024-02-29 Failed\ndate=2024-03-01 Succeeded\n"
    );

    let printed = shell(CANCEL)?;
    let jobs = printed.strip_prefix("30\n30\n").context(printed.clone())?;
    let jobs: Value = serde_json::from_str(jobs)?;
    let jobs = jobs["items"].as_array().context("no jobs")?;
    assert_eq!(jobs.len(), 60);
    // The list has the newest job first.
    for waiting in jobs.chunks(30).flat_map(|runs| &runs[..29]) {
        ensure!(
            waiting["state"] == "Cancelled" && waiting["attempt"] == 0,
            "{waiting}"
        );
    }
    let crons = shell(SKIPPED)?;
    ensure!(crons.contains("the cron job was paused"), "{crons}");

    shell("rm $(grep -l x.txt state/volumes/default/data-demo-job-0/blobs/*.default.* | sed 1q)")?;
    queue.up.run(&["backup", "create", "jobqueue/demo"])?;
    queue.up.wait("the status shows the loss", DEADLINE, || {
        let conditions = queue.up.get("jobqueue", "demo")?["status"]["conditions"].to_string();
        ensure!(
            conditions.contains("which backups omit: 1,"),
            "{conditions}"
        );
        Ok(true)
    })
}

//! Tests watches and `quorate kv`.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::local_host::LocalHost;

#[test]
fn a_watch_replays_follows_and_reports_compaction() -> Result<()> {
    let host = LocalHost::start("RaftCluster")?;
    host.create(json!({ "members": 1 }))?;
    let url = host.endpoints()?.remove(0);
    host.sh("quorate kv put a/1 x; quorate kv put b y; printf 'two\\nlines' | quorate kv put a/10; quorate kv delete a/1")?;
    host.fails("quorate kv get a/1", "does not exist")?;
    ensure!(host.sh("quorate kv list a/")? == "3\ta/10\ttwo\\nlines");
    host.sh(&format!("curl -fsS -m 60 '{url}/kv?watch=false'"))?;
    let head = host.sh(&format!(r"curl -siN '{url}/kv?watch' | sed '/^\r$/Q'"))?;
    ensure!(head.contains("x-accel-buffering: no"), "{head}");

    // The first progress line ends the replay.
    let replay = |query: &str| {
        host.sh(&format!(r#"curl -sN '{url}/kv?watch&{query}' | sed '/"events":\[\]/Q' | grep -o '"revision":[0-9]*' | tr -dc 0-9"#))
    };
    ensure!(replay("prefix=a/&from=1")? == "134");
    ensure!(replay("key=a/1&from=2")? == "4");
    let followed = host.sh("quorate kv watch b --from 2 > seen & trap \"kill $!\" EXIT
        timeout 60 sh -c 'until test -s seen; do sleep 0.1; done; quorate kv delete b; until grep -q delete seen; do sleep 0.1; done' >&2
        cat seen")?;
    ensure!(followed == "2\tput\tb\ty\n5\tdelete\tb", "{followed}");
    host.fails("quorate kv watch --from 7", "at most 6")?;

    host.sh(&format!("head -c 1000000 /dev/zero > large; curl -fsS -X PUT --data-binary @large '{url}/kv/large[1-18]'"))?;
    host.fails("quorate kv watch --from 7", "compacted up to revision 7")
}

#[test]
fn a_watch_has_no_gap_across_a_failover() -> Result<()> {
    LocalHost::start("RaftCluster")?
        .sh("quorate demo raftcluster failover --brief")
        .map(drop)
}

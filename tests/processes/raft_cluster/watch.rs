//! Tests watches and `quorate kv`.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::local_host::LocalHost;

#[test]
fn a_watch_replays_follows_and_reports_compaction() -> Result<()> {
    let mut host = LocalHost::start("RaftCluster")?;
    host.create(json!({ "members": 1, "etcd": {} }))?;
    let url = host.endpoints()?.remove(0);
    host.sh("quorate kv put a/1 x; quorate kv put b y; printf 'two\\nlines' | quorate kv put a/10; quorate kv delete a/1")?;
    host.fails("quorate kv get a/1", "does not exist")?;
    ensure!(host.sh("quorate kv list a/")? == "3\ta/10\ttwo\\nlines");
    host.sh(&format!("curl -fsS -m 60 '{url}/kv?watch=false'"))?;
    let head = host.sh(&format!(r"curl -siN '{url}/kv?watch' | sed '/^\r$/Q'"))?;
    ensure!(head.contains("x-accel-buffering: no"), "{head}");

    // The first progress line ends the replay.
    let replay = |host: &LocalHost, query: &str| {
        let url = host.endpoints()?.remove(0);
        host.sh(&format!(r#"curl -sN '{url}/kv?watch&{query}' | sed '/"events":\[\]/Q' | grep -o '"revision":[0-9]*' | tr -dc 0-9"#))
    };
    ensure!(replay(&host, "prefix=a/&from=1")? == "134");
    ensure!(replay(&host, "key=a/1&from=2")? == "4");
    let followed = host.sh("quorate kv watch b --from 2 > seen & trap \"kill $!\" EXIT
        timeout 60 sh -c 'until test -s seen; do sleep 0.1; done; quorate kv delete b; until grep -q delete seen; do sleep 0.1; done' >&2
        cat seen")?;
    ensure!(followed == "2\tput\tb\ty\n5\tdelete\tb", "{followed}");
    host.fails("quorate kv watch --from 7", "at most 6")?;

    host.restart()?;
    host.sh("timeout 120 sh -c 'until quorate kv list; do sleep 0.2; done'")?;
    ensure!(replay(&host, "prefix=a/&from=1")? == "134");
    let etcd = host.resource()?["status"]["endpoints"]["etcd"][0].to_string();
    host.sh(&format!(
        r#"curl -fsS {etcd}/v3/kv/compaction -d '{{"revision": 4}}'"#
    ))?;
    host.fails("quorate kv watch --from 3", "compacted up to revision 3")
}

#[test]
fn a_watch_has_no_gap_across_a_failover() -> Result<()> {
    LocalHost::start("RaftCluster")?
        .sh("quorate demo raftcluster failover --brief")
        .map(drop)
}

//! A member is replaced, paused or killed while clients write. A replacement copies the data once, and a member that kept its
//! volume receives only what it missed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_net_client::http::{request, send_blocking};
use quorate_testkit::{Member, Up, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

const NO_COPIES: [(&str, &str); 2] = [
    ("RateLimiter", "its counters have no copies"),
    ("WebApp", "it stores nothing"),
];
const NO_CATCH_UP: [(&str, &str); 3] = [
    NO_COPIES[0],
    ("StreamProcessor", "other members take over the key groups"),
    NO_COPIES[1],
];

pub const REPLACEMENT: Row = Row {
    name: "replacement",
    hosts: &[HostType::Processes],
    sample: &["RaftCluster"],
    exempt: &NO_COPIES,
    run: |host, kind| run(host, kind, Fault::LoseVolume),
};

pub const ABSENCE: Row = Row {
    name: "short-absence",
    hosts: &[HostType::Processes],
    sample: &["GeoStore"],
    exempt: &NO_CATCH_UP,
    run: |host, kind| run(host, kind, Fault::Pause),
};

pub const RESTART: Row = Row {
    name: "restart",
    hosts: &[HostType::Processes],
    sample: &["Cache"],
    exempt: &NO_CATCH_UP,
    run: |host, kind| run(host, kind, Fault::Kill),
};

const STORED_KEYS: usize = 120;
const VALUE_BYTES: usize = 10_000;
const STORED_BYTES: u64 = (STORED_KEYS * VALUE_BYTES) as u64;
/// Longer than the timeouts after which peers give up on a member.
const PAUSE: Duration = Duration::from_secs(4);
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    LoseVolume,
    Pause,
    Kill,
}

/// The counters of a kind's transfers, as prefixes of lines in `/metrics`.
struct Counters {
    bytes: &'static str,
    /// Full copies that were begun, and how many a replacement needs. `None` if several members copy.
    copies: Option<(&'static str, u64)>,
}

fn counters(kind: &Kind) -> Counters {
    let raft = |groups| Counters {
        bytes: "quorate_group_snapshot_sent_bytes_total",
        copies: Some(("quorate_group_snapshots_started_total", groups)),
    };
    match kind.name {
        "RaftCluster" | "JobQueue" => raft(1),
        // The metadata group, and one range.
        "KvStore" => raft(2),
        "Cache" => Counters {
            bytes: "quorate_cache_replication_received_bytes_total",
            copies: Some((r#"quorate_cache_resyncs_total{type="full"}"#, 1)),
        },
        "CommitLog" => Counters {
            bytes: "quorate_commit_log_catch_up_bytes_total",
            copies: Some(("quorate_commit_log_full_copies_total", 1)),
        },
        "GeoStore" => Counters {
            bytes: "quorate_geo_store_anti_entropy_bytes_total",
            // One for each partition.
            copies: Some(("quorate_geo_store_anti_entropy_full_transfers_total", 64)),
        },
        "StreamProcessor" => Counters {
            bytes: "quorate_stream_processor_checkpoint_loaded_bytes_total",
            copies: None,
        },
        other => panic!("name the counters of a {other}'s transfers"),
    }
}

fn spec(kind: &Kind, fault: Fault) -> Value {
    match kind.name {
        // The leader compacts its log early, so that the new member needs a snapshot.
        "RaftCluster" if fault == Fault::LoseVolume => {
            json!({ "snapshots": { "compactAfterEntries": 100, "keepEntries": 1 } })
        }
        "Cache" => json!({ "persistence": { "appendFsync": "Always" } }),
        _ => json!({}),
    }
}

fn run(host: &mut Host, kind: &'static Kind, fault: Fault) -> Result<()> {
    let demo = Resource::new(host, kind, "demo");
    demo.create(Size::Replicated, &spec(kind, fault))?;
    let client = demo.client()?;
    let stored = Vec::from_iter((0..STORED_KEYS).map(|index| format!("stored{index}")));
    for key in &stored {
        wait("a key is stored", || client.write_padded(key, VALUE_BYTES))?;
    }
    let follower = follower(demo)?;
    let mut before = scrape(demo)?;
    if fault != Fault::Pause {
        // Its counters start again from zero.
        before.remove(&follower.name);
    }
    let written = under_load(demo, || inject(demo, fault, &follower))?;
    let after = scrape(demo)?;
    let increase = |counter| Ok::<_, anyhow::Error>(sum(&after, counter)? - sum(&before, counter)?);

    let Counters { bytes, copies } = counters(kind);
    let bytes = increase(bytes)?;
    println!("{bytes} bytes moved, beside {STORED_BYTES} stored and {written} small writes");
    let max_bytes = match (fault, kind.name) {
        // The job's state has each value about four times. The other members load the lost third
        // of it, and hand it back.
        (Fault::LoseVolume, "StreamProcessor") => 6 * STORED_BYTES,
        (Fault::LoseVolume, _) => STORED_BYTES * 3 / 2,
        (Fault::Pause | Fault::Kill, _) => STORED_BYTES / 4,
    };
    ensure!(bytes <= max_bytes, "{bytes} bytes moved");
    if let Some((counter, needed)) = copies {
        let copies = increase(counter)?;
        let allowed = if fault == Fault::LoseVolume {
            needed
        } else {
            0
        };
        ensure!(copies <= allowed, "{copies} full copies were begun");
    }
    let client = client.through(&follower.name);
    let load = (0..written).step_by(written.div_ceil(20)).map(load_key);
    for key in stored.into_iter().chain(load) {
        ensure!(wait("it serves", || client.has(&key))?, "{key} is lost");
    }
    Ok(())
}

fn inject(demo: Resource<'_>, fault: Fault, member: &Member) -> Result<()> {
    let restarted = || up(demo)?.wait_restarted(std::slice::from_ref(member), TIMEOUT);
    match fault {
        Fault::LoseVolume => {
            demo.host.delete("pvc", &format!("data-{}", member.name))?;
            demo.host.delete("pod", &member.name)?;
            restarted()?;
        }
        Fault::Pause => {
            signal(member.pid, Signal::STOP)?;
            std::thread::sleep(PAUSE);
            signal(member.pid, Signal::CONT)?;
        }
        Fault::Kill => {
            signal(member.pid, Signal::KILL)?;
            restarted()?;
        }
    }
    // The resource's status may not show the fault yet.
    wait("the member has recovered", || {
        let status: Value = get(member, "/status")?.parse()?;
        ensure!(
            status["ready"] == true && status["recovery"].is_null(),
            "{status}"
        );
        Ok(())
    })?;
    demo.wait_settled()
}

fn load_key(index: usize) -> String {
    format!("load{index}")
}

/// Writes keys until `work` ends, and returns how many were acknowledged.
fn under_load(demo: Resource<'_>, work: impl FnOnce() -> Result<()>) -> Result<usize> {
    let client = demo.client()?;
    let written = AtomicUsize::new(0);
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Relaxed) {
                // A write to the affected member fails, and is repeated.
                if client.write(&load_key(written.load(Relaxed))).is_ok() {
                    written.fetch_add(1, Relaxed);
                }
                std::thread::sleep(WRITE_INTERVAL);
            }
        });
        let has_load = || {
            ensure!(written.load(Relaxed) > 0, "no write has succeeded");
            Ok(())
        };
        let result = wait("the load runs", has_load).and_then(|()| work());
        is_done.store(true, Relaxed);
        result
    })?;
    Ok(written.into_inner())
}

fn up(demo: Resource<'_>) -> Result<&Up> {
    demo.host.up.as_ref().context("the row needs processes")
}

fn members(demo: Resource<'_>) -> Result<Vec<Member>> {
    let serving = demo.members()?;
    let mut members = up(demo)?.members()?;
    members.retain(|member| serving.iter().any(|it| it.name == member.name));
    Ok(members)
}

/// A member that is not the kind's one leader or primary.
fn follower(demo: Resource<'_>) -> Result<Member> {
    let status = demo.get()?["status"].take();
    let entries = status["members"].as_array().into_iter().flatten();
    let mut entries = entries.filter(|it| {
        it["role"]
            .as_str()
            .is_some_and(|it| it.starts_with("Primary"))
    });
    let leader = entries.next().map_or(&status["leader"], |it| &it["name"]);
    let mut members = members(demo)?.into_iter();
    members
        .rfind(|it| *leader != it.name)
        .context("no follower")
}

fn get(member: &Member, path: &str) -> Result<String> {
    let url = format!("http://{}:7073{path}", member.address);
    let response = send_blocking(request("GET", &url, &[], "")?, TIMEOUT)?;
    Ok(String::from_utf8(response.into_body().into())?)
}

/// Each member's metrics, by pod name.
fn scrape(demo: Resource<'_>) -> Result<BTreeMap<String, String>> {
    let members = members(demo)?.into_iter();
    members
        .map(|it| Ok((it.name.clone(), get(&it, "/metrics")?)))
        .collect()
}

fn sum(metrics: &BTreeMap<String, String>, counter: &str) -> Result<u64> {
    let lines = metrics.values().flat_map(|text| text.lines());
    let values = Vec::from_iter(lines.filter(|line| line.starts_with(counter)));
    ensure!(!values.is_empty(), "no member has the counter {counter}");
    let value = |line: &&str| Ok(line.rsplit(' ').next().unwrap_or_default().parse::<u64>()?);
    values.iter().map(value).sum()
}

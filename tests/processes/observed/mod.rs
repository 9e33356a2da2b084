//! Tests `quorate up --observe`: no dashboard panel is empty. A second, accelerated Prometheus
//! checks that paging alerts fire on real faults and resolve afterwards.

use std::cell::RefCell;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_plan::slo::overviews;
use quorate_plan::stateful_kinds;
use quorate_testkit::{CrashFs, Fault, Prometheus, Up, query_prometheus, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::test_lock::{lock_machine, quorate};

/// The address of the Prometheus that `up` starts.
const OBSERVER: &str = "127.0.0.1:19095";
/// The address of the accelerated Prometheus, where a minute takes a second.
const FAST_PROMETHEUS: &str = "127.0.0.1:19096";
const DEADLINE: Duration = Duration::from_secs(120);
const CAPACITY_BYTES: u64 = 16 << 30;
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/processes/observed");
const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");
/// The Cache's connection limit.
const MAX_CLIENTS: usize = 50;
/// Slow enough to violate the latency SLO, and fast enough for the leader to stay.
const SLOW: Fault = Fault::Slow(Duration::from_millis(70));
/// Below the free space reserve.
const LOW_SPACE: Fault = Fault::FreeSpace(48 << 20);

/// A running `clients.sh`.
struct Clients(Child);

impl Clients {
    fn start(state: &Path) -> Result<Self> {
        let script = Command::new("bash")
            .arg(format!("{FOLDER}/clients.sh"))
            .arg(quorate())
            .env("QUORATE_STATE_DIR", state)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()?;
        Ok(Self(script))
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        // `wait` closes the script's standard input, which ends it.
        let _ = self.0.wait();
    }
}

/// An `up` and the accelerated Prometheus that monitors it.
struct Monitored {
    up: Up,
    prometheus: Prometheus,
}

impl Monitored {
    /// Checks that these alerts fire during the fault, and resolve after it is healed.
    fn expect_alerts(
        &self,
        pages: &[&str],
        fault: impl FnOnce() -> Result<()>,
        heal: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let started = Instant::now();
        let reported = fault().and_then(|()| {
            pages.iter().try_for_each(|page| {
                self.up.wait(&format!("{page} fires"), DEADLINE, || {
                    let reported = self.prometheus.pages()?;
                    ensure!(reported.iter().any(|name| name == page), "{reported:?}");
                    let seconds = started.elapsed().as_secs_f64();
                    println!("observed: {page} after {seconds:.1} s, where a minute takes one");
                    Ok(true)
                })
            })
        });
        heal()?;
        reported?;
        self.wait_quiet()
    }

    fn wait_quiet(&self) -> Result<()> {
        self.up.wait("no paging alert fires", DEADLINE, || {
            let reported = self.prometheus.pages()?;
            ensure!(reported.is_empty(), "{reported:?}");
            Ok(true)
        })
    }

    /// Signals the processes of these pods.
    fn signal(&self, pods: &[&str], what: Signal) -> Result<()> {
        let members = self.up.members()?.into_iter();
        let mut members = members.filter(|member| pods.contains(&member.name.as_str()));
        members.try_for_each(|member| signal(member.pid, what))
    }
}

#[test]
#[ignore = "each of its faults must last: make soak PART=processes/telemetry"]
fn no_panel_is_empty_and_paging_alerts_fire_and_resolve() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let state = folder.path().join("state");
    let disk = CrashFs::mount(&state.join("volumes"), CAPACITY_BYTES)?;
    let file = folder.path().join("resources.yaml");
    std::fs::write(&file, resources()?)?;
    let file = file.to_str().context("non-UTF-8 path")?;
    let observe = format!("--observe={OBSERVER}");
    let up = Up::start(&quorate(), &state, &["-f", file, &observe])?;
    for kind in stateful_kinds() {
        up.wait_ready(&kind.names().plural, "demo", DEADLINE)?;
    }
    let clients = Clients::start(&state)?;
    let observed = state.join("observe");
    up.wait("every plot shows something", DEADLINE, || {
        let empty = empty_panels(&observed)?;
        ensure!(empty.is_empty(), "{}", empty.join("\n"));
        Ok(true)
    })?;

    up.wait(
        "the status shows the remaining error budget",
        DEADLINE,
        || {
            let resource = up.get("raftclusters", "demo")?;
            Ok(resource["status"]["errorBudgetRemaining"].is_string())
        },
    )?;

    let read = |name: &str| -> Result<Value> {
        Ok(serde_json::from_slice(&std::fs::read(
            observed.join(name),
        )?)?)
    };
    let (targets, rules) = (read("scraped.json")?, read("rules.json")?);
    let fast_prometheus = folder.path().join("accelerated");
    std::fs::create_dir(&fast_prometheus)?;
    let prometheus = Prometheus::start(&fast_prometheus, FAST_PROMETHEUS, &targets, rules)?;
    let watched = Monitored { up, prometheus };
    watched
        .up
        .wait("Prometheus sees the members", DEADLINE, || {
            let seen = watched
                .prometheus
                .query("query?query=quorate:requests:rate5m")?;
            Ok(seen["result"].as_array().is_some_and(|all| all.len() > 4))
        })?;
    watched.wait_quiet()?;
    check_paging_alerts(&watched, &disk)?;
    drop(clients);
    Ok(())
}

fn check_paging_alerts(watched: &Monitored, disk: &CrashFs) -> Result<()> {
    let volume = |pod: &str| format!("default/data-{pod}");
    let inject = |pod: &str, fault| Ok(disk.inject(Path::new(&volume(pod)), fault)?);
    let heal_disk = || {
        disk.heal();
        Ok(())
    };
    let members = ["demo-rcl-0", "demo-rcl-1", "demo-rcl-2"];
    // Clients connect to the first member.
    watched.expect_alerts(
        &["QuorateNoLeader", "QuorateRequestsFail"],
        || watched.signal(&members[1..], Signal::STOP),
        || watched.signal(&members[1..], Signal::CONT),
    )?;
    watched.expect_alerts(
        &["QuorateUnseen"],
        || watched.signal(&members, Signal::STOP),
        || watched.signal(&members, Signal::CONT),
    )?;
    watched.expect_alerts(
        &["QuorateRequestsSlow"],
        || members.iter().try_for_each(|pod| inject(pod, SLOW)),
        heal_disk,
    )?;
    watched.expect_alerts(
        &["QuorateDiskFull"],
        || inject("demo-rcl-0", LOW_SPACE),
        heal_disk,
    )?;
    // New clients are refused while these connections are open.
    let connections = RefCell::new(Vec::new());
    watched.expect_alerts(
        &["QuorateClientsRefused"],
        || {
            let endpoint = watched.up.endpoints("caches", "demo")?.remove(0);
            let address = endpoint.trim_start_matches("redis://");
            for _ in 0..MAX_CLIENTS {
                connections.borrow_mut().push(TcpStream::connect(address)?);
            }
            Ok(())
        },
        || {
            connections.borrow_mut().clear();
            Ok(())
        },
    )?;
    watched.expect_alerts(
        &["QuorateDataOffline"],
        || inject("demo-clg-0", Fault::Eio),
        || {
            disk.heal();
            watched.up.run(&["delete", "pod", "demo-clg-0"])?;
            Ok(())
        },
    )
}

/// One resource of each kind. The Cache has a low connection limit.
fn resources() -> Result<String> {
    let examples = stateful_kinds().iter().map(|kind| kind.kind_names().app);
    let texts = examples.map(|app| std::fs::read_to_string(format!("{EXAMPLES}/{app}.yaml")));
    let texts = texts.collect::<std::io::Result<Vec<_>>>()?;
    let all = texts.join("\n---\n");
    let memory = "\n  memory: 256Mi\n";
    ensure!(
        all.matches(memory).count() == 1,
        "the Cache's example changed"
    );
    Ok(all.replace(
        memory,
        &format!("{memory}  limits: {{maxClients: {MAX_CLIENTS}}}\n"),
    ))
}

/// The panel queries that return no data.
fn empty_panels(observed: &Path) -> Result<Vec<String>> {
    let plots: Value = serde_json::from_slice(&std::fs::read(observed.join("page/plots.json"))?)?;
    let mut plots = plots.as_array().context("no resources")?.clone();
    for (name, dashboard) in overviews("") {
        let panels = serde_json::to_value(dashboard)?["panels"].take();
        plots.push(json!({ "namespace": "", "name": name, "panels": panels }));
    }
    let mut empty = Vec::new();
    for resource in &plots {
        let [namespace, name] = ["namespace", "name"].map(|field| resource[field].as_str());
        let (namespace, name) = namespace.zip(name).context("no name")?;
        let panels = resource["panels"].as_array().context("no panels")?.iter();
        // These panels need a feature that the examples do not use. They say so themselves.
        let panels = panels.filter(|panel| panel["fieldConfig"]["defaults"]["noValue"].is_null());
        for target in panels.flat_map(|panel| panel["targets"].as_array().into_iter().flatten()) {
            let query = target["expr"].as_str().context("no query")?;
            let query = query
                .replace("$__rate_interval", "1m")
                .replace("$namespace", namespace)
                .replace("$name", name);
            let found = query_prometheus(OBSERVER, "query", &[("query", &query)])?;
            let found = found["result"].as_array().context("no result")?;
            if found.is_empty() || found.iter().all(|series| series["value"][1] == "NaN") {
                empty.push(query);
            }
        }
    }
    Ok(empty)
}

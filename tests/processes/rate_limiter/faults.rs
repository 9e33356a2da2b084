//! Tests that a RateLimiter cluster that fails closed (`onPartition: Deny`) keeps denying users who are over their limit, through
//! every fault.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::rate_limiter::{
    LIMIT, RateLimitWorkload, add, allowed, allowed_by, owners, spec,
};
use quorate_testkit::{
    Crash, CrashFs, Expect, Fault, Load, Member, NetworkPartition, Up, condition, signal,
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{DEADLINE, KIND, sh, start, write_manifest};
use crate::test_lock::lock_machine;

/// Key, sharing mode and unit. All deny while the owner is unreachable, so that their bounds hold on a slow machine too.
const RULES: [(&str, &str, &str); 4] = [
    ("owned", "Owner", "Hour"),
    ("lent", "Lease", "Hour"),
    ("gossiped", "Gossip", "Hour"),
    ("daily", "Owner", "Day"),
];
fn strict() -> Value {
    let mut spec = spec();
    let rules = RULES.map(|(key, sharing, unit)| {
        json!({
            "name": key, "by": [key], "limit": LIMIT, "unit": unit, "algorithm": "SlidingLog",
            "sharing": sharing, "onPartition": "Deny",
        })
    });
    spec["rules"].as_array_mut().unwrap().extend(rules);
    spec
}

fn url(member: &Member) -> String {
    format!("http://{}:8081", member.address)
}

/// Three members under load.
struct Limiter {
    load: Load,
    up: Up,
}

impl Limiter {
    fn start(folder: &TempDir, faults: usize) -> Result<Self> {
        let up = start(folder.path(), &strict())?;
        let mut first = AllowedCounts::default();
        first.use_up(&up)?;
        ensure!(first.0.iter().flatten().all(|it| *it > 0), "{:?}", first.0);
        let rest = Duration::from_millis(50);
        let load = Load::start(
            "rate limiter",
            up.endpoints(KIND, "demo")?,
            RateLimitWorkload {
                pause: rest,
                faults,
            },
        )?;
        Ok(Self { load, up })
    }

    /// Checks that one fault lets no extra request through. `inject` returns when the fault is over.
    fn with_fault(&self, fault: &str, inject: impl FnOnce() -> Result<()> + Send) -> Result<()> {
        let mut more = AllowedCounts::default();
        self.load.measure_fault(fault, Expect::Service, || {
            // Include unready members, because not every client checks readiness.
            let members = self.up.members()?;
            std::thread::scope(|scope| {
                let injected = scope.spawn(inject);
                let mut members = members.iter().cycle();
                self.up.wait("the fault is over", 5 * DEADLINE, || {
                    // A member that does not respond has allowed nothing.
                    let _ = more.send(members.next().context("no member")?, 1);
                    Ok(injected.is_finished())
                })?;
                injected.join().unwrap()
            })?;
            more.use_up(&self.up)
        })?;
        let more = more.0.map(|users| users.into_iter().max().unwrap_or(0));
        let holds = more.iter().all(|more| *more == 0);
        ensure!(
            holds,
            "{fault}: {more:?} extra requests were allowed under {RULES:?}"
        );
        Ok(())
    }

    fn finish(self) -> Result<()> {
        self.load.finish(&self.up.endpoints(KIND, "demo")?)
    }
}

/// The allowed requests, by rule and user.
#[derive(Default)]
struct AllowedCounts([Vec<usize>; RULES.len()]);

impl AllowedCounts {
    fn send(&mut self, member: &Member, requests: usize) -> Result<()> {
        for ((key, ..), sum) in RULES.iter().zip(&mut self.0) {
            let more = allowed_by(key, &[url(member)], requests)?;
            sum.resize(more.len(), 0);
            add(sum, &more);
        }
        Ok(())
    }

    /// Sends requests until every user is denied by a counter, and not because its owner is unreachable.
    fn use_up(&mut self, up: &Up) -> Result<()> {
        up.wait_ready(KIND, "demo", DEADLINE)?;
        up.wait("all decide together, and refuse", DEADLINE, || {
            let members = up.members()?;
            let alone = || -> Result<Vec<String>> {
                let of = |it: &Member| {
                    let metrics = format!("curl -sS http://{}:7073/metrics", it.address);
                    sh(&format!(
                        "{metrics} | grep ^quorate_rate_limiter_local_fallback_total"
                    ))
                };
                members.iter().map(of).collect()
            };
            let before = (self.0.clone(), alone()?);
            members.iter().try_for_each(|it| self.send(it, 2))?;
            Ok(before == (self.0.clone(), alone()?))
        })
    }
}

pub(super) fn wait_replaced(up: &Up, old: &[Member]) -> Result<()> {
    up.wait_restarted(old, 3 * DEADLINE)?;
    up.wait("all serve", DEADLINE, || {
        Ok(up.members()?.iter().all(is_ready))
    })
}

/// The readiness probe, as the kubelet sends it.
pub(super) fn is_ready(member: &Member) -> bool {
    sh(&format!("curl -fsS http://{}:7073/readyz", member.address)).is_ok()
}

fn wait_no_counter_in_doubt(up: &Up) -> Result<()> {
    up.wait("nothing that was counted is lost", DEADLINE, || {
        let last = up.members()?.pop().context("no member")?;
        for (key, ..) in RULES {
            let owners = owners(key, &url(&last))?;
            ensure!(owners.iter().all(|it| !it.is_in_doubt), "{key}: {owners:?}");
        }
        Ok(true)
    })
}

fn volume(member: &Member) -> PathBuf {
    format!("default/data-{}", member.name).into()
}

/// Waits until each member has rewritten its counters file.
fn wait_written(up: &Up, disk: &CrashFs) -> Result<()> {
    let find = format!(
        "find {} -ignore_readdir_race -name counters",
        disk.path().display()
    );
    sh(&format!("{find} -delete"))?;
    up.wait("counters are on disk", DEADLINE, || {
        Ok(sh(&find)?.lines().count() == 3)
    })
}

#[test]
#[ignore = "takes minutes: make soak PART=processes/rate-limiter"]
fn limits_keep_their_bounds_through_every_fault() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let disk = CrashFs::mount(&folder.path().join("state/volumes"), 4 << 30)?;
    let limiter = Limiter::start(&folder, 5)?;
    let (up, members) = (&limiter.up, limiter.up.members()?);
    wait_written(up, &disk)?;
    limiter.with_fault("one is stopped", || {
        signal(members[0].pid, Signal::STOP)?;
        limiter
            .load
            .wait_served_during_fault()
            .and(signal(members[0].pid, Signal::CONT))
    })?;
    wait_written(up, &disk)?;
    limiter.with_fault("one is cut off", || {
        let cut = NetworkPartition::between(
            members[1].address,
            &[members[0].address, members[2].address],
        )?;
        limiter.load.wait_served_during_fault()?;
        cut.heal()
    })?;
    up.wait(
        "connections from before the cut are gone",
        3 * DEADLINE,
        || {
            let open = sh(&format!("ss -Htn src {}:7074", members[1].address))?;
            Ok(open.lines().count() == 2)
        },
    )?;
    wait_written(up, &disk)?;
    limiter.with_fault("one is killed", || {
        signal(members[2].pid, Signal::KILL)?;
        wait_replaced(up, &members[2..])
    })?;
    limiter.with_fault("all disks are full", || {
        members
            .iter()
            .try_for_each(|it| disk.inject(&volume(it), Fault::FreeSpace(0)))?;
        let served = limiter.load.wait_served_during_fault();
        disk.heal();
        served
    })?;
    wait_written(up, &disk)?;
    limiter.with_fault("all are killed, un-synced bytes lost", || {
        up.lose_power(&disk, Crash::Lose, DEADLINE)?;
        wait_replaced(up, &members)
    })?;
    limiter.finish()
}

#[test]
#[ignore = "takes a minute: make soak PART=processes/rate-limiter"]
fn scaling_and_upgrades_do_not_reset_counters() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let limiter = Limiter::start(&folder, 1)?;
    let (up, mut spec) = (&limiter.up, strict());
    // Add and then remove four members, of which two are non-voters that join and leave together.
    for replicas in [7, 3] {
        spec["replicas"] = replicas.into();
        limiter.with_fault(&format!("{replicas} members"), || {
            up.run(&["apply", "-f", &write_manifest(folder.path(), &spec)?])?;
            up.wait("the expected members run", DEADLINE, || {
                Ok(up.members()?.len() == replicas)
            })?;
            up.wait_ready(KIND, "demo", DEADLINE)
        })?;
    }
    spec["logging"] = json!({ "format": "Json" });
    limiter.with_fault("a rolling upgrade", || {
        let old = up.members()?;
        up.run(&["apply", "-f", &write_manifest(folder.path(), &spec)?])?;
        wait_replaced(up, &old)
    })?;
    wait_no_counter_in_doubt(up)?;
    limiter.finish()
}

#[test]
#[ignore = "takes half a minute: make soak PART=processes/rate-limiter"]
fn without_a_majority_a_member_serves_its_share() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let up = start(folder.path(), &spec())?;
    let members = up.members()?;
    let [a, b, c] = [0, 1, 2].map(|at| members[at].address);
    let _cuts = [
        NetworkPartition::between(a, &[b, c])?,
        NetworkPartition::between(b, &[c])?,
    ];
    up.wait("the status reports the fault", DEADLINE, || {
        let resource = up.get(KIND, "demo")?;
        let ready = condition(&resource, "Ready");
        Ok(ready.is_some_and(|it| it.0 == "False")
            && resource["status"]["members"][1]["ready"] == false)
    })?;
    ensure!(is_ready(&members[1]), "the Service would have no endpoints");
    // The restarted process has never seen the consistent hash ring.
    signal(members[0].pid, Signal::KILL)?;
    let mut share = Vec::new();
    up.wait("it answers again", DEADLINE, || {
        share = allowed(&[url(&members[0])], LIMIT)?;
        Ok(true)
    })?;
    ensure!(share.iter().all(|it| *it == LIMIT / 3), "{share:?}");
    Ok(())
}

#[test]
#[ignore = "takes half a minute: make soak PART=processes/rate-limiter"]
fn non_voters_own_counters_and_their_failure_is_detected() -> Result<()> {
    let (_lock, folder, mut spec) = (lock_machine(), tempfile::tempdir()?, strict());
    spec["replicas"] = 7.into();
    let up = start(folder.path(), &spec)?;
    let members = up.members()?;
    let mut first = AllowedCounts::default();
    first.use_up(&up)?;
    ensure!(first.0.iter().flatten().all(|it| *it > 0), "{:?}", first.0);
    wait_no_counter_in_doubt(&up)?;
    let last = members.last().context("no member")?;
    let decides = |queried: &Member| -> Result<bool> {
        // The chance that it owns none of the 120 users is one in a hundred million.
        let keys = ["owned", "lent", "daily"].map(|key| owners(key, &url(queried)));
        let owners = keys.into_iter().collect::<Result<Vec<_>>>()?;
        Ok(owners.iter().flatten().any(|it| it.name == last.name))
    };
    up.wait("the last one has counters", DEADLINE, || {
        decides(&members[0])
    })?;
    signal(last.pid, Signal::STOP)?;
    let missed = up.wait("others have them", DEADLINE, || Ok(!decides(&members[5])?));
    missed.and(signal(last.pid, Signal::CONT))?;
    up.wait("it has them again", DEADLINE, || decides(&members[0]))?;
    // The leader is one of the voters, and the upgrade replaces all of them.
    spec["logging"] = json!({ "format": "Json" });
    up.run(&["apply", "-f", &write_manifest(folder.path(), &spec)?])?;
    wait_replaced(&up, &members)?;
    let mut more = AllowedCounts::default();
    more.use_up(&up)?;
    ensure!(more.0.iter().flatten().all(|it| *it == 0), "{:?}", more.0);
    Ok(())
}

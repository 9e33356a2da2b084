//! Tests three RateLimiter members that enforce one limit while they are stopped, killed and restarted.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::rate_limiter::{LIMIT, SHARES, add, allowed, allowed_by, spec};
use quorate_testkit::{Up, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::faults::{is_ready, wait_replaced};
use super::{DEADLINE, KIND, sh, write_manifest};
use crate::test_lock::lock_machine;

/// Adds a rule without restarting the members, and checks that the existing rule keeps its counts.
fn rules_change(up: &Up, file: &str, endpoints: &[String]) -> Result<()> {
    let pids = || -> Result<Vec<_>> { Ok(up.members()?.iter().map(|it| it.pid).collect()) };
    let before = pids()?;
    up.run(&["apply", "-f", file])?;
    up.wait("all go by the new rules", DEADLINE, || {
        let now = up.get(KIND, "demo")?;
        let members = now["status"]["members"].as_array().context("no members")?;
        let mut versions = members.iter().map(|member| &member["rulesVersion"]);
        Ok(versions.all(|version| *version == now["metadata"]["generation"]))
    })?;
    for endpoint in endpoints {
        let check = json!({ "descriptor": { "closed": "x" } });
        let line = format!("curl -sS --data '{check}' {endpoint}/api/v1/check");
        let response: Value = serde_json::from_str(&sh(&line)?)?;
        ensure!(response["status"] == 429, "{endpoint}: {response}");
    }
    let more = allowed(endpoints, 1)?;
    let kept = more.iter().filter(|more| **more == 0).count();
    ensure!(kept >= more.len() / 2, "{more:?}");
    ensure!(pids()? == before, "no member was restarted");
    Ok(())
}

#[test]
fn three_members_keep_one_limit_and_take_over_from_one_that_is_killed() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let mut spec = spec();
    let add_rule = |spec: &mut Value, rule: Value| -> Result<()> {
        let rules = spec["rules"].as_array_mut().context("no rules")?;
        rules.push(rule);
        Ok(())
    };
    let daily = json!({ "name": "daily", "by": ["daily"], "limit": LIMIT, "unit": "Day" });
    add_rule(&mut spec, daily)?;
    let strict = json!({
        "name": "strict", "by": ["strict"], "limit": LIMIT, "unit": "Hour", "algorithm": "SlidingLog", "onPartition": "Deny",
    });
    add_rule(&mut spec, strict)?;
    let mut up = super::start(folder.path(), &spec)?;
    let endpoints = up.endpoints(KIND, "demo")?;
    ensure!(endpoints.len() == 3, "{endpoints:?}");
    let first = allowed(&endpoints, LIMIT / 2)?;
    // On a machine that stalls, an owner may briefly seem unreachable.
    let bound = LIMIT..=LIMIT + SHARES;
    ensure!(
        first.iter().all(|allowed| bound.contains(allowed)),
        "{first:?}"
    );
    let exact = first.iter().filter(|allowed| **allowed == LIMIT).count();
    ensure!(exact >= first.len() / 2, "{first:?}");
    let closed = json!({ "name": "closed", "by": ["closed"], "limit": 0 });
    add_rule(&mut spec, closed)?;
    rules_change(&up, &write_manifest(folder.path(), &spec)?, &endpoints)?;

    // A terminated member hands its counters over, and gets them back after its restart.
    let terminated = up.members()?.remove(0);
    signal(terminated.pid, Signal::TERM)?;
    let mut more = vec![0; first.len()];
    up.wait(
        "another process is there, and all are ready",
        DEADLINE,
        || {
            add(&mut more, &allowed(&endpoints[1..], 1)?);
            let is_another = up
                .members()?
                .iter()
                .any(|it| it.name == terminated.name && it.pid != terminated.pid && is_ready(it));
            Ok(is_another && up.get(KIND, "demo")?["status"]["readyReplicas"] == 3)
        },
    )?;
    add(&mut more, &allowed(&endpoints, 1)?);
    println!(
        "requests allowed over the limit since one of three members began to stop, by user: {more:?}"
    );
    let kept = more.iter().filter(|more| **more == 0).count();
    ensure!(kept >= first.len() / 2, "{more:?}");
    ensure!(more.iter().all(|more| *more <= SHARES), "{more:?}");

    let mut strict = allowed_by("strict", &endpoints, LIMIT)?;
    ensure!(
        strict.iter().all(|it| *it > 0),
        "nothing is lost yet: {strict:?}"
    );
    let killed = up.members()?.remove(0);
    signal(killed.pid, Signal::KILL)?;
    // A killed owner loses its counts. Each user gets the fraction of the limit that each other member allows meanwhile, plus the
    // new owner's.
    let mut since = vec![0; first.len()];
    up.wait(
        "the limits of the one that was killed are kept again",
        DEADLINE,
        || {
            let now = allowed(&endpoints[1..], 1)?;
            add(&mut since, &now);
            std::thread::sleep(Duration::from_millis(50));
            let is_taken_over = since.iter().any(|since| *since > SHARES);
            Ok(is_taken_over && now.iter().all(|allowed| *allowed == 0))
        },
    )?;
    println!("requests allowed after one of three was killed, by user: {since:?}");
    ensure!(since.iter().all(|since| *since <= LIMIT), "{since:?}");

    // Counters with a window longer than an hour survive a restart of all members.
    wait_replaced(&up, &[killed])?;
    add(&mut strict, &allowed_by("strict", &endpoints, LIMIT)?);
    ensure!(
        strict.iter().all(|it| *it <= LIMIT),
        "with Deny: {strict:?}"
    );
    allowed_by("daily", &endpoints, LIMIT)?;
    let ended = up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    up.start_again()?;
    up.wait_ready(KIND, "demo", DEADLINE)?;
    let more = allowed_by("daily", &up.endpoints(KIND, "demo")?, 1)?;
    println!("requests allowed over the limit after all members restarted, by user: {more:?}");
    let kept = more.iter().filter(|more| **more == 0).count();
    ensure!(kept >= more.len() / 2, "{more:?}");
    let more = allowed_by("strict", &up.endpoints(KIND, "demo")?, 1)?;
    ensure!(more.iter().all(|it| *it == 0), "with Deny: {more:?}");
    let ended = up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    Ok(())
}

//! Tests what the lab's checkers do not: who serves during a fault, and where the replicas end up.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use anyhow::{Result, bail, ensure};
use quorate_testkit::{NetworkPartition, signal};
use rustix::process::Signal;
use serde_json::json;

use super::client::{Client, fill, small_ranges, wait_status};
use crate::local_host::{DEADLINE, LocalHost};

#[test]
fn a_cut_off_member_accepts_only_eventual_writes_and_all_agree_after_the_heal() -> Result<()> {
    quorate_requirements::require!(IPTABLES);
    let host = LocalHost::start("KvStore")?;
    host.sh("quorate example kvstore | quorate apply -f -")?;
    host.up.wait_ready(host.kind, "demo", DEADLINE)?;
    let (clients, members) = (Client::all(&host)?, host.up.members()?);
    let (account, theme) = (
        "account?consistency=strong",
        "theme?consistency=eventual&w=1",
    );
    clients[0].put(account, "100")?;
    clients[0].put(theme, "light")?;

    let partition = NetworkPartition::between(
        members[0].address,
        &[members[1].address, members[2].address],
    )?;
    clients[0].put(theme, "dark")?;
    host.up
        .wait("the majority accepts strong writes", DEADLINE, || {
            clients[1].put(account, "200").map(|_| true)
        })?;
    // The only copy of the eventual write survives, and is served without any peer.
    host.up.while_killed(&members[..1], DEADLINE, || Ok(()))?;
    host.up.wait("the member serves again", DEADLINE, || {
        Ok(clients[0].get("theme?consistency=local")? == "dark")
    })?;
    clients[0].expect(503, &format!("PUT /kv/{account}"), &[], "300")?;

    partition.heal()?;
    for level in ["local", "strong"] {
        for client in &clients {
            host.up.wait("the members agree", DEADLINE, || {
                let get = |key| client.get(&format!("{key}?consistency={level}"));
                let values = [get("account")?, get("theme")?];
                ensure!(
                    values == ["200", "dark"],
                    "{level} on {}: {values:?}",
                    client.0
                );
                Ok(true)
            })?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "takes a minute: make soak PART=processes/kv-store"]
fn scaling_and_an_upgrade_fail_no_request() -> Result<()> {
    let host = LocalHost::start("KvStore")?;
    host.create(small_ranges())?;
    let (clients, is_done) = (Client::all(&host)?, AtomicBool::new(false));
    let keys = fill(&host, &clients[0])?;
    // The members that join also get requests, until they stop.
    let scaled = OnceLock::new();
    let load = |level: &str| {
        let rounds = keys.iter().cycle().enumerate();
        for (round, key) in rounds.take_while(|_| !is_done.load(SeqCst)) {
            let (key, value) = (
                format!("{key}/{level}?consistency={level}"),
                round.to_string(),
            );
            let clients = scaled.get().unwrap_or(&clients);
            on_running_member(clients, round, |client| client.put(&key, &value))?;
            let read = on_running_member(clients, round + 1, |client| client.get(&key))?;
            ensure!(read == value, "{key} holds {read} instead of {value}");
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        Ok(())
    };
    let change = || {
        host.sh("quorate scale kvstore/demo --replicas 5")?;
        wait_status(&host, "replicas move", |it| {
            it["members"][4]["ranges"].as_u64() > Some(0)
        })?;
        host.up.wait_ready(host.kind, "demo", DEADLINE)?;
        let all = Client::all(&host)?;
        ensure!(scaled.get_or_init(|| all).len() == 5);
        let old = host.up.members()?;
        host.sh("quorate rollout restart kvstore/demo")?;
        host.up.wait_restarted(&old, DEADLINE)?;
        host.sh("quorate scale kvstore/demo --replicas 3")?;
        host.up.wait("two members leave", DEADLINE, || {
            Ok(host.up.members()?.len() == 3)
        })?;
        host.up.wait_ready(host.kind, "demo", DEADLINE)
    };
    std::thread::scope(|scope| {
        let loads = ["strong", "eventual"].map(|level| scope.spawn(move || load(level)));
        let changed = change();
        is_done.store(true, SeqCst);
        loads
            .into_iter()
            .try_for_each(|it| it.join().unwrap())
            .and(changed)
    })
}

/// Uses the next member if one closes or refuses the connection. An error response is final.
fn on_running_member<T>(
    clients: &[Client],
    index: usize,
    send: impl Fn(&Client) -> Result<T>,
) -> Result<T> {
    for client in clients.iter().cycle().skip(index).take(clients.len()) {
        match send(client) {
            Err(error) if error.is::<hyper_util::client::legacy::Error>() => {}
            result => return result,
        }
    }
    bail!("no member accepts connections")
}

#[test]
#[ignore = "runs five members: make soak PART=processes/kv-store"]
fn the_ranges_of_a_lost_member_are_replicated_again() -> Result<()> {
    let (host, mut spec) = (LocalHost::start("KvStore")?, small_ranges());
    spec["replicas"] = json!(5);
    spec["ranges"]["replaceAfterMs"] = json!(3000);
    host.create(spec)?;
    let (client, members) = (Client::all(&host)?.remove(4), host.up.members()?);
    let keys = fill(&host, &client)?;
    let lost = members[..2].iter().try_for_each(|member| {
        signal(member.pid, Signal::STOP).and_then(|()| {
            wait_status(&host, "the loss is noticed", |it| {
                it["underReplicatedRanges"].as_u64() > Some(0)
            })?;
            wait_status(&host, "the replicas are replaced", |it| {
                it["underReplicatedRanges"] == 0
            })
        })
    });
    let result = lost.and_then(|()| {
        keys.iter().try_for_each(|key| {
            ensure!(client.get(&format!("{key}?consistency=eventual&r=3"))? == key.repeat(60));
            Ok(())
        })
    });
    for member in &members[..2] {
        // The liveness probe may have ended the process.
        let _ = signal(member.pid, Signal::CONT);
    }
    result
}

//! The RaftCluster demo: leaders fail while one client counts with compare-and-set and another watches.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use quorate_kind_clients::kv::decode;
use quorate_kind_clients::raft_cluster::Client;
use quorate_net_client::http::{Endpoints, text};
use rustix::process::Signal;
use serde_json::json;

use super::harness::{Assertion, Demo, Harness, Kind, manifest};

pub(super) const KIND: Kind = Kind {
    name: "raftcluster",
    plans: &[],
    demos: &[Demo {
        name: "failover",
        about: "leaders are killed, paused and terminated, and neither a writer nor a watcher misses a change",
        resource: || manifest("RaftCluster", json!({ "members": 3 })),
        show: |harness| Box::pin(show(harness)),
    }],
};

const FAULTS: [(Signal, &str); 3] = [
    (Signal::KILL, "killed"),
    (Signal::STOP, "paused (SIGSTOP)"),
    (Signal::TERM, "terminated (SIGTERM)"),
];

#[derive(Default)]
struct Counter {
    value: Cell<u64>,
    longest_write: Cell<Duration>,
    is_done: Cell<bool>,
}

async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    let urls = harness.endpoints().await?;
    let (writer, watcher) = (Client(Endpoints::at(&urls)?), Client(Endpoints::at(&urls)?));
    let (counter, seen) = (Counter::default(), RefCell::new(Vec::<u64>::new()));
    harness.say("one client increments a key with compare-and-set, and another watches it");
    let watch = watcher.watch("key=counter", Some(1), |line| {
        seen.borrow_mut()
            .push(String::from_utf8(decode(&line["events"][0]["value"])?)?.parse()?);
        Ok(())
    });
    let run = async {
        tokio::try_join!(count(&writer, &counter), fail_leaders(harness, &counter))?;
        harness
            .wait("the watcher has caught up", async || {
                Ok(seen.borrow().contains(&counter.value.get()).then_some(()))
            })
            .await
    };
    tokio::select! {
        ended = watch => bail!("the watch ended: {ended:?}"),
        result = run => result?,
    }
    let (total, stored) = (
        counter.value.get(),
        text(writer.read("/kv/counter").await?).await?,
    );
    Ok(vec![
        Assertion::new(
            stored == total.to_string(),
            format!("{total} increments were acknowledged, and the key holds {stored}"),
        ),
        Assertion::new(
            seen.take().into_iter().eq(1..=total),
            "the watcher saw every value once, in order",
        ),
    ])
}

async fn count(client: &Client, counter: &Counter) -> Result<()> {
    let mut condition = None;
    while !counter.is_done.get() {
        let (next, started) = (counter.value.get() + 1, Instant::now());
        let revision = client
            .write(b"counter", Some(next.to_string().into()), None, condition)
            .await?;
        condition = Some(("if-match", format!("\"{revision}\"")));
        counter.value.set(next);
        counter
            .longest_write
            .update(|longest| longest.max(started.elapsed()));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

async fn fail_leaders(harness: &Harness, counter: &Counter) -> Result<()> {
    for (signal, description) in &FAULTS[..if harness.brief { 1 } else { 3 }] {
        harness.pause(8).await;
        let before = harness.wait_ready().await?["status"].take();
        let leader = before["leader"].as_str().context("there is no leader")?;
        harness.say(format!(
            "the counter is at {}; the leader {leader} is {description}",
            counter.value.get()
        ));
        counter.longest_write.take();
        harness.signal(leader, *signal)?;
        let elected = harness.wait("a leader is elected", async || {
            let status = harness.resource().await?["status"].take();
            Ok(status["leader"]
                .as_str()
                .filter(|_| status["term"] != before["term"])
                .map(str::to_owned))
        });
        let (elected, value) = (elected.await?, counter.value.get());
        harness
            .wait("writes continue", async || {
                Ok((counter.value.get() > value).then_some(()))
            })
            .await?;
        harness.say(format!(
            "{elected} leads; the slowest write took {:.1} s",
            counter.longest_write.get().as_secs_f64()
        ));
        if *signal == Signal::STOP {
            harness.signal(leader, Signal::CONT)?;
        }
    }
    counter.is_done.set(true);
    Ok(())
}

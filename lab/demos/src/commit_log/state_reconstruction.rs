//! CommitLog demo: a service logs every change of its state. A snapshot and the rest of the log rebuild that state.

use anyhow::Result;
use quorate_kind_clients::commit_log::producer::Producer;
use quorate_kind_clients::commit_log::replay::{Table, apply};
use rustix::process::Signal;

use super::topic::{
    ClientThread, REQUEST_TIMEOUT, TOPIC, beginnings, create, pod, wait, wait_in_sync,
};
use crate::harness::{Assertion, Harness};

/// A service's state, and the offset of its next change.
type Snapshot = (Table, i64);

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    create(harness, 1, &[]).await?;
    harness.say("a service opens, changes and closes accounts, and logs each change");
    let snapshot = serve(harness, Snapshot::default()).await?;
    harness.say(format!(
        "it takes a snapshot of {} accounts at offset {}",
        snapshot.0.len(),
        snapshot.1
    ));
    harness.pause(5).await;
    let leader = pod(wait_in_sync(harness).await?);
    harness.say(format!(
        "{leader}, the leader, is killed, and the service goes on"
    ));
    harness.signal(&leader, Signal::KILL)?;
    let (state, end) = serve(harness, snapshot.clone()).await?;
    harness.say(format!(
        "the service stops at offset {end}, and another instance replays the log"
    ));
    Ok(vec![
        Assertion::new(
            replay(harness, snapshot.clone(), end).await? == state && snapshot.0 != state,
            format!(
                "the snapshot and {} later changes give the same {} accounts",
                end - snapshot.1,
                state.len()
            ),
        ),
        Assertion::new(
            replay(harness, Snapshot::default(), snapshot.1).await? == snapshot.0,
            format!("the log as of offset {} equals the snapshot", snapshot.1),
        ),
    ])
}

async fn serve(harness: &Harness, (mut state, mut next): Snapshot) -> Result<Snapshot> {
    let changes = if harness.brief { 200 } else { 3000 };
    let service = ClientThread::start(harness, REQUEST_TIMEOUT, move |client| {
        let mut producer = Producer::open(client, TOPIC)?;
        for _ in 0..changes {
            let key = format!("account-{}", next * next % 4999 % (changes / 2)).into_bytes();
            let balance = (next % 7 != 0).then(|| next.to_string().into_bytes());
            next = producer.write(0, &[(Some(&key), balance.as_deref())])? + 1;
            match balance {
                Some(balance) => state.insert(key, balance),
                None => state.remove(&key),
            };
        }
        Ok((state, next))
    });
    service.await?.join().await
}

async fn replay(harness: &Harness, (state, from): Snapshot, end: i64) -> Result<Table> {
    wait(harness, "the log is replayed", move |client| {
        let (mut cursors, mut state) = (beginnings(client)?, state.clone());
        cursors
            .iter_mut()
            .for_each(|cursor| (cursor.next, cursor.end) = (from, end));
        apply(client, &mut cursors, i64::MAX, &mut state).map(|()| Some(state))
    })
    .await
}

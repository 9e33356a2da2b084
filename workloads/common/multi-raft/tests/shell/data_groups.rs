//! Tests of the runtime's interface for data groups: import, replica changes and callbacks.

use quorate_multi_raft_core::{Refused, Reply, Request};
use tokio::sync::{mpsc, oneshot};

use crate::cluster::{Cluster, GROUP, eventually};

#[tokio::test]
async fn imported_data_groups_serve_and_report_their_changes() {
    let mut cluster = Cluster::start(1, |options| options.core.metadata_group = Some(GROUP)).await;
    let handle = cluster.handle(0).clone();
    let (sender, mut changes) = mpsc::unbounded_channel();
    handle.watch_replicas(move |changes| _ = sender.send(changes));
    assert_eq!(changes.recv().await, Some(vec![]));

    let pairs = |key: &'static str| vec![(key.into(), "v".into())];
    let failed = handle.import(GROUP, |import| {
        import.write_group(2, pairs("discarded"))?;
        anyhow::bail!("the backup is truncated")
    });
    assert!(failed.is_err());
    handle
        .import(GROUP, |import| Ok(import.write_group(2, pairs("k"))?))
        .unwrap();
    assert_eq!(cluster.live(0).get(2, "k").await.as_deref(), Some("v"));
    assert_eq!(cluster.live(0).get(2, "discarded").await, None);
    eventually("two led groups", || {
        (cluster.live(0).metric("groups_led") == 2.0).then_some(())
    })
    .await;
    assert_eq!(cluster.status(0).groups.len(), 1);

    let submit = |request| {
        let (sender, reply) = oneshot::channel();
        handle.submit(2, request, |reply| _ = sender.send(reply));
        reply
    };
    assert_eq!(
        submit(Request::Destroy { removed_at: None }).await,
        Ok(Reply::Done)
    );
    let mut exists: Vec<bool> = std::iter::from_fn(|| changes.try_recv().ok())
        .flatten()
        .filter(|change| change.group == 2)
        .map(|change| change.status.is_some())
        .collect();
    exists.dedup();
    assert_eq!(exists, [true, false]);

    cluster.stop(0).await;
    assert!(matches!(
        submit(Request::Read).await,
        Ok(Reply::Refused(Refused::OutOfService(_)))
    ));
}

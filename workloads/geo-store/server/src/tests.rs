//! Tests of the runtime with real replication state machines, RocksDB and sockets: durability, replication, the disk reserve and
//! topology reloads.

use std::time::Duration;

use bytes::Bytes;
use quorate_geo_store_core::api::{
    Command, Error, Operation, Outcome, ReadLevel, Request, Step, WriteLevel,
};
use quorate_geo_store_core::redis::Pipeline;
use quorate_resp::Version;

use crate::backup::ReplicaSnapshot;
use crate::handle::Protocol;
use crate::testing::TestMember;

/// Adds to the counter `n`, and returns its value.
async fn add(member: &TestMember, by: i64) -> Result<i128, Error> {
    let operation = Operation::Increment {
        data_type: None,
        by,
        idempotency_key: None,
    };
    let request = Request {
        command: Command::Key {
            key: Bytes::from("n"),
            steps: vec![Step {
                path: Vec::new(),
                operation,
            }],
        },
        write: WriteLevel::Quorum,
        read: ReadLevel::One,
        session: None,
        reply_room: None,
    };
    let response = member.handle.attempt(Protocol::Http, request, 0).await?;
    match response.outcomes[..] {
        [Outcome::Counter(value)] => Ok(value),
        ref other => panic!("{other:?}"),
    }
}

fn has_metric(member: &TestMember, line: &str) -> bool {
    let text = quorate_server_base::metrics::text(&member.registry).unwrap();
    text.lines()
        .any(|it| it.strip_prefix("quorate_geo_store_") == Some(line))
}

#[tokio::test]
async fn concurrent_increments_survive_a_restart() {
    let member = TestMember::start().await;
    futures::future::try_join_all((0..1000).map(|_| add(&member, 1)))
        .await
        .unwrap();
    assert!(has_metric(
        &member,
        r#"requests_total{class="write",protocol="http"} 1000"#
    ));
    let member = member.restart().await;
    assert_eq!(add(&member, 1).await, Ok(1001));
}

/// Increments `n` and enough other counters for a batch that may be deferred.
async fn add_in_large_batch(member: &TestMember) {
    let mut pipeline = Pipeline::new(0, Version::Resp2);
    for key in b'a'..=b'z' {
        pipeline = pipeline.with(&[b"incr".as_slice(), [key].as_slice()]);
    }
    let request = Request {
        command: pipeline.into(),
        write: WriteLevel::Quorum,
        read: ReadLevel::One,
        session: None,
        reply_room: None,
    };
    member
        .handle
        .attempt(Protocol::Http, request, 0)
        .await
        .unwrap();
}

#[tokio::test]
async fn deferred_writes_survive_a_restart() {
    let member = TestMember::start().await;
    member
        .wait_for(|it| it.status.unmigrated_partitions == 0)
        .await;
    for _ in 0..3 {
        add_in_large_batch(&member).await;
    }
    assert_ne!(member.runtime.store.log_status().unwrap().dirty_bytes, 0);
    let member = member.restart().await;
    assert_eq!(add(&member, 1).await, Ok(4));
}

#[tokio::test]
async fn no_write_is_deferred_while_a_rollback_is_possible() {
    // A store with an ID keeps the format of 0.4.0 until its topology allows hash tags.
    let flags = "--free-space-reserve-bytes=0 --store-id=s1";
    let [member] = TestMember::start_regions(["eu"], flags).await;
    for _ in 0..3 {
        add_in_large_batch(&member).await;
    }
    assert_eq!(member.runtime.store.log_status().unwrap().dirty_bytes, 0);
    assert_eq!(add(&member, 1).await, Ok(4));
}

#[tokio::test]
async fn regions_converge_over_tcp() {
    let members =
        TestMember::start_regions(["eu", "us", "ap"], "--free-space-reserve-bytes=0").await;
    for (member, by) in members.iter().zip([5, 3, 7]) {
        add(member, by).await.unwrap();
    }
    for member in &members {
        let mut watch = member.handle.watch(b"n");
        let converged = async {
            while add(member, 0).await != Ok(15) {
                watch.changed().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), converged)
            .await
            .unwrap();
    }
    for member in &members {
        member.wait_for(|it| it.status.hint_bytes == 0).await;
    }
}

#[tokio::test]
async fn an_empty_member_that_reaches_no_replica_refuses_requests_and_backups() {
    let [mut eu, _us] =
        TestMember::start_regions(["eu", "us"], "--free-space-reserve-bytes=0").await;
    let back_up = |it: &TestMember| {
        ReplicaSnapshot::take(&it.settings, &it.shared, &it.runtime.store).map(drop)
    };
    back_up(&eu).unwrap();
    // The restart changes its port, so that no report of `us` arrives.
    eu.settings.data_dir.set_file_name("empty");
    let eu = eu.restart().await;
    eu.wait_for(|it| !it.status.unreachable.is_empty()).await;
    assert_eq!(add(&eu, 1).await, Err(Error::Loading));
    assert!(back_up(&eu).unwrap_err().to_string().contains("first copy"));
}

#[tokio::test]
async fn a_disk_below_its_reserve_refuses_writes() {
    let flags = format!("--free-space-reserve-bytes={}", u64::MAX);
    let [member] = TestMember::start_regions(["eu"], &flags).await;
    member.wait_for(|it| it.is_disk_full).await;
    assert!(matches!(add(&member, 1).await, Err(Error::Unavailable(_))));
    assert!(has_metric(
        &member,
        r#"request_failures_total{class="write",protocol="http"} 1"#
    ));
}

#[tokio::test]
async fn an_invalid_topology_is_reported_and_a_valid_one_is_applied() {
    let member = TestMember::start().await;
    let (file, mut problem) = (
        &member.settings.topology_file,
        member.shared.topology_problem.subscribe(),
    );
    let valid = std::fs::read_to_string(file).unwrap();
    std::fs::write(file, valid.replace("\"eu\"", "\"us\"")).unwrap();
    problem.wait_for(Option::is_some).await.unwrap();
    assert_eq!(add(&member, 1).await, Ok(1));

    std::fs::write(file, valid.replace("\"members\":1", "\"members\":0")).unwrap();
    member
        .wait_for(|it| it.topology.regions[0].members == 0)
        .await;
    // No snapshot may pair the new ring with a status that has nothing to hand off.
    assert!(member.shared.status().handoff_partitions > 0);
    assert_eq!(*problem.borrow(), None);
}

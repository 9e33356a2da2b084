//! Tests of RaftCluster members with corrupt, full and failing disks, and with peers from another cluster.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use quorate_wire::{AddLearner, DISK_FULL, MemberState, MemberStatus};
use rustix::process::Signal;

use crate::client::send;
use crate::cluster::{Cluster, DEADLINE, Member, files};

async fn until_damaged(member: &Member) -> MemberStatus {
    let is_damaged = |status: &MemberStatus| status.state == MemberState::Damaged;
    member
        .wait_until("the member reports damage", is_damaged)
        .await
}

/// Flushes the state to SST files, stops the member, and returns those files.
async fn stop_with_tables(member: &mut Member) -> Vec<PathBuf> {
    let snapshot = member
        .admin("/admin/snapshot", &serde_json::json!({}))
        .await;
    assert_eq!(snapshot.status, 200, "{snapshot:?}");
    member.stop(Signal::TERM).await;
    let mut tables = files(&member.dir.join("state"));
    tables.retain(|path| path.extension().is_some_and(|extension| extension == "sst"));
    tables
}

#[tokio::test]
async fn an_empty_member_reports_what_it_waits_for() {
    let cluster = Cluster::start(1, &[]).await;
    let member = &cluster.members[0];
    let status = member.status().await.unwrap();
    assert_eq!(
        (status.state, status.ready, status.insecure),
        (MemberState::Empty, false, true)
    );
    member.wait_logged(&["insecure"]).await;
    let ready = member.health("/readyz").await.unwrap();
    assert!(
        ready.status == 503 && ready.status_and_body().1.contains("bootstrapped"),
        "{ready:?}"
    );
    assert_eq!(member.health("/livez").await.unwrap().status, 200);
    let written = member.client("PUT", "/kv/a", &[], "v").await;
    assert!(
        written.status == 503 && !written.header("retry-after").is_empty(),
        "{written:?}"
    );
}

#[tokio::test]
async fn a_damaged_log_is_reported_and_not_served() {
    let mut cluster = Cluster::group(1, &[]).await;
    let member = &mut cluster.members[0];
    for at in 0..200 {
        assert_eq!(
            member
                .client("PUT", &format!("/kv/{at}"), &[], &"v".repeat(1000))
                .await
                .status,
            201
        );
    }
    let member_id = member.status().await.unwrap().incarnation;
    member.stop(Signal::KILL).await;
    let log = files(&member.dir.join("log"))
        .into_iter()
        .max_by_key(|path| path.metadata().unwrap().len())
        .unwrap();
    let mut bytes = std::fs::read(&log).unwrap();
    bytes[20_000] ^= 1;
    std::fs::write(&log, bytes).unwrap();

    member.start();
    let status = until_damaged(member).await;
    assert_eq!((status.ready, &status.incarnation), (false, &member_id));
    let reason = status.reason.unwrap();
    assert!(
        reason.contains("remove") || reason.contains("replace"),
        "{reason}"
    );
    assert_eq!(
        member.health("/readyz").await.unwrap().status_and_body().0,
        503
    );
    let read = member
        .client("GET", "/kv/1?consistency=stale", &[], "")
        .await;
    assert_eq!(read.status, 503, "{read:?}");

    assert!(status.can_quarantine);
    let request = serde_json::json!({"incarnation": member_id});
    let response = member.admin("/admin/quarantine", &request).await;
    assert_eq!(response.status, 200, "{response:?}");
    let has_state = |state| move |status: &MemberStatus| status.state == state;
    member
        .wait_until("the data is quarantined", has_state(MemberState::Removed))
        .await;
    member.stop(Signal::KILL).await;
    member.start();
    let empty_status = member
        .wait_until("the member is empty", has_state(MemberState::Empty))
        .await;
    assert_ne!(empty_status.incarnation, member_id);
    let kept = member.dir.join(format!("removed-{member_id}"));
    assert!(kept.join("log").is_dir() && kept.join("state").is_dir());
}

#[tokio::test]
async fn a_damaged_state_is_reported_and_not_served() {
    let mut cluster = Cluster::group(1, &[]).await;
    let member = &mut cluster.members[0];
    member.client("PUT", "/kv/a", &[], "v").await;
    member.stop(Signal::TERM).await;
    let manifest = files(&member.dir.join("state"))
        .into_iter()
        .find(|path| path.to_string_lossy().contains("MANIFEST"))
        .unwrap();
    std::fs::write(&manifest, "nonsense").unwrap();
    member.start();
    let status = until_damaged(member).await;
    assert!(status.reason.unwrap().contains("give it an empty folder"));
}

#[tokio::test]
async fn a_damaged_sst_file_is_reported_and_not_served() {
    let mut cluster = Cluster::group(1, &[]).await;
    let member = &mut cluster.members[0];
    member.client("PUT", "/kv/a", &[], "v").await;
    let tables = stop_with_tables(member).await;
    assert!(!tables.is_empty());
    for table in tables {
        let mut bytes = std::fs::read(&table).unwrap();
        // Within the first block.
        bytes[20] ^= 1;
        std::fs::write(&table, bytes).unwrap();
    }
    member.start();
    let status = until_damaged(member).await;
    let reason = status.reason.unwrap();
    assert!(
        reason.contains("remove") || reason.contains("replace"),
        "{reason}"
    );
    let read = member.client("GET", "/kv/a", &[], "").await;
    assert_eq!(read.status, 503, "{read:?}");
}

#[tokio::test]
async fn a_damaged_block_is_reported_when_first_read() {
    let mut cluster = Cluster::group(1, &[]).await;
    let member = &mut cluster.members[0];
    let keys: Vec<String> = (0..32).map(|n| format!("/kv/{n}")).collect();
    for key in &keys {
        // Incompressible, so that each value has its own blocks.
        let digits: String = std::iter::repeat_with(fastrand::alphanumeric)
            .take(20_000)
            .collect();
        assert_eq!(member.client("PUT", key, &[], &digits).await.status, 201);
    }
    let table = stop_with_tables(member)
        .await
        .into_iter()
        .max_by_key(|path| std::fs::metadata(path).unwrap().len())
        .unwrap();
    let mut bytes = std::fs::read(&table).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&table, bytes).unwrap();

    member.start();
    member
        .wait_until("nothing has read the block yet", |status| status.ready)
        .await;
    let mut unread = 0;
    for key in &keys {
        let status = member.client("GET", key, &[], "").await.status;
        unread += usize::from(status == 500);
    }
    assert_eq!(unread, 1, "only the first read of the block returns 500");
    let status = until_damaged(member).await;
    assert!(!status.ready && status.reason.unwrap().contains("damaged"));
}

#[tokio::test]
async fn a_damaged_identity_takes_the_member_out_of_service() {
    let mut cluster = Cluster::group(1, &[]).await;
    let member = &mut cluster.members[0];
    member.stop(Signal::TERM).await;
    let identity = member.dir.join("identity");
    let mut bytes = std::fs::read(&identity).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&identity, bytes).unwrap();
    member.start();
    let status = until_damaged(member).await;
    let reason = status.reason.unwrap();
    assert!(
        reason.contains("identity") && reason.contains("give it an empty folder"),
        "{reason}"
    );
    let read = member.client("GET", "/kv/a", &[], "").await;
    assert_eq!(
        (read.status.as_u16(), read.problem().as_str()),
        (503, "out-of-service")
    );
}

#[tokio::test]
async fn a_lost_identity_is_reported_and_not_regenerated() {
    for kept in [&["log", "state"][..], &["state"]] {
        let mut cluster = Cluster::group(1, &[]).await;
        let member = &mut cluster.members[0];
        member.stop(Signal::TERM).await;
        for entry in std::fs::read_dir(&member.dir).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_str().unwrap();
            if kept.contains(&name) {
                continue;
            }
            match path.is_dir() {
                true => std::fs::remove_dir_all(&path).unwrap(),
                false => std::fs::remove_file(&path).unwrap(),
            }
        }
        member.start();
        let status = until_damaged(member).await;
        let reason = status.reason.unwrap();
        assert!(
            reason.contains("no identity") && reason.contains("give it an empty folder"),
            "{reason}"
        );
        assert!(!member.dir.join("identity").exists());
    }
}

#[tokio::test]
async fn a_disk_too_small_for_the_log_fails_at_startup() {
    let mut cluster = Cluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    member.start_with_small_files();
    let ended = member.wait_exit().await;
    let reported = member.logged();
    assert_eq!(ended.code(), Some(78), "{reported}");
    assert!(
        reported.contains("File too large")
            && reported.contains("check the disk and its free space"),
        "{reported}"
    );
}

#[tokio::test]
async fn a_log_that_cannot_be_written_ends_the_process() {
    let mut cluster = Cluster::group(1, &["--max-value-bytes=8388608"]).await;
    let member = &mut cluster.members[0];
    std::fs::remove_dir_all(member.dir.join("log")).unwrap();
    // A segment holds 64 MiB, and the next one cannot be created.
    let value = "v".repeat(8 << 20);
    let mut responses = vec![];
    for _ in 0..10 {
        let response = send(member.at(7070), "PUT", "/kv/a", &[], value.clone()).await;
        responses.push(response.map_or(0, |response| response.status.as_u16()));
        if !matches!(responses.last(), Some(200 | 201)) {
            break;
        }
    }
    assert!(
        matches!(responses.last(), Some(0 | 504)),
        "expected a closed connection or 504: {responses:?}"
    );
    let ended = member.wait_exit().await;
    let reported = member.logged();
    assert_eq!(ended.code(), Some(70), "{reported}");
    assert!(
        reported.contains("the log cannot be written") && reported.contains("check the disk"),
        "{reported}"
    );
}

#[tokio::test]
async fn a_full_disk_refuses_writes_and_serves_reads() {
    let mut cluster = Cluster::group(1, &[]).await;
    let member = &mut cluster.members[0];
    member.client("PUT", "/kv/a", &[], "v").await;
    member.stop(Signal::TERM).await;
    member
        .flags
        .retain(|flag| !flag.starts_with("--free-space"));
    member
        .flags
        .push(format!("--free-space-reserve-bytes={}", u64::MAX / 2));
    member.start();
    member
        .wait_until("the member is ready", |status| status.ready)
        .await;
    let started = Instant::now();
    let refused = loop {
        let response = member.client("PUT", "/kv/b", &[], "v").await;
        if !response.status.is_success() {
            break response;
        }
        assert!(started.elapsed() < DEADLINE, "writes are still taken");
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert_eq!(
        (refused.status.as_u16(), refused.problem().as_str()),
        (503, "disk-full")
    );
    assert!(
        refused
            .status_and_body()
            .1
            .contains("free-space-reserve-bytes")
            && !refused.header("retry-after").is_empty(),
        "{refused:?}"
    );
    // Clients cannot use the hosts file, so the leader is given by IP address.
    assert_eq!(
        refused.json()["leader"],
        format!("http://{}", member.at(7070))
    );
    let status = member
        .wait_until("the status reports the fault", |status| {
            !status.problems.is_empty()
        })
        .await;
    assert_eq!(status.problems[0].code, DISK_FULL);
    assert_eq!(
        member
            .client("GET", "/kv/a", &[], "")
            .await
            .status_and_body(),
        (200, "v")
    );
    member.wait_logged(&["free space is below"]).await;
}

#[tokio::test]
async fn a_member_of_another_cluster_cannot_join() {
    let mut cluster = Cluster::start(1, &[]).await;
    cluster.bootstrap().await;
    let foreign_member = cluster.add(&[]);
    foreign_member
        .flags
        .retain(|flag| !flag.starts_with("--cluster"));
    foreign_member.flags.push("--cluster=c-2".into());
    foreign_member.start();
    let (leader, foreign_member) = (&cluster.members[0], &cluster.members[1]);
    let id = foreign_member
        .wait_until("the member serves its status", |_| true)
        .await
        .incarnation;
    let address = "m-1.peers.test:7071".to_owned();
    let add = |configuration_index| AddLearner {
        configuration_index,
        id: id.clone(),
        name: "m-1".into(),
        address: address.clone(),
    };
    cluster.change("/admin/members", add).await;
    leader
        .wait_logged(&["this member belongs to cluster c-2, not c-1"])
        .await;
    assert_eq!(
        foreign_member.status().await.unwrap().state,
        MemberState::Empty
    );
}

#[tokio::test]
async fn a_member_with_a_copied_volume_does_not_participate() {
    let mut cluster = Cluster::group(3, &[]).await;
    for at in [0, 1] {
        cluster.members[at].stop(Signal::TERM).await;
    }
    let (original, copy) = (
        cluster.members[0].dir.clone(),
        cluster.members[1].dir.clone(),
    );
    std::fs::remove_dir_all(&copy).unwrap();
    for file in files(&original) {
        let to = copy.join(file.strip_prefix(&original).unwrap());
        std::fs::create_dir_all(to.parent().unwrap()).unwrap();
        std::fs::copy(&file, to).unwrap();
    }
    cluster.members[0].start();
    cluster.members[1].start();
    until_damaged(&cluster.members[1]).await;
    let why = cluster.members[1].health("/readyz").await.unwrap();
    let why = why.status_and_body().1;
    assert!(why.contains("of m-0, and this is m-1"), "{why}");
    let leader = cluster.leader().await;
    for key in 0..50 {
        let put = leader.client("PUT", &format!("/kv/{key}"), &[], "v").await;
        assert_eq!(put.status, 201, "{key}: {put:?}");
    }
}

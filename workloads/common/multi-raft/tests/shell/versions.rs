//! Tests of Raft members of different versions: a command that a member cannot decode is refused before it enters the log, or
//! stops that member.

use quorate_multi_raft::Fatal;
use quorate_multi_raft_core::{Refused, Reply, Request, undecodable};
use quorate_raft::Change;
use tokio::time::timeout;

use crate::cluster::{Cluster, GROUP, TIMEOUT};

/// Waits until the member ends with [`Fatal::Unsupported`], and returns the message.
async fn unsupported(cluster: &mut Cluster, ordinal: usize) -> String {
    let mut live = cluster.members[ordinal].live.take().unwrap();
    let ended = timeout(TIMEOUT, live.running.wait()).await;
    let fatal = ended.unwrap().unwrap_err();
    assert!(matches!(fatal, Fatal::Unsupported(_)), "{fatal}");
    fatal.to_string()
}

/// A group of two, one of which runs the old version. Member 1 is a learner, so member 0 always leads.
async fn mixed_group(old: usize) -> Cluster {
    let mut cluster = Cluster::start(2, |_| {}).await;
    cluster.stop(old).await;
    cluster.members[old].machine.is_old = true;
    cluster.start_member(old).await;
    let member_id = cluster.live(0).id;
    let bootstrap = Request::Bootstrap { member_id };
    assert_eq!(
        cluster.handle(0).request(GROUP, bootstrap).await,
        Reply::Done
    );
    let learner = Change::AddLearner(
        cluster.live(1).id,
        cluster.members[1].member_address.clone(),
    );
    cluster.change(GROUP, 0, learner).await;
    assert_eq!(cluster.leader(GROUP).await, 0);
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_undecodable_command_ends_the_member_and_a_newer_version_opens_its_data() {
    let mut cluster = mixed_group(1).await;
    let id = cluster.live(1).id;
    cluster.live(0).put(GROUP, "before", "1").await;
    assert!(cluster.live(1).get(GROUP, "before").await.is_some());

    let Reply::Outcome { index, .. } = cluster.live(0).try_put(GROUP, "new", "1").await else {
        panic!("the leader knows the command");
    };
    cluster.live(0).put(GROUP, "after", "1").await;
    let expected = format!(
        "cannot apply the entry at log index {index} of group 1: the command cannot be decoded (unknown variant); \
         a newer version probably wrote it. The data is not damaged: keep the volume and run the newer version"
    );
    assert_eq!(unsupported(&mut cluster, 1).await, expected);
    // A restart does not get past the entry.
    cluster.start_member(1).await;
    assert_eq!(unsupported(&mut cluster, 1).await, expected);

    cluster.members[1].machine.is_old = false;
    cluster.start_member(1).await;
    assert_eq!(cluster.live(1).id, id);
    for key in ["before", "new", "after"] {
        assert_eq!(cluster.live(1).get(GROUP, key).await.as_deref(), Some("1"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_refuses_a_command_that_it_cannot_decode() {
    let cluster = mixed_group(0).await;
    // Proposed locally, then forwarded by the newer member.
    for ordinal in [0, 1] {
        let reply = cluster.live(ordinal).try_put(GROUP, "new", "1").await;
        assert!(
            matches!(&reply, Reply::Refused(Refused::OutOfService(why)) if why.contains("cannot be decoded")),
            "{reply:?}"
        );
    }
    assert_eq!(cluster.live(1).get(GROUP, "new").await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_write_waits_for_the_level_that_the_machine_requires() {
    let cluster = Cluster::start(1, |options| options.core.feature_level = 2).await;
    cluster.form(GROUP).await;
    let live = cluster.live(0);
    live.put(GROUP, "k", "1").await;
    let refused = Refused::TooNew {
        needed: 2,
        level: 1,
    };
    assert_eq!(
        live.try_put(GROUP, "gated", "1").await,
        Reply::Refused(refused)
    );
    let raised = live
        .handle
        .request(GROUP, Request::RaiseLevel { level: 2 })
        .await;
    assert!(matches!(raised, Reply::Outcome { .. }), "{raised:?}");
    live.put(GROUP, "gated", "1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undecodable_state_ends_the_member() {
    let mut cluster = Cluster::start(1, |_| {}).await;
    cluster.form(GROUP).await;
    let error = undecodable("the stored map", "unknown field");
    cluster.handle(0).group(GROUP).read_failed(&error);
    assert_eq!(unsupported(&mut cluster, 0).await, error.to_string());
}

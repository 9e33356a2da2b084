//! Keeps the policy, the tokens' status and the controller's wall clock current.

use std::sync::Arc;
use std::time::Duration;

use quorate_job_queue_core::controller::Event;
use quorate_multi_raft::GroupsStatus;
use quorate_server_base::auth::Authenticator;
use quorate_server_base::fault_hooks::unix_time;
use quorate_server_base::health::Heartbeat;
use quorate_server_base::watched_file::WatchedFile;
use quorate_wire::job_queue::Policy;
use tokio::sync::watch;

use super::handle::Handle;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn wall_clock() -> u64 {
    unix_time().as_millis() as u64
}

pub(super) async fn next_policy(file: &mut WatchedFile) -> Result<Arc<Policy>, String> {
    let policy = file
        .next()
        .await
        .and_then(|json| serde_json::from_str(&json).map_err(|error| error.to_string()));
    policy
        .map(Arc::new)
        .map_err(|error| format!("cannot load {}: {error}", file.path().display()))
}

/// Liveness fails if the controller stops taking events.
pub(super) async fn run(
    handle: Arc<Handle>,
    mut policy_file: WatchedFile,
    tokens: Authenticator,
    heartbeat: Heartbeat,
) {
    let policies = async {
        loop {
            let policy = next_policy(&mut policy_file).await;
            handle.set_problem("BadPolicy", policy.clone().err());
            if let Ok(policy) = policy {
                handle.policy.send_replace(policy.clone());
                _ = handle.events.send(Event::Policy(policy)).await;
            }
        }
    };
    let periodic = async {
        while let Ok(permit) = handle.events.reserve().await {
            permit.send(Event::WallClock(wall_clock()));
            heartbeat.touch();
            handle.set_problem("BadToken", tokens.problem());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        () = policies => {}
        () = periodic => {}
    }
}

pub(super) async fn follow_free_space(
    handle: Arc<Handle>,
    mut status: watch::Receiver<Arc<GroupsStatus>>,
) {
    let mut is_full = false;
    while status
        .wait_for(|it| it.lacks_space != is_full)
        .await
        .is_ok()
    {
        is_full = !is_full;
        _ = handle.events.send(Event::DiskFull(is_full)).await;
    }
}

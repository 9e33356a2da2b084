//! Keeps the policy, the tokens and the controller's wall clock current.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use quorate_job_queue_core::controller::Event;
use quorate_server_base::health::Heartbeat;
use quorate_server_base::watched_file::WatchedFile;
use quorate_wire::job_queue::Policy;

use super::handle::Handle;
use super::tokens::Tokens;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn wall_clock() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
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

pub(super) async fn tokens(handle: &Handle, dir: &Path) {
    let path = dir.to_owned();
    let read = tokio::task::spawn_blocking(move || Tokens::read(&path)).await;
    let problem = match read.unwrap_or_else(|error| Err(error.into())) {
        Ok((tokens, problem)) => {
            handle.tokens.send_replace(tokens);
            problem
        }
        Err(error) => Some(format!(
            "cannot read the tokens in {}: {error}",
            dir.display()
        )),
    };
    handle.set_problem("BadToken", problem);
}

/// Liveness fails if the controller stops taking events.
pub(super) async fn run(
    handle: Arc<Handle>,
    mut policy_file: WatchedFile,
    token_dir: PathBuf,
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
            tokio::time::sleep(POLL_INTERVAL).await;
            tokens(&handle, &token_dir).await;
        }
    };
    tokio::select! {
        () = policies => {}
        () = periodic => {}
    }
}

//! Delays the removal of a scheduler until the leader, which stays, has a copy of all its files.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;

use super::responses::{Result, unavailable};
use super::store::FileStore;

/// Shorter than the operator's timeout for the whole request.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// Middleware for the admin routes. The operator retries a refused removal.
pub(in crate::scheduler) async fn guard_removal(
    State(store): State<Arc<FileStore>>,
    request: Request,
    next: Next,
) -> Result<Response> {
    let leaving = store
        .peers
        .members()
        .into_iter()
        .find(|member| request.uri().path() == format!("/admin/members/{}/remove", member.id));
    if let Some(member) = leaving {
        require_copies(&store, &member.name).await?;
    }
    Ok(next.run(request).await)
}

async fn require_copies(store: &FileStore, peer: &str) -> Result<()> {
    let names = match tokio::time::timeout(LIST_TIMEOUT, store.peers.names(peer)).await {
        Ok(Ok(names)) if !names.is_empty() => names,
        // A scheduler that has failed must remain replaceable.
        _ => return Ok(()),
    };
    let missing = store.missing_copies().await?;
    let count = names.iter().filter(|it| missing.contains_key(*it)).count();
    if count == 0 {
        return Ok(());
    }
    store.repair_now.notify_one();
    Err(unavailable(format!(
        "{} must first copy {count} of the files on {peer}; if this lasts, enlarge its volume",
        store.peers.name
    )))
}

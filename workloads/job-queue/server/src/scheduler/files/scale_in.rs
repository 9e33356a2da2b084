//! Delays the removal of a scheduler until the leader, which stays, has a copy of all its files.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use quorate_job_queue_core::file_copies::Listing;
use quorate_wire::{ConfiguredMember, Suffrage};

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
        require_copies(&store, &member).await?;
    }
    Ok(next.run(request).await)
}

async fn require_copies(store: &FileStore, member: &ConfiguredMember) -> Result<()> {
    let (own, peer) = (&store.peers.name, &member.name);
    let listing = match tokio::time::timeout(LIST_TIMEOUT, store.peers.names(peer)).await {
        Ok(Ok(names)) if names.is_empty() => return Ok(()),
        Ok(Ok(names)) => Listing::Answered(names),
        // Every upload is on a majority of the voters, so a join that failed can be undone.
        _ if member.suffrage == Suffrage::Learner => return Ok(()),
        Ok(Err(_)) | Err(_) => Listing::Silent,
    };
    let mut missing: BTreeSet<_> = store.missing_copies().await?.into_keys().collect();
    if matches!(listing, Listing::Silent) && !missing.is_empty() {
        for name in store.shared_names().await? {
            missing.remove(&name);
        }
    }
    let count = listing.at_risk(&missing);
    if count == 0 {
        return Ok(());
    }
    store.repair_now.notify_one();
    Err(unavailable(match listing {
        Listing::Answered(_) => format!(
            "{own} must first copy {count} of the files on {peer}; if this lasts, enlarge its volume"
        ),
        Listing::Silent => format!(
            "{peer} does not answer, and may have the last copy of {count} files that {own} lacks; \
             bring it back, or delete its volume claim and its pod to give them up"
        ),
    }))
}

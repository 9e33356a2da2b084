//! What the operator changes beside the group itself: how many shards there shall be, and who is a primary.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::routing::post;
use axum::{Json, Router};
use http::Method;
use quorate_cache_core::cluster::{Layout, Map};
use quorate_group::{GroupAccess, GroupHandle, problems};
use quorate_node::http::body;
use quorate_node::http::problem::{Refusal, bad_request, busy, no_such_method};
use quorate_wire::cache::{CacheLayout, ShareOut};
use quorate_wire::{GiveWay, GroupStatus, Role};
use tokio::sync::{Notify, mpsc, watch};

use super::Standing;

/// No such body comes near this.
const MAX_BODY_BYTES: usize = 4096;
const LIMIT_NAME: &str = "the size of such a body";
const PATIENCE: Duration = Duration::from_secs(10);

/// Where what is wanted goes.
pub struct Shares {
    /// Whether this member's controller decides.
    pub group: GroupHandle,
    /// To the controller.
    pub wants: mpsc::Sender<Layout>,
    /// To the data thread.
    pub gives_way: Arc<Notify>,
    /// What the member knows of the map.
    pub standing: watch::Receiver<Standing>,
}

impl Shares {
    /// Routes of the admin listener.
    pub fn routes(self) -> Router {
        let method = |method: Method| async move { no_such_method(method.as_str()) };
        Router::new()
            .route("/admin/layout", post(share_out).fallback(method))
            .route("/admin/failover", post(give_way).fallback(method))
            .route("/admin/give-way", post(give_way).fallback(method))
            .with_state(Arc::new(self))
    }

    fn leads(&self) -> bool {
        let status: Option<GroupStatus> = self.group.status();
        status.is_some_and(|status| status.role == Role::Leader)
    }
}

async fn share_out(
    State(shares): State<Arc<Shares>>,
    request: Request,
) -> Result<Json<CacheLayout>, Refusal> {
    let wanted: ShareOut = body::json(request, PATIENCE, MAX_BODY_BYTES, LIMIT_NAME).await?;
    if wanted.shards == 0 {
        return Err(bad_request("shards", "There must be one."));
    }
    if !shares.leads() {
        return Err(problems::no_leader(None));
    }
    let layout = Layout {
        generation: wanted.generation,
        shards: wanted.shards,
        replicas: wanted.replicas,
    };
    let sent = shares.wants.try_send(layout);
    sent.map_err(|_| busy("an earlier layout is being decided on"))?;
    Ok(Json(told(&shares.standing.borrow().map)))
}

async fn give_way(
    State(shares): State<Arc<Shares>>,
    request: Request,
) -> Result<Json<GiveWay>, Refusal> {
    let asked = body::json(request, PATIENCE, MAX_BODY_BYTES, LIMIT_NAME).await?;
    shares.gives_way.notify_one();
    Ok(Json(asked))
}

/// A map as the operator reads it.
pub fn told(map: &Map) -> CacheLayout {
    let few = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    CacheLayout {
        generation: map.layout.generation,
        shards: few(map.shards.len()),
        misplaced_slots: few(map.misplaced()),
        needed: map.needed(),
        settled: map.is_settled(),
    }
}

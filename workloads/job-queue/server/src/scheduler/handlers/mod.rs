//! The handlers of the HTTP API, by subject.

mod capacity;
mod crons;
mod dispatch;
mod jobs;
mod records;
mod workflows;

use std::sync::Arc;

use utoipa_axum::router::OpenApiRouter;

use super::handle::Handle;

/// The routes that only the leader serves.
pub(super) fn routes() -> OpenApiRouter<Arc<Handle>> {
    jobs::routes()
        .merge(workflows::routes())
        .merge(crons::routes())
        .merge(capacity::routes())
        .merge(records::routes())
}

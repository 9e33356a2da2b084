//! Loads a new leader's state on a thread of its own, so that the controller can renew leases.

use std::sync::Arc;
use std::time::Instant;

use quorate_job_queue_core::controller::{Event, Loader};

use super::handle::Handle;

pub(super) async fn load(handle: Arc<Handle>, loader: Loader) {
    let epoch = loader.epoch();
    let progress = loader.progress();
    let started = Instant::now();
    handle.load_progress.send_replace(Some(progress.clone()));
    let Ok(result) = tokio::task::spawn_blocking(move || loader.run()).await else {
        // The runtime is shutting down.
        return;
    };
    handle.load_progress.send_replace(None);
    handle.metrics.loaded_rows.inc_by(progress.rows());
    let state = result.map_err(|error| handle.on_read_error(error)).ok();
    if let Some(state) = &state {
        tracing::info!(
            epoch,
            jobs = state.rows().jobs.len(),
            seconds = started.elapsed().as_secs_f64(),
            "taking over as the leader"
        );
    }
    // The controller may have stopped.
    _ = handle.events.send(Event::Loaded(state)).await;
}

//! Runs the coordinator beside the metadata group, and serves the operator's `POST /admin/job`.

use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::{Request, State};
use quorate_member_runtime::metadata::{MetadataGroup, QUEUE_CAPACITY};
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{ApiError, bad_request, busy};
use quorate_server_base::http::route_table::RouteTable;
use quorate_stream_processor_core::coordinator::{Event, Output};
use quorate_stream_processor_core::{Config, Coordinator, Input, Machine};
use quorate_wire::stream_processor::{
    CHECKPOINT_INTERVAL_MS, Job, JobStatus, MAX_MEMBERS, MAX_SQL_BYTES,
};
use tokio::sync::{mpsc, watch};

use crate::handle::Handle;
use crate::http::unavailable;
use crate::transport::Links;

const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// JSON needs up to six bytes for one of the script's.
const MAX_BODY_BYTES: usize = 8 * MAX_SQL_BYTES;

#[derive(Clone)]
pub struct CoordinatorHandle {
    pub events: mpsc::Sender<Event>,
    /// `None` unless this member is the active coordinator.
    pub status: watch::Receiver<Option<JobStatus>>,
}

/// The coordinator has its own `links`, so that its messages do not wait behind rows.
pub fn start(
    group: &mut MetadataGroup<Machine>,
    config: Config,
    mut links: Links,
    worker: Handle,
) -> CoordinatorHandle {
    let (events, inbox) = mpsc::channel(QUEUE_CAPACITY);
    let (publisher, status) = watch::channel(None::<JobStatus>);
    let (name, origin) = (config.name.clone(), Instant::now());
    let on_output = move |output| {
        match output {
            Output::Send(to, message) if to == name => worker.input(Input::Message(message)),
            Output::Send(to, message) => links.send(to, message),
            Output::Restarting(reason) => {
                tracing::info!(reason, "starting from the last checkpoint")
            }
            Output::Status(status) => {
                if let Some(status) = &status {
                    log_changes(publisher.borrow().as_ref(), status);
                }
                publisher.send_replace(status.map(|it| *it));
            }
        }
        None
    };
    group.spawn_controller(
        Coordinator::new(config),
        move || origin.elapsed(),
        inbox,
        on_output,
    );
    CoordinatorHandle { events, status }
}

fn log_changes(old: Option<&JobStatus>, new: &JobStatus) {
    if old.map(|it| it.phase) != Some(new.phase) {
        tracing::info!(attempt = new.attempt, "the job is {:?}", new.phase);
    }
    for problem in &new.problems {
        if old
            .iter()
            .flat_map(|it| &it.problems)
            .all(|it| it.code != problem.code)
        {
            tracing::warn!(
                code = problem.code,
                cause = problem.message,
                "the job has a problem"
            );
        }
    }
}

pub fn table() -> RouteTable<CoordinatorHandle> {
    RouteTable::default().post("/admin/job", configure)
}

async fn configure(
    State(coordinator): State<CoordinatorHandle>,
    request: Request,
) -> Result<Json<()>, ApiError> {
    let job: Job = body::json(request, BODY_TIMEOUT, MAX_BODY_BYTES, "this route").await?;
    for (field, value, range) in [
        ("replicas", job.replicas.into(), 1..=MAX_MEMBERS as u64),
        (
            "standbyCopies",
            job.standby_copies.into(),
            0..=MAX_MEMBERS as u64,
        ),
        (
            "checkpointIntervalMs",
            job.checkpoint_interval_ms,
            CHECKPOINT_INTERVAL_MS.range(),
        ),
    ] {
        if !range.contains(&value) {
            return Err(bad_request(
                field,
                format!("It must be {} to {}.", range.start(), range.end()),
            ));
        }
    }
    if coordinator.status.borrow().is_none() {
        return Err(unavailable(
            "Send this request to the metadata group's leader.",
        ));
    }
    let queued = coordinator.events.try_send(Event::Configure(job.into()));
    queued
        .map(Json)
        .map_err(|_| busy("the coordinator's queue is full"))
}

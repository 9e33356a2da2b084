//! Follows the log of a job's Pod.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::LogParams;
use quorate_job_queue_core::log_buffer::LogBuffer;
use tokio_util::task::AbortOnDropHandle;

use crate::log_stream::LogCursor;
use crate::pod_status::CONTAINER;

const RETRY_DELAY: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct PodLog {
    buffer: Arc<Mutex<LogBuffer>>,
    cursor: Arc<tokio::sync::Mutex<LogCursor>>,
    reader: Option<AbortOnDropHandle<()>>,
    /// Whether the reader started after the container had ended.
    is_final: bool,
}

fn lock(buffer: &Mutex<LogBuffer>) -> MutexGuard<'_, LogBuffer> {
    buffer.lock().unwrap_or_else(PoisonError::into_inner)
}

impl PodLog {
    pub fn buffer(&self) -> MutexGuard<'_, LogBuffer> {
        lock(&self.buffer)
    }

    /// Keeps a reader running. Returns true when the whole log has been read, or cannot be.
    pub fn follow(&mut self, api: &Api<Pod>, name: &str, has_ended: bool) -> bool {
        let is_idle = self
            .reader
            .as_ref()
            .is_none_or(AbortOnDropHandle::is_finished);
        if is_idle && !self.is_final {
            self.is_final = has_ended;
            let (api, name, buffer) = (api.clone(), name.to_owned(), self.buffer.clone());
            let cursor = self.cursor.clone();
            self.reader = Some(AbortOnDropHandle::new(tokio::spawn(async move {
                let mut cursor = cursor.lock().await;
                if let Err(error) = read(&api, &name, !has_ended, &mut cursor, &buffer).await {
                    tracing::warn!(%error, pod = name, "cannot read the log");
                    if !has_ended {
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                }
            })));
            return false;
        }
        is_idle
    }
}

async fn read(
    api: &Api<Pod>,
    name: &str,
    follow: bool,
    cursor: &mut LogCursor,
    buffer: &Mutex<LogBuffer>,
) -> std::io::Result<()> {
    let parameters = LogParams {
        container: Some(CONTAINER.into()),
        follow,
        timestamps: true,
        ..LogParams::default()
    };
    let response = api
        .log_stream(name, &parameters)
        .await
        .map_err(std::io::Error::other)?;
    cursor
        .read(response, |bytes| lock(buffer).push(bytes))
        .await
}

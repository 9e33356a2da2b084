//! The log of one pod.

use std::io;

use futures::StreamExt;
use http::Method;
use quorate_local::{LogOptions, StateDir, stream_log};
use serde_json::Value;
use tokio::time::timeout;

use crate::client::ResourceClient;
use crate::container::container_name;
use crate::error::ClientError;
use crate::query::{Query, encode, metadata};
use crate::transport::{Chunks, REQUEST_TIMEOUT};

/// A log that is open for reading.
pub struct PodLog {
    chunks: Chunks,
    /// The error if a chunk is overdue. `None` for a followed log, which may pause for any time.
    timeout_error: Option<ClientError>,
}

impl PodLog {
    /// Reads the log into `sink`, chunk by chunk. An error of `sink` ends it.
    pub async fn read(
        mut self,
        mut sink: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), ClientError> {
        loop {
            let chunk = match timeout(REQUEST_TIMEOUT, self.chunks.next()).await {
                Ok(Some(chunk)) => chunk?,
                Ok(None) => return Ok(()),
                Err(_) => match self.timeout_error {
                    Some(error) => return Err(error),
                    None => continue,
                },
            };
            sink(&chunk).map_err(|error| {
                ClientError::Connection(format!("cannot write the log: {error}"))
            })?;
        }
    }
}

impl ResourceClient {
    /// Reads a pod's log into `sink`, chunk by chunk. [`Self::follow_logs`] also outlasts restarts.
    ///
    /// # Errors
    /// 400 if the container has not started or has no previous run. An error of `sink` ends it too.
    pub async fn logs(
        &self,
        namespace: &str,
        pod: &str,
        options: &LogOptions,
        sink: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), ClientError> {
        let log = self.open_log(namespace, pod, options).await?;
        log.read(sink).await
    }

    /// The first half of [`Self::logs`], so that a caller can wait for several pods at once.
    pub async fn open_log(
        &self,
        namespace: &str,
        pod: &str,
        options: &LogOptions,
    ) -> Result<PodLog, ClientError> {
        let query = Query::of("pods", Some(namespace)).name(pod);
        let (chunks, timeout_error) = match (self.state_dir(), self.list(&query).await?.pop()) {
            // The log of a deleted pod stays readable.
            (Some(dir), found) if found.is_some() || dir.log(namespace, pod).exists() => {
                match &found {
                    Some(pod) => _ = container_name(pod, options.container.as_deref())?,
                    None if options.container.is_some() => {
                        return Err(ClientError::not_found(query.not_found()));
                    }
                    None => {}
                }
                let overdue = ClientError::Connection("reading the log's file timed out".into());
                (local_log(dir, namespace, pod, options)?, overdue)
            }
            (None, Some(pod)) => (
                self.container_log(&pod, options, false).await?,
                silent_node(&pod),
            ),
            _ => return Err(ClientError::not_found(query.not_found())),
        };
        Ok(PodLog {
            chunks,
            timeout_error: (!options.follow).then_some(timeout_error),
        })
    }

    /// Opens the log of a container on Kubernetes.
    pub(crate) async fn container_log(
        &self,
        pod: &Value,
        options: &LogOptions,
        timestamps: bool,
    ) -> Result<Chunks, ClientError> {
        let container = container_name(pod, options.container.as_deref())?;
        let mut path = format!(
            "{}/log?container={}&follow={}&previous={}&timestamps={timestamps}",
            Query::of("pods", Some(metadata(pod, "namespace")))
                .object_path(metadata(pod, "name"))?,
            encode(container),
            options.follow,
            options.previous
        );
        path.extend(options.tail.map(|lines| format!("&tailLines={lines}")));
        path.extend(options.since.map(|time| format!("&sinceTime={time:.0}")));
        let response = timeout(REQUEST_TIMEOUT, self.response(Method::GET, &path, None)).await;
        let response = response.map_err(|_| silent_node(pod))??;
        self.successful_body(&Method::GET, &path, response).await
    }
}

/// The timeout of a log. The API server has served the pod, and only relays the log from its node.
fn silent_node(pod: &Value) -> ClientError {
    let node = pod["spec"]["nodeName"].as_str().unwrap_or_default();
    let message = format!(
        "no response from its node {node} within {} s; see `kubectl get node {node}`",
        REQUEST_TIMEOUT.as_secs()
    );
    ClientError::Refused { code: 504, message }
}

/// Reads a local pod's log from its file.
pub(crate) fn local_log(
    dir: &StateDir,
    namespace: &str,
    pod: &str,
    options: &LogOptions,
) -> Result<Chunks, ClientError> {
    let convert = |error: io::Error| ClientError::Refused {
        code: if error.kind() == io::ErrorKind::NotFound {
            400
        } else {
            500
        },
        message: error.to_string(),
    };
    let chunks = stream_log(dir, namespace, pod, options).map_err(convert)?;
    Ok(chunks
        .map(move |chunk| chunk.map(Into::into).map_err(convert))
        .boxed())
}

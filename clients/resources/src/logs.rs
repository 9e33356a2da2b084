//! The log of one pod.

use std::io;

use futures::StreamExt;
use http::Method;
use quorate_local::{LogOptions, StateDir, stream_log};
use serde_json::Value;

use crate::client::ResourceClient;
use crate::container::container_name;
use crate::error::ClientError;
use crate::query::{Query, encode, metadata};
use crate::transport::Chunks;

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
        mut sink: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), ClientError> {
        let query = Query::of("pods", Some(namespace)).name(pod);
        let mut chunks = match (self.state_dir(), self.list(&query).await?.pop()) {
            // The log of a deleted pod stays readable.
            (Some(dir), found) if found.is_some() || dir.log(namespace, pod).exists() => {
                match &found {
                    Some(pod) => _ = container_name(pod, options.container.as_deref())?,
                    None if options.container.is_some() => {
                        return Err(ClientError::not_found(query.not_found()));
                    }
                    None => {}
                }
                local_log(dir, namespace, pod, options)?
            }
            (None, Some(pod)) => self.container_log(&pod, options, false).await?,
            _ => return Err(ClientError::not_found(query.not_found())),
        };
        loop {
            let chunk = if options.follow {
                chunks.next().await
            } else {
                self.timed(chunks.next()).await?
            };
            let Some(chunk) = chunk else { return Ok(()) };
            sink(&chunk?).map_err(|error| {
                ClientError::Connection(format!("cannot write the log: {error}"))
            })?;
        }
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
        self.send(Method::GET, &path, None).await
    }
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

//! The backend's settings.

use std::path::PathBuf;

/// What the backend needs to know about its scheduler.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The JobQueue's UID.
    pub cluster: String,
    /// The image of the containers that transfer files.
    pub staging_image: Option<String>,
    /// The URL at which Pods reach the HTTP API.
    pub client_url: Option<String>,
    /// The CA certificate for `client_url`.
    pub ca_file: Option<PathBuf>,
    /// Holds the logs of running Pods. The backend empties it when it starts.
    pub spool_dir: PathBuf,
}

impl Config {
    /// Reads the file each time, because the CA is rotated.
    pub(crate) fn ca(&self) -> Option<String> {
        std::fs::read_to_string(self.ca_file.as_ref()?)
            .inspect_err(|error| tracing::warn!(%error, "cannot read the CA certificate for Pods"))
            .ok()
    }
}

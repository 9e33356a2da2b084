//! Loads and reloads the file of names that open the peer and admin ports.

use std::path::Path;

use quorate_certificates::AllowedPeers;
use tokio::sync::watch;

use super::TlsError;
use crate::watched_file::WatchedFile;

/// Reads the file, and follows its valid changes. Requires a tokio runtime.
pub(super) fn follow(path: &Path) -> Result<watch::Receiver<AllowedPeers>, TlsError> {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string());
    let (sender, receiver) = watch::channel(parse(path, text)?);
    let mut file = WatchedFile::new(path.to_owned());
    tokio::spawn(async move {
        loop {
            let text = file.next().await;
            match parse(file.path(), text) {
                Ok(allowed) => drop(sender.send_replace(allowed)),
                Err(error) => tracing::warn!(%error, "the previous allowed peers stay in use"),
            }
        }
    });
    Ok(receiver)
}

fn parse(path: &Path, text: Result<String, String>) -> Result<AllowedPeers, TlsError> {
    text.and_then(|text| serde_json::from_str(&text).map_err(|error| error.to_string()))
        .map_err(|cause| TlsError::AllowedPeers {
            file: path.to_owned(),
            cause,
        })
}

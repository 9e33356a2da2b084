//! A cluster member's availability zone, from a setting or from a file that may be filled only after the process has started.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The wait is bounded so that a member also starts while the operator, which supplies the zone, is down.
const TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// File content for "there is no zone". An empty file means "not known yet".
const NO_ZONE: &str = "-";

/// The settings of a kind that places replicas by zone.
#[derive(Clone, Debug, clap::Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ZoneSettings {
    /// Zone of the member, for replica placement; empty if unknown
    #[arg(long, default_value = "")]
    pub zone: String,
    /// File with the zone, or `-` for none, read if --zone is empty; the start waits up to 15 s while the file is empty
    #[arg(long)]
    pub zone_file: Option<PathBuf>,
}

impl ZoneSettings {
    /// Sets an empty `zone` from the file. It stays empty if there is no zone.
    pub async fn resolve(&mut self, stop: &CancellationToken) -> anyhow::Result<()> {
        if let Some(file) = self.zone_file.as_deref().filter(|_| self.zone.is_empty()) {
            let zone = stop.run_until_cancelled(wait_for(file, TIMEOUT)).await;
            self.zone = zone.transpose()?.unwrap_or_default();
        }
        Ok(())
    }
}

async fn wait_for(file: &Path, timeout: Duration) -> anyhow::Result<String> {
    let deadline = Instant::now() + timeout;
    loop {
        let content = tokio::fs::read_to_string(file).await;
        let content = content.with_context(|| {
            let file = file.display();
            format!("zone-file: cannot read {file}; correct the path, or set --zone instead")
        })?;
        match content.trim() {
            "" if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            "" => {
                tracing::warn!(
                    file = %file.display(),
                    "the zone file is still empty: starting without a zone; check that the operator runs, then restart this member"
                );
                return Ok(String::new());
            }
            NO_ZONE => return Ok(String::new()),
            zone => {
                tracing::info!(zone, "read the zone file");
                return Ok(zone.to_owned());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn resolve(
        zone: &str,
        file: Option<&Path>,
        stop: &CancellationToken,
    ) -> anyhow::Result<String> {
        let mut settings = ZoneSettings {
            zone: zone.into(),
            zone_file: file.map(Path::to_owned),
        };
        settings.resolve(stop).await?;
        Ok(settings.zone)
    }

    #[tokio::test]
    async fn the_setting_wins_and_an_empty_file_is_waited_for() {
        let folder = tempfile::tempdir().unwrap();
        let (file, stop) = (folder.path().join("zone"), CancellationToken::new());
        assert_eq!(resolve("a", Some(&file), &stop).await.unwrap(), "a");
        assert_eq!(resolve("", None, &stop).await.unwrap(), "");
        let missing = resolve("", Some(&file), &stop).await.unwrap_err();
        assert!(missing.to_string().starts_with("zone-file: cannot read"));

        std::fs::write(&file, "").unwrap();
        assert_eq!(wait_for(&file, POLL_INTERVAL).await.unwrap(), "");
        let (zone, ()) = tokio::join!(resolve("", Some(&file), &stop), async {
            sleep(2 * POLL_INTERVAL).await;
            std::fs::write(&file, "b\n").unwrap();
        });
        assert_eq!(zone.unwrap(), "b");

        std::fs::write(&file, NO_ZONE).unwrap();
        assert_eq!(resolve("", Some(&file), &stop).await.unwrap(), "");
    }
}

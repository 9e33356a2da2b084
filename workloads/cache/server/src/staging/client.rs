//! Reads the operator's staging file, and connects to the staging pod that it names.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_member_runtime::Member;
use quorate_server_base::conn;
use quorate_server_base::dial::Dialler;
use quorate_server_base::tls::Tls;
use serde::Deserialize;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::connection::{Connection, Direction, Request};
use crate::cluster::forwarder::into_tcp;
use crate::settings::{MemberSettings, Mode};

pub const POLL_INTERVAL: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// It is beside the configuration file. A setting with its path would change the pod template, and
/// that restart would lose the keys.
const FILE: &str = "staging.json";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StagingFile {
    pub(super) direction: Direction,
    /// Identifies the staging pod's volume.
    pub volume: String,
    address: String,
    /// Set if the staging pod has TLS. It has the members' certificate, which lacks its own name.
    server_name: Option<String>,
}

#[derive(Clone)]
pub struct StagingClient {
    path: PathBuf,
    dialler: Dialler,
    tls: Option<Arc<Tls>>,
    cluster: String,
    shard: u16,
    pub(super) stop: CancellationToken,
}

impl StagingClient {
    /// `None` in mode Cluster, and if the operator has not started this member.
    pub fn new(member: &Member, settings: &MemberSettings) -> Option<Self> {
        Some(Self {
            path: PathBuf::from(std::env::var_os("QUORATE_CONFIG")?).with_file_name(FILE),
            dialler: Dialler {
                from: settings.common.bind_address,
                resolver: Arc::clone(&member.resolver),
                tls: None,
                timeout: CONNECT_TIMEOUT,
            },
            tls: member.info.tls.clone(),
            cluster: settings.common.cluster.clone(),
            shard: match settings.mode {
                Mode::Standalone => settings.common.name.rsplit_once('-')?.1.parse().ok()?,
                // Any member may become the first primary, so each of them loads the keys.
                Mode::Replicated => 0,
                Mode::Cluster => return None,
            },
            stop: member.stop.clone(),
        })
    }

    /// The file, while there is a staging pod.
    pub(super) async fn file(&self) -> Result<Option<StagingFile>> {
        match tokio::fs::read(&self.path).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => serde_json::from_slice(&read.context(FILE)?)
                .map(Some)
                .context(FILE),
        }
    }

    /// Connects, and sends the request.
    pub(super) async fn connect(
        &self,
        file: &StagingFile,
        direction: Direction,
    ) -> Result<Connection> {
        let mut stream = self.dialler.dial(&file.address).await?;
        if let Some(name) = &file.server_name {
            stream = conn::connect(into_tcp(stream), self.tls.as_ref(), name).await?;
        }
        let request = Request {
            cluster: self.cluster.clone(),
            direction,
            shard: self.shard,
            downloads_at_start: true,
        };
        let mut connection = Connection::new(stream, self.stop.clone());
        spawn_blocking(move || connection.write_request(&request).map(|()| connection)).await?
    }
}

//! The staging pod. It keeps one snapshot per shard on its volume, and loads none of them.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use anyhow::{Context, Result, ensure};
use quorate_member_runtime::{Acceptor, Incoming, Member};
use quorate_server_base::conn::ClientAuth;
use quorate_server_base::health::StatusSource;
use quorate_server_base::member_info::MemberInfo;
use quorate_wire::cache::{MAX_MEMBERS, SNAPSHOT_FAILED};
use quorate_wire::{MemberProblem, MemberStatus};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::client::POLL_INTERVAL;
use super::connection::{Connection, Direction};
use crate::persistence::{Record, SnapshotFolder};
use crate::settings::MemberSettings;

struct StagingServer {
    info: MemberInfo,
    /// A folder per shard. The lock keeps a repeated upload apart from the abandoned one.
    folders: Vec<RwLock<PathBuf>>,
    /// Why the latest transfer failed.
    error: Mutex<Option<String>>,
    stop: CancellationToken,
}

/// Runs until the stop signal.
pub async fn run(member: &Member, settings: &MemberSettings) -> Result<()> {
    let data_dir = settings
        .data_dir
        .as_ref()
        .context("staging needs data-dir")?;
    let folders =
        (0..MAX_MEMBERS).map(|shard| RwLock::new(data_dir.join(format!("shard-{shard}"))));
    let server = Arc::new(StagingServer {
        info: member.info.clone(),
        folders: folders.collect(),
        error: Mutex::default(),
        stop: member.stop.clone(),
    });
    let listener = member.bind("bus", settings.bus_port).await?;
    member.serve_health(member.bind_health().await?, Arc::clone(&server));
    let acceptor = Acceptor {
        client_auth: ClientAuth::Required,
        ..Acceptor::new("bus", listener, member.info.tls.clone(), MAX_MEMBERS)
    };
    let service = async {
        let serve = |incoming| Arc::clone(&server).serve(incoming);
        acceptor.run(member.stop.cancelled(), serve).await;
        anyhow::Ok(())
    };
    let heartbeat = async {
        loop {
            member.heartbeat.touch();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    member.serve(service, heartbeat).await
}

impl StagingServer {
    async fn serve(self: Arc<Self>, incoming: Incoming) -> io::Result<()> {
        let connection = Connection::new(incoming.handshake().await?, self.stop.clone());
        spawn_blocking(move || {
            let error = self
                .transfer(connection)
                .err()
                .map(|error| format!("{error:#}"));
            if error.is_some() {
                tracing::warn!(error, "a transfer failed");
            }
            *self.error.lock().unwrap_or_else(PoisonError::into_inner) = error;
        })
        .await?;
        Ok(())
    }

    fn transfer(&self, mut connection: Connection) -> Result<()> {
        let request = connection.read_request()?;
        ensure!(
            request.cluster == self.info.cluster,
            "the peer belongs to another cluster"
        );
        let folder = self
            .folders
            .get(usize::from(request.shard))
            .context("there is no such shard")?;
        if request.direction == Direction::Upload {
            let path = folder.write().unwrap_or_else(PoisonError::into_inner);
            SnapshotFolder::create(path.clone())?
                .replace(&self.stop, |sink| connection.read_records(sink))?;
            return connection.confirm();
        }
        let path = folder.read().unwrap_or_else(PoisonError::into_inner);
        let snapshot = SnapshotFolder::create(path.clone())?.latest(&self.stop)?;
        connection.write_records(|sink| match snapshot {
            Some(snapshot) => snapshot
                .read(|records| records.iter().try_for_each(|(key, value)| sink(key, value))),
            // The shard is new, or its member was not running.
            None => Record::Header { tier_bytes: 0 }.write(sink),
        })
    }
}

impl StatusSource for StagingServer {
    fn status(&self) -> MemberStatus {
        let mut status = self.info.status(String::new(), true);
        let error = self.error.lock().unwrap_or_else(PoisonError::into_inner);
        status
            .problems
            .extend(error.clone().map(|message| MemberProblem {
                code: SNAPSHOT_FAILED.into(),
                message,
            }));
        status
    }

    fn readiness(&self) -> Result<(), String> {
        Ok(())
    }
}

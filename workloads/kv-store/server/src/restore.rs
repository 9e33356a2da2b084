//! Drives a [restore](quorate_kv_store_core::restore): checks the backup, and then loads it on
//! whichever member leads the metadata group.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use quorate_kv_store_core::api::Error;
use quorate_kv_store_core::level;
use quorate_kv_store_core::node::NodeStatus;
use quorate_kv_store_core::placement::finish_restore;
use quorate_kv_store_core::range::{Request, Response};
use quorate_kv_store_core::restore::{Load, LoadStep, RestorePlan, RestoreStatus};
use quorate_member_runtime::backup::{Backup, Backups, RESTORING};
use quorate_multi_raft_core::{Import, Reply, metadata};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::backup::call_blocking;
use crate::handle::Handle;

/// Longer than the node takes to publish its status.
const RESTART_DELAY: Duration = Duration::from_millis(300);
const RETRY_DELAY: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Reads the whole backup, so that a damaged one is refused while the volumes are still empty, and
/// creates the store that will load it.
pub(crate) fn prepare(
    backups: &Backups,
    backup: &Backup,
    import: &mut Import<'_>,
    range_bytes: u64,
) -> Result<()> {
    let _progress = backups.show_progress("verifying a backup", backup);
    // Versions grow by less than one per microsecond, so the original cluster has not reached this.
    let version = SystemTime::UNIX_EPOCH.elapsed()?.as_micros().try_into()?;
    let mut plan = RestorePlan::new(range_bytes, version);
    backup.read(|records| Ok(plan.check(records)?))?;
    import.start_at_level(level::MIN)?;
    for (group, rows) in plan.finish(backup.identity()) {
        import.write_group(group, rows)?;
    }
    Ok(())
}

/// Sends a backup's records to the last range.
#[derive(Clone)]
pub(crate) struct Loader {
    pub backups: Backups,
    pub store: Handle,
    pub groups: quorate_multi_raft::Handle,
    pub status: watch::Receiver<Arc<NodeStatus>>,
    pub range_timeout: Duration,
}

impl Loader {
    /// Loads whenever this member is the loader of a restore. Returns once the node has stopped.
    pub async fn run(mut self) {
        while self.status.wait_for(|it| own(it).is_some()).await.is_ok() {
            let loader = self.clone();
            let result = spawn_blocking(move || loader.load()).await;
            if let Err(error) = result.map_err(Into::into).flatten()
                && self.restore().is_some()
            {
                self.backups.report_restore_error(&error);
                sleep(RETRY_DELAY).await;
            }
            sleep(RESTART_DELAY).await;
            if self.restore().is_none() {
                self.backups.clear_restore_error();
            }
        }
    }

    fn restore(&self) -> Option<RestoreStatus> {
        own(&self.status.borrow()).cloned()
    }

    /// Continues at the last range's position. It may return before the end, to be called again.
    fn load(&self) -> Result<()> {
        let Some(RestoreStatus { backup: wanted, .. }) = self.restore() else {
            return Ok(());
        };
        let Some(mut load) = Load::resume(self.send(&Load::first_request())?)? else {
            return self.finish(&wanted);
        };
        let backup = self.open(&wanted)?;
        let _progress = self.backups.show_progress(RESTORING, &backup);
        let mut reader = backup.read_from(load.offset())?;
        tracing::info!(backup = wanted, offset = load.offset(), "loading a backup");
        loop {
            match load.next_step(self.restore().as_ref()) {
                LoadStep::Read => {
                    load.on_block(reader.next_block()?.map(|it| (it.offset, it.records)))?
                }
                LoadStep::Send(request) => {
                    load.on_response(self.send(&request)?)?;
                    self.backups.clear_restore_error();
                }
                LoadStep::Wait => std::thread::sleep(POLL_INTERVAL),
                LoadStep::Stop => return Ok(()),
            }
        }
    }

    fn open(&self, wanted: &str) -> Result<Backup> {
        let backup = self.backups.open_restore_source();
        let backup = backup.with_context(|| format!("backup {wanted} cannot be read"))?;
        backup.filter(|it| it.identity() == wanted).with_context(|| {
            format!(
                "backup {wanted} is partly restored: name it in spec.restoreFrom, or delete the \
                 resource and its claims to start again"
            )
        })
    }

    fn send(&self, request: &Request) -> Result<Response> {
        match call_blocking(&self.store, request, self.range_timeout) {
            Err(error) if error.downcast_ref() == Some(&Error::ReadOnly) => {
                bail!("a member's volume is full: raise spec.storage.size or spec.replicas")
            }
            response => response,
        }
    }

    fn finish(&self, backup: &str) -> Result<()> {
        let request = self.groups.request(metadata::GROUP, finish_restore());
        let reply = tokio::runtime::Handle::current().block_on(request);
        ensure!(
            matches!(reply, Reply::Outcome { .. }),
            "the metadata group has not recorded the end of the restore: {reply:?}"
        );
        tracing::info!(backup, "loaded a backup into the ranges");
        Ok(())
    }
}

/// The restore that this member loads.
fn own(status: &NodeStatus) -> Option<&RestoreStatus> {
    status.restore.as_ref().filter(|it| it.is_loader)
}

/// Runs `work` except during a restore, which would refuse all its requests.
pub(crate) async fn except_while_restoring<F: Future<Output = ()>>(
    mut status: watch::Receiver<Arc<NodeStatus>>,
    work: impl Fn() -> F,
) {
    loop {
        tokio::select! {
            () = work() => return,
            true = async { status.wait_for(|it| it.restore.is_some()).await.is_ok() } => {}
        }
        // A node that stops publishes a status without a restore.
        let _ = status.wait_for(|it| it.restore.is_none()).await;
    }
}

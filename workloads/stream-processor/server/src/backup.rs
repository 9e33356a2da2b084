//! Savepoints: a backup is a copy of one checkpoint, and a restore starts a new cluster from it.

use std::io;
use std::sync::Arc;

use anyhow::Result;
use axum::Router;
use quorate_member_runtime::backup::{Backups, Sink, Snapshot, restore_route};
use quorate_multi_raft_core::metadata::GROUP;
use quorate_stream_processor_core::savepoint::{Import, Savepoint};
use quorate_stream_processor_core::{Config, Request, Response};

use crate::checkpoints::Checkpoints;
use crate::handle::Handle;

/// `POST /admin/backup` and `POST /admin/restore`.
pub fn routes(
    backups: &Backups,
    raft: &quorate_multi_raft::Handle,
    config: Config,
    worker: Handle,
    checkpoints: Arc<Checkpoints>,
) -> Router {
    let store = Arc::clone(&checkpoints);
    let restore = restore_route(backups, raft, GROUP, move |backup, group| {
        let mut import = Import::new(&config);
        backup.read(|records| {
            Ok(records
                .iter()
                .try_for_each(|(key, value)| import.add(&*store, key, value))?)
        })?;
        Ok(group.write_group(GROUP, import.finish()?)?)
    });
    let snapshot = move || match tokio::runtime::Handle::current()
        .block_on(worker.request(Request::Savepoint))?
    {
        Response::Savepoint(savepoint) => Ok(Export(savepoint, Arc::clone(&checkpoints))),
        _ => unreachable!("a response matches its request"),
    };
    backups.routes(snapshot).merge(restore)
}

struct Export(Savepoint, Arc<Checkpoints>);

impl Snapshot for Export {
    fn partitions(&self) -> (Vec<u16>, u16) {
        (vec![0], 1)
    }

    fn export(self, sink: Sink<'_>) -> Result<()> {
        Ok(self.0.export(&*self.1, &mut |key, value| {
            sink(key, value).map_err(io::Error::other)
        })?)
    }
}

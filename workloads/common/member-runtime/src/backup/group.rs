//! Backup and restore of a Raft group.

use anyhow::{Context, Result, bail};
use axum::routing::post;
use axum::{Json, Router};
use quorate_backup::{Backup, Sink};
use quorate_multi_raft::problems::refused;
use quorate_multi_raft::{GroupAccess, GroupHandle, Handle};
use quorate_multi_raft_core::{GroupId, Import, Refused, Reply, Request, export};
use quorate_server_base::http::problem::ApiError;
use quorate_store::Read;
use quorate_wire::{Bootstrap, MemberState};

use super::service::{Backups, Snapshot, json_body};
use super::surface::RESTORE_ROUTE;

/// A view of a Raft group's state.
pub struct GroupSnapshot(pub Box<dyn Read>, GroupId);

impl Snapshot for GroupSnapshot {
    fn partitions(&self) -> (Vec<u16>, u16) {
        (vec![0], 1)
    }

    fn export(self, sink: Sink<'_>) -> Result<()> {
        export(&*self.0, self.1, sink)
    }
}

/// `POST /admin/backup`, and `POST /admin/restore`, which the operator sends in place of `/admin/bootstrap`.
pub fn group_routes(backups: &Backups, handle: &Handle, group: GroupId) -> Router {
    let access = handle.group(group);
    let routes = backups.routes(move || group_snapshot(&access));
    routes.merge(restore_route(backups, handle, group, |backup, import| {
        backup.read(|records| Ok(import.write(records)?))
    }))
}

/// `POST /admin/restore`. `load` writes a backup into the import that creates `group`, and may block.
pub fn restore_route(
    backups: &Backups,
    handle: &Handle,
    group: GroupId,
    load: impl Fn(&Backup, &mut Import<'_>) -> Result<()> + Clone + Send + Sync + 'static,
) -> Router {
    let (backups, handle) = (backups.clone(), handle.clone());
    let handler = move |request| async move {
        restore(backups, handle, group, &json_body(request).await?, load).map(Json)
    };
    Router::new().route(RESTORE_ROUTE, post(handler))
}

/// A view with every write that was acknowledged before the call, even on a follower.
pub fn group_snapshot(group: &GroupHandle) -> Result<GroupSnapshot> {
    match tokio::runtime::Handle::current().block_on(group.request(Request::Read)) {
        Reply::Ready => Ok(GroupSnapshot(
            group
                .view()?
                .context("the member is installing a snapshot")?,
            group.id(),
        )),
        Reply::Refused(why) => Err(why.into()),
        _ => bail!("the leader did not confirm the read in time"),
    }
}

fn restore(
    backups: Backups,
    handle: Handle,
    group: GroupId,
    request: &Bootstrap,
    load: impl Fn(&Backup, &mut Import<'_>) -> Result<()> + Clone + Send + 'static,
) -> Result<(), ApiError> {
    let status = handle.status().borrow().clone();
    if request.incarnation != status.id.to_string() || request.group != group {
        return Err(refused(
            Refused::Bootstrap(format!("this is member {} of group {group}", status.id)),
            None,
        ));
    }
    if status.state == MemberState::Empty && backups.claim() {
        let load = move |backup: &Backup| handle.import(group, |import| load(backup, import));
        tokio::spawn(async move { backups.restore(load).await });
    }
    Ok(())
}

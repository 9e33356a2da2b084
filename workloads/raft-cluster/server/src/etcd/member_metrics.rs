//! The state of the Raft group and of the store, as the series that etcd's alerts and dashboard
//! use. They do not depend on the etcd port, which a member with a damaged disk does not serve.

use std::time::Duration;

use prometheus::IntGauge;
use quorate_member_runtime::Member;
use quorate_multi_raft::space::FreeSpace;
use quorate_multi_raft::{GroupMetrics, GroupsStatus, Handle};
use quorate_server_base::metrics::{Registrar, Registry};
use quorate_wire::{MemberState, Role};

use super::metric_alias::register as alias;
use crate::GROUP;
use crate::group::Storage;

const UPDATE_INTERVAL: Duration = Duration::from_millis(250);

pub struct MemberMetrics {
    has_leader: IntGauge,
    is_leader: IntGauge,
    is_learner: IntGauge,
    committed: IntGauge,
    applied: IntGauge,
    size_bytes: IntGauge,
    quota_bytes: IntGauge,
}

/// Registers the series, and updates them until the member stops.
pub fn export_member_metrics(
    member: &Member,
    handle: &Handle,
    storage: Option<Storage>,
    reserve_bytes: u64,
) -> anyhow::Result<()> {
    let metrics = MemberMetrics::new(&member.registry, handle.metrics())?;
    let status = handle.status();
    let free_space = member.volume()?.free_space();
    let stop = member.stop.clone();
    tokio::spawn(async move {
        while !stop.is_cancelled() {
            metrics.update_group(&status.borrow());
            if let Some(storage) = &storage {
                metrics.update_space(storage.space.bytes(), *free_space.borrow(), reserve_bytes);
            }
            _ = tokio::time::timeout(UPDATE_INTERVAL, stop.cancelled()).await;
        }
    });
    Ok(())
}

impl MemberMetrics {
    pub fn new(registry: &Registry, group: &GroupMetrics) -> prometheus::Result<Self> {
        register_aliases(registry, group)?;
        let add = Registrar::new(registry, "etcd");
        Ok(Self {
            has_leader: add.gauge("server_has_leader", "1 if this member knows a leader")?,
            is_leader: add.gauge("server_is_leader", "1 if this member is the leader")?,
            is_learner: add.gauge("server_is_learner", "1 if this member is a learner")?,
            // Despite their names, these two are gauges in etcd.
            committed: add.gauge("server_proposals_committed_total", "The commit index")?,
            applied: add.gauge("server_proposals_applied_total", "The applied index")?,
            size_bytes: add.gauge(
                "mvcc_db_total_size_in_bytes",
                "Size of the store's files and write buffers",
            )?,
            quota_bytes: add.gauge(
                "server_quota_backend_bytes",
                "The store's size plus the volume's free space above the reserve",
            )?,
        })
    }

    fn update_group(&self, status: &GroupsStatus) {
        let group = status
            .group(GROUP)
            .filter(|_| status.state == MemberState::Running);
        let has_role = |role: Role| i64::from(group.is_some_and(|it| it.role == role));
        self.has_leader
            .set(i64::from(group.is_some_and(|it| it.leader.is_some())));
        self.is_leader.set(has_role(Role::Leader));
        self.is_learner.set(has_role(Role::Learner));
        if let Some(group) = group {
            self.committed.set(group.commit.cast_signed());
            self.applied.set(group.applied.cast_signed());
        }
    }

    /// The volume takes the place of etcd's quota: the size reaches it when writes are refused.
    fn update_space(&self, size_bytes: u64, free: FreeSpace, reserve_bytes: u64) {
        // A full volume stays read-only until it is some way above the reserve.
        let room = if free.is_full {
            0
        } else {
            free.bytes.saturating_sub(reserve_bytes)
        };
        self.size_bytes.set(size_bytes.cast_signed());
        self.quota_bytes
            .set(size_bytes.saturating_add(room).cast_signed());
    }
}

fn register_aliases(registry: &Registry, group: &GroupMetrics) -> prometheus::Result<()> {
    for (source, name) in [
        (&group.fsync_seconds, "wal_fsync"),
        // As with etcd's backend commit, writes wait for this. RocksDB's flushes are background work.
        (&group.apply_batch_seconds, "backend_commit"),
    ] {
        let name = format!("etcd_disk_{name}_duration_seconds");
        alias(registry, source, &name, &[])?;
    }
    for (source, name, label) in [
        (&group.sent_bytes, "sent_bytes", "To"),
        (&group.received_bytes, "received_bytes", "From"),
        (&group.dropped, "sent_failures", "To"),
    ] {
        let name = format!("etcd_network_peer_{name}_total");
        alias(registry, source, &name, &[label])?;
    }
    let name = "etcd_network_peer_round_trip_time_seconds";
    alias(registry, &group.round_trip_seconds, name, &["To"])?;
    let name = "etcd_server_leader_changes_seen_total";
    alias(registry, &group.leader_changes, name, &[])
}

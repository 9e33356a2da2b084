//! What a Cache primary does at the end of each event-loop iteration: it sends new writes to its replicas, and asks the
//! controller to update the in-sync set or commit a slot migration.

use std::time::Duration;

use super::migrating::Step;
use super::replica_link::SendContext;
use super::{Effect, EngineHandle, Node};
use crate::cluster::bus::ControllerRequest;
use crate::planted::planted;

impl Node {
    /// Sends to replicas and the importing primary, and requests in-sync updates and migration commits.
    pub(super) fn flush_primary(
        &mut self,
        shard: u32,
        epoch: u64,
        now: Duration,
        data: &mut EngineHandle<'_>,
        out: &mut Vec<Effect>,
    ) {
        let is_serving = self.has_lease(now) && !self.is_shutting_down;
        let (Some(primary), Some(state)) = (&mut self.primary, self.map.shard(shard)) else {
            return;
        };
        let context = SendContext {
            history: &self.replication,
            snapshot_chunk_bytes: self.settings.snapshot_chunk_bytes,
            send_window: self.settings.send_window,
            heartbeat_interval: self.settings.renew_interval,
            chunks_per_report: self.settings.chunks_per_report,
            now,
        };
        primary.send_pending(&context, data, is_serving, out);
        if let Some(in_sync) = primary.propose_in_sync(&self.id, &self.map, state, now) {
            let revision = state.revision;
            let sync = ControllerRequest::UpdateInSync {
                shard,
                epoch,
                revision,
                in_sync,
            };
            self.controller.send(sync, &self.settings, out);
        }
        primary.advance_committed();
        let safe = primary.safe_offset(self.replication.backlog.end());
        self.importing.flush(epoch, safe, &self.settings, now, out);
        let (Some(migrating), Some(migration)) = (&mut self.migrating, &state.migration) else {
            return;
        };
        match migrating.advance(&context, data, out) {
            Step::None => {}
            // The injected bug: the source keeps serving the migrating slots.
            Step::StopServing if planted!(SlotsStayOpen) => {}
            Step::StopServing => self.update_served_slots(data),
            Step::Commit { to_epoch } => {
                let finish = ControllerRequest::FinishMigration {
                    shard,
                    epoch,
                    migration: migration.id,
                    to_epoch,
                };
                self.controller.send(finish, &self.settings, out);
            }
        }
    }
}

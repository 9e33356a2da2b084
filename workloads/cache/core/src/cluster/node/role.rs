//! Applies a new cluster map to a Cache node, which may become a primary or a replica, or start a slot migration.

use std::sync::Arc;
use std::time::Duration;

use super::durability::Startup;
use super::migrating::{self, Migrating};
use super::primary::Primary;
use super::shutdown::Handover;
use super::{Effect, EngineHandle, Node, importing};
use crate::cluster::map::{ClusterMap, Role, Shard};
use crate::planted::planted;
use crate::slot::Slots;

impl Node {
    /// Adopts a newer map.
    pub(super) fn update_map(
        &mut self,
        map: Arc<ClusterMap>,
        now: Duration,
        data: &mut EngineHandle<'_>,
        out: &mut Vec<Effect>,
    ) {
        let mut is_newer = map.version > self.map.version;
        if planted!(AdoptsOlderMap) {
            is_newer |= map.version + 1 == self.map.version;
        }
        if !is_newer {
            return;
        }
        if self.map.is_registered(&self.id) && !map.is_registered(&self.id) {
            self.fail(
                "this process was replaced or removed in the cluster map",
                out,
            );
        }
        if self.startup == Startup::Loading {
            self.map = map;
            // Its report depends on the map, and an outdated one makes the shard look beyond recovery.
            if self.damage.is_some() {
                self.controller.renew_now();
            }
            return;
        }
        // The writes so far belong to the old role.
        self.take_journal(data);
        self.replication.backlog.seal();
        let mut stale = self
            .shard()
            .map_or_else(Slots::none, |state| state.slots.clone());
        if map.controller_epoch != self.map.controller_epoch
            && let Some(active) = &map.controller
        {
            // Finding the new controller by timeouts can take longer than the lease lasts.
            let name = &active.id.name;
            self.controller
                .on_active_controller(name, Some(name.clone()), now);
            self.controller.renew_now();
        }
        let role = map.role(&self.id);
        if role != self.role || self.map.version == 0 {
            self.awaits_map_until = Duration::ZERO;
        }
        self.map = map;
        self.check_loaded_keys(role, data);
        if role != self.role {
            self.change_role(role, now, data);
            self.controller.renew_now();
            out.push(Effect::RoleChanged(role));
            // Also drop whatever the previous primary had partly imported.
            stale = Slots::all();
        }
        self.update_migrations(data);
        self.update_served_slots(data);
        if let (Some(primary), Some(state)) = (&mut self.primary, role.shard(&self.map)) {
            primary.update_in_sync(state, &self.id);
            primary.remove_former_replicas(state);
            stale.remove_all(&state.slots);
            if !stale.is_empty() {
                data.engine.drop_slots(&stale);
            }
        }
        for (from, psync) in std::mem::take(&mut self.early_psyncs).into_values() {
            self.handle_replication(&from, psync, now, data);
        }
    }

    /// Tells the engine which slots to serve: none during a snapshot.
    pub(super) fn update_served_slots(&self, data: &mut EngineHandle<'_>) {
        let state = self.shard().filter(|_| self.replication.is_complete);
        let slots = state.map_or_else(Slots::none, |state| {
            migrating::served_slots(state, self.migrating.as_ref())
        });
        data.serve(self.role, &slots);
    }

    /// Updates the importing and migrating state from the map.
    fn update_migrations(&mut self, data: &mut EngineHandle<'_>) {
        let number = self.primary.as_ref().and(self.role.shard_number());
        let is_match =
            |state: &&Shard| state.migration.as_ref().map(|migration| migration.to) == number;
        let mut sources = self
            .map
            .shards
            .iter()
            .filter(|_| number.is_some())
            .filter(is_match);
        let source = sources.next();
        let mut imported = source.and_then(|state| Some(&state.migration.as_ref()?.slots));
        if planted!(ImporterExpiresKeys) {
            imported = None;
        }
        data.engine.set_importing_slots(imported);
        self.importing.set_source(source.and_then(|state| {
            Some(importing::ImportSource {
                id: state.primary.clone()?,
                epoch: state.epoch,
                migration: state.migration.as_ref()?.id,
            })
        }));
        let migration = self.shard().and_then(|state| state.migration.as_ref());
        let to = migration
            .and_then(|migration| Some((migration.id, self.map.shard(migration.to)?.epoch)));
        let is_match = |source: &Migrating| {
            to.is_some_and(|(migration, epoch)| source.is_for(migration, epoch))
        };
        if !self.migrating.as_ref().is_some_and(is_match) {
            self.migrating = None;
        }
    }

    fn change_role(&mut self, role: Role, now: Duration, data: &mut EngineHandle<'_>) {
        let stays =
            role.shard_number().is_some() && role.shard_number() == self.role.shard_number();
        let has_loaded_keys = std::mem::replace(&mut self.startup, Startup::Done) != Startup::Done;
        if !stays && !has_loaded_keys {
            self.replication.is_complete = false;
        }
        if !stays || !matches!(role, Role::Replica { .. }) {
            self.replication.missing = None;
        }
        self.role = role;
        self.log.recovery_sync = None;
        let was_primary = stays && self.primary.is_some();
        self.lease = None;
        self.step_down_until = Duration::ZERO;
        if !self.is_shutting_down {
            self.handover = Handover::Inactive;
        } else if matches!(role, Role::Primary { .. })
            && !was_primary
            && self.handover.since().is_some()
        {
            // A replica may be promoted just before its shutdown times out. Exiting then would cost another failover.
            self.handover.begin(now);
        }
        self.primary = None;
        self.migrating = None;
        if let Role::Primary { epoch, .. } = role {
            // A complete copy is kept however old it is: the controller found none with more.
            if !self.replication.is_complete {
                data.clear();
            }
            if !was_primary || !self.replication.is_complete {
                self.replication.backlog.track_slots(true);
            }
            // Two nodes in epoch 0 may have different keys at the same offset.
            let before = self.replication.position().filter(|it| it.epoch > 0);
            self.replication.enter_epoch(epoch);
            self.replication.is_complete = true;
            let end = self.replication.backlog.end();
            self.primary = Some(Primary::new(&self.settings, before, end, now));
            self.replica.stop();
            return;
        }
        self.replication.backlog.track_slots(false);
        if let Role::Replica { epoch, .. } = role {
            self.replica.begin(epoch);
        } else {
            self.replica.stop();
            data.clear();
        }
    }
}

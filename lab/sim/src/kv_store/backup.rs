//! Takes backups while clients write, and checks that each is complete and splits no batch.

use quorate_kv_store_core::api::{Error, Page};
use quorate_kv_store_core::backup::Export;
use quorate_kv_store_core::node::Input;
use quorate_kv_store_core::range;

use super::state::{BACKUP, Event, RunningBackup, World};
use crate::harness::Phase;
use crate::queue::{micros, ms};

impl World {
    pub(super) fn schedule_backup(&mut self) {
        let delay = ms(self.rng.u64(5..150));
        self.after(delay, Event::Backup);
    }

    pub(super) fn start_backup(&mut self) {
        if self.phase != Phase::Faults {
            return;
        }
        // The operator starts no backup before the store is Ready.
        let Some(at) = self.pick_server().filter(|_| !self.is_restoring()) else {
            return self.schedule_backup();
        };
        self.continue_backup(RunningBackup {
            at,
            export: Export::default(),
            started_at: self.now(),
            since: self.kind.timeline.position(),
            page: Page::default(),
        });
    }

    pub(super) fn on_backup_result(&mut self, result: Result<range::Response, Error>) {
        let mut backup = self.kind.backup.take().expect("only a backup makes calls");
        match result.map(|response| backup.export.on_response(response)) {
            Ok(Ok(entries)) => backup.page.items.extend(
                entries
                    .into_iter()
                    .filter_map(|it| it.record.into_item(it.key)),
            ),
            Ok(Err(error)) => {
                let parameters = &self.kind.parameters;
                let age = self.now() - backup.started_at + parameters.max_skew;
                let may_have_expired = age >= micros(parameters.backup_timeout());
                assert!(
                    parameters.has_failures
                        && (may_have_expired || self.kind.has_stray_backup_request),
                    "availability: a backup fails: {error}"
                );
                return self.schedule_backup();
            }
            Err(_) => {
                self.kind.has_stray_backup_request = true;
                self.counters.add("requests of a backup repeated");
            }
        }
        self.continue_backup(backup);
    }

    fn continue_backup(&mut self, backup: RunningBackup) {
        if let Some(request) = backup.export.request() {
            let (token, peer) = (self.kind.next_token(), self.rng.usize(..self.nodes.len()));
            self.in_progress(BACKUP, [backup.at, peer]);
            self.push_node_input(backup.at, Input::Call { token, request });
            self.kind.backup = Some(backup);
            return;
        }
        self.kind.timeline.check_backup(backup.since, &backup.page);
        self.counters.add("backups checked");
        self.schedule_backup();
    }
}

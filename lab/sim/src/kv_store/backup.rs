//! Takes backups while clients write, and checks that each is complete and splits no batch.

use quorate_kv_store_core::api::{Error, Page, ReadLevel, Scan};
use quorate_kv_store_core::backup::Export;
use quorate_kv_store_core::node::Input;
use quorate_kv_store_core::{keys, range};

use super::state::{BACKUP, Event, RunningBackup, World};
use super::stream;
use crate::harness::Phase;
use crate::queue::ms;

impl World {
    pub(super) fn schedule_backup(&mut self) {
        let delay = ms(self.rng.u64(10..300));
        self.after(delay, Event::Backup);
    }

    pub(super) fn start_backup(&mut self) {
        if self.phase != Phase::Faults {
            return;
        }
        let Some(at) = self.pick_server() else {
            return self.schedule_backup();
        };
        let mut floors = self.kind.oracle.floors.clone();
        // A backup leaves out the eventual writes that are still pending.
        floors
            .values_mut()
            .for_each(|floor| floor.stamps = Default::default());
        self.continue_backup(RunningBackup {
            at,
            export: Export::default(),
            floors,
            page: Page::default(),
        });
    }

    pub(super) fn on_backup_result(&mut self, result: Result<range::Response, Error>) {
        let mut backup = self.kind.backup.take().expect("only a backup makes calls");
        match result.map(|response| backup.export.on_response(response)) {
            Ok(Ok(entries)) => backup.page.items.extend(
                entries
                    .into_iter()
                    .filter(|it| !stream::owns(&it.key))
                    .filter_map(|it| it.record.into_item(it.key)),
            ),
            Ok(Err(error)) => {
                assert!(
                    self.kind.parameters.has_failures,
                    "availability: a backup fails: {error}"
                );
                return self.schedule_backup();
            }
            Err(_) => self.counters.add("requests of a backup repeated"),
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
        let all = Scan {
            start: keys::MIN,
            end: keys::MAX,
            max_items: u32::MAX,
            ..Scan::default()
        };
        self.kind
            .oracle
            .check_page(&all, &backup.page, &backup.floors, ReadLevel::Strong);
        self.kind.backups.push(
            backup
                .page
                .items
                .into_iter()
                .map(|it| (it.key, it.version))
                .collect(),
        );
        self.schedule_backup();
    }

    /// Runs at the end, when the batches that overlapped a backup have their results.
    pub(super) fn check_backups(&mut self) {
        let oracle = &self.kind.oracle;
        for backup in &self.kind.backups {
            for (version, keys) in &oracle.batches {
                let included = keys.iter().find(|key| backup.get(*key) >= Some(version));
                let excluded = keys.iter().find(|key| {
                    backup
                        .get(*key)
                        .map_or_else(|| !oracle.may_be_absent(key), |found| found < version)
                });
                if let (Some(included), Some(excluded)) = (included, excluded) {
                    panic!(
                        "backup: it has version {version} of {included:?} but not of {excluded:?}"
                    );
                }
            }
            self.counters.add("backups checked");
        }
    }
}

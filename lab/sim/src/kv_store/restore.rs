//! A run that begins with a restore. It stands in for the server's import and its loader thread.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_kv_store_core::api::{Batch, Error, Operation, Request, Stamp, Version};
use quorate_kv_store_core::keys::{Class, table_key};
use quorate_kv_store_core::node::Input;
use quorate_kv_store_core::placement::{FIRST_RANGE, finish_restore};
use quorate_kv_store_core::range::{self, Entry, Outcome, Record};
use quorate_kv_store_core::restore::{Load, LoadStep, RestorePlan};
use quorate_kv_store_core::{Machine, level};
use quorate_multi_raft_core::Import;

use super::state::{Event, Loader, Restore, World};
use crate::harness::GROUP;
use crate::queue::{Time, ms};

const BLOCK_RECORDS: usize = 5;
/// The version of every restored key.
const VERSION: Version = 1_000;
const POLL_INTERVAL: Time = ms(10);
const ACCEPTED: &str = "the backup is valid";

fn encode(entries: &[Entry]) -> Vec<(Bytes, Bytes)> {
    let pair = |it: &Entry| (it.key.clone(), it.record.encode_to_vec().into());
    entries.iter().map(pair).collect()
}

impl World {
    /// Makes a backup, whose first keys are those of the random requests.
    pub(super) fn prepare_restore(&mut self, keys: usize) {
        let width = self.kind.parameters.placement.split_bytes as usize / 8;
        let mut records = BTreeMap::new();
        for number in 0..keys {
            let class = [Class::Strong, Class::Mixed][number % 2];
            let record = Record {
                value: Some(format!("{number:-<width$}").into()),
                version: 1,
                expires_at_ms: None,
                stamp: Stamp {
                    time: u64::from(class == Class::Mixed),
                    origin: 0,
                },
            };
            let name = format!("{:02}", number / 2);
            records.insert(table_key(class, "data", name.as_bytes()), record);
        }
        let write = |(key, record): (&Bytes, &Record)| {
            Operation::write(key.clone(), record.value.clone(), None)
        };
        // The oracle accepts only values that were written.
        self.kind.oracle.on_request(&Request::Batch(Batch {
            operations: records.iter().map(write).collect(),
            ..Batch::default()
        }));
        let entries = records
            .into_iter()
            .map(|(key, record)| Entry { key, record });
        self.kind.restore = Some(Restore {
            backup: entries.collect(),
            ..Restore::default()
        });
    }

    /// Called when a process starts.
    pub(super) fn start_loader(&mut self, at: usize) {
        if self.kind.restore.is_none() {
            return;
        }
        if at == 0 && self.nodes[at].generation == 1 {
            self.after(0, Event::Import);
        }
        self.after_on(POLL_INTERVAL, at, Event::PollLoader(at));
    }

    /// Creates the empty store on the first member, before the harness bootstraps another.
    pub(super) fn import(&mut self) {
        self.kill(0);
        let restore = self.kind.restore.as_ref().expect("the seed restores");
        let mut plan = RestorePlan::new(self.kind.parameters.placement.split_bytes / 2, VERSION);
        plan.check(encode(&restore.backup)).expect(ACCEPTED);
        let disk = &self.nodes[0].disk.raft;
        let mut import =
            Import::begin(&disk.store, &Machine, GROUP, level::LATEST, 0).expect(ACCEPTED);
        import.start_at_level(level::MIN).expect(ACCEPTED);
        for (group, rows) in plan.finish("backup".into()) {
            import.write_group(group, rows).expect(ACCEPTED);
        }
        let id = disk.identity.expect("the member has started");
        import.commit(id, self.member_address(0)).expect(ACCEPTED);
        self.start_replay_from(0);
        let first = self
            .range_state(0, FIRST_RANGE)
            .expect("the import has a range");
        self.kind.model.ranges.insert(FIRST_RANGE, first);
        self.start_after(ms(1), 0);
    }

    pub(super) fn is_restoring(&self) -> bool {
        (self.kind.restore.as_ref()).is_some_and(|it| it.ended_at.is_none())
    }

    pub(super) fn poll_loader(&mut self, at: usize) {
        let now = self.now();
        let restore = self.kind.restore.as_mut().expect("the seed restores");
        let process = self.nodes[at].process.as_ref().expect("the process runs");
        if restore.ended_at.is_some() {
            return;
        }
        if restore.is_loaded()
            && process.node.context().is_leader(GROUP)
            && process.node.status().restore.is_none()
        {
            restore.ended_at = Some(now);
            return self.counters.add("restores");
        }
        self.after_on(POLL_INTERVAL, at, Event::PollLoader(at));
        self.run_loader(at);
    }

    /// Runs a member's loader until it waits.
    fn run_loader(&mut self, at: usize) {
        let restore = self.kind.restore.as_ref().expect("the seed restores");
        let process = self.nodes[at].process.as_mut().expect("the process runs");
        let loader = &mut process.loader;
        if loader.call.is_some() {
            return;
        }
        let status = process.node.status().restore.filter(|it| it.is_loader);
        #[cfg(test)]
        let status = status.map(|mut it| {
            it.may_load |= restore.ignores_placement;
            it
        });
        let request = match &mut loader.load {
            None if status.is_none() => return,
            None => Load::first_request(),
            Some(load) => loop {
                match load.next_step(status.as_ref()) {
                    LoadStep::Read => {
                        let offset = loader.next_block;
                        loader.next_block += 1;
                        let block = restore.backup.chunks(BLOCK_RECORDS).nth(offset as usize);
                        let block = block.map(|entries| (offset, encode(entries)));
                        load.on_block(block).expect(ACCEPTED);
                    }
                    LoadStep::Send(request) => break request,
                    LoadStep::Wait => return,
                    LoadStep::Stop => return *loader = Loader::default(),
                }
            },
        };
        let token = self.kind.next_token();
        loader.call = Some(token);
        self.push_node_input(at, Input::Call { token, request });
    }

    pub(super) fn on_loader_result(&mut self, at: usize, result: Result<range::Response, Error>) {
        let process = self.nodes[at].process.as_mut().expect("the process runs");
        let loader = &mut process.loader;
        loader.call = None;
        let Ok(response) = result else {
            return *loader = Loader::default();
        };
        if let Some(load) = &mut loader.load {
            load.on_response(response).expect(ACCEPTED);
        } else if let Some(load) = Load::resume(response).expect(ACCEPTED) {
            self.counters.add_if("restores resumed", load.offset() > 0);
            loader.next_block = load.offset();
            loader.load = Some(load);
        } else {
            return self.admin_request(at, GROUP, finish_restore());
        }
        self.run_loader(at);
    }

    /// The ranges load each record of the backup once, in order, and then report the end.
    pub(super) fn check_loaded(&mut self, writes: &[Entry], outcome: &Outcome) {
        let restore = self.kind.restore.as_mut().expect("the seed restores");
        for write in writes {
            let mut expected = restore.backup.get(restore.loaded).cloned();
            if let Some(entry) = &mut expected {
                entry.record.version = VERSION;
            }
            assert_eq!(Some(write), expected.as_ref(), "restore: the next record");
            restore.loaded += 1;
        }
        assert!(
            restore.is_loaded() || !matches!(outcome, Outcome::Done(())),
            "restore: it ends after {} records",
            restore.loaded
        );
    }
}

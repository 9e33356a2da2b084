//! Files on the schedulers' volumes: uploads, sweeps, repair and the guard of a scale-in. The leader's
//! rows and the decisions of `file_copies` are production code. The transfers are a model of the server's.

use std::collections::BTreeSet;

use quorate_job_queue_core::controller::{Call, Reply};
use quorate_job_queue_core::error::Result;
use quorate_job_queue_core::file_copies::{Comparison, Listing};
use quorate_job_queue_core::files::{Blob, FileCall, FileReply, Requester, Upload};

use super::state::{Event, FileStep, Files, LeavingScheduler, Message, ReplyTo, StoredFile, World};
use crate::harness::{Phase, draw_size};
use crate::queue::{Time, ms};

const MAX_FILES: usize = 12;
const MAX_FILE_BYTES: usize = 32 << 10;
/// Shorter than in production, so that sweeps meet uploads.
const MAX_SWEEP_INTERVAL: Time = ms(2000);
/// An object without a row, which each volume has at the start.
const GARBAGE: &str = "garbage";

impl Files {
    pub(super) fn new(schedulers: usize) -> Self {
        Self {
            uploads: Vec::new(),
            volumes: vec![BTreeSet::from([GARBAGE.to_owned()]); schedulers],
            repairing_until: vec![0; schedulers],
            is_changed: false,
        }
    }

    /// The copies on this volume are lost, and no others.
    pub(super) fn lose_volume(&mut self, at: usize) {
        self.volumes[at].clear();
        for file in &mut self.uploads {
            file.holders.remove(&at);
        }
    }

    pub(super) fn total_bytes(&self) -> u64 {
        self.uploads.iter().map(|it| it.upload.blob.size).sum()
    }

    /// A scheduler keeps each copy of an acknowledged file that it has stored.
    pub(super) fn check_copies(&mut self) {
        if !std::mem::take(&mut self.is_changed) {
            return;
        }
        for file in self.uploads.iter().filter(|it| it.is_acknowledged) {
            for at in &file.holders {
                assert!(
                    self.volumes[*at].contains(&file.name),
                    "promise: n-{at} has deleted its copy of the acknowledged file {}",
                    file.name
                );
            }
        }
    }

    /// Describes a volume with garbage, or without a file that another one has.
    pub(super) fn lagging(&self) -> Option<String> {
        self.volumes.iter().enumerate().find_map(|(at, names)| {
            if names.contains(GARBAGE) {
                return Some(format!("n-{at} does not delete an object without a row"));
            }
            let mut files = self.uploads.iter().filter(|it| it.is_acknowledged);
            let file = files.find(|it| !it.holders.is_empty() && !names.contains(&it.name))?;
            Some(format!("n-{at} does not copy the file {}", file.name))
        })
    }
}

impl World {
    fn files(&mut self) -> &mut Files {
        self.kind.files.as_mut().expect("the seed has files")
    }

    fn call_for_files(&mut self, at: usize, step: FileStep, call: FileCall) {
        let reply_to = ReplyTo::Files(at, self.nodes[at].generation, step);
        self.call(reply_to, Call::Files(call));
    }

    /// Passes the leader's reply to the scheduler that has called. A failed call is not repeated.
    pub(super) fn forward_file_reply(
        &mut self,
        (at, generation): (usize, u64),
        step: FileStep,
        result: Result<Reply>,
    ) {
        if let Ok(Reply::Files(reply)) = result
            && self.is_running(at, generation)
        {
            let delay = self.rng.u64(..ms(2));
            self.after_on(delay, at, Event::FileReply(at, step, Box::new(reply)));
        }
    }

    /// Sometimes uploads a new input archive through any scheduler.
    pub(super) fn maybe_upload(&mut self) {
        let Some(files) = &mut self.kind.files else {
            return;
        };
        let index = files.uploads.len();
        if index == MAX_FILES || self.rng.bool() {
            return;
        }
        let upload = Upload {
            requester: Requester::User(Some("a".into())),
            blob: Blob {
                sha256: format!("{index:064x}"),
                size: 1024 * draw_size(&mut self.rng, MAX_FILE_BYTES / 1024) as u64,
            },
            kind: None,
        };
        files.uploads.push(StoredFile {
            upload: upload.clone(),
            name: String::new(),
            holders: BTreeSet::new(),
            votes: 0,
            is_acknowledged: false,
        });
        let at = self.rng.usize(..self.kind.schedulers);
        let call = FileCall::BeginUpload(upload, "cluster.".into());
        self.call_for_files(at, FileStep::Begin(index), call);
    }

    pub(super) fn on_file_reply(&mut self, at: usize, step: FileStep, reply: FileReply) {
        match (step, reply) {
            (FileStep::Begin(index), FileReply::Admitted(object, _)) => {
                self.files().uploads[index].name = object.name;
                for to in 0..self.kind.schedulers {
                    let is_broken = to != at && self.phase == Phase::Faults && self.rng.bool();
                    if !is_broken {
                        self.send_copy([at, to], index, Some(self.nodes[at].generation));
                    }
                }
            }
            (FileStep::Commit(index), FileReply::Done) => {
                self.counters.add("files uploaded");
                let files = self.files();
                files.uploads[index].is_acknowledged = true;
                files.is_changed = true;
            }
            (
                FileStep::Sweep(names),
                FileReply::Objects {
                    objects,
                    next: None,
                },
            ) => {
                let missing = self.delete_garbage(at, names, objects);
                self.repair(at, &missing);
            }
            (
                FileStep::Removal(names, leaving),
                FileReply::Objects {
                    objects,
                    next: None,
                },
            ) => {
                let missing = self.delete_garbage(at, names, objects);
                if leaving.listing.at_risk(&missing) > 0 {
                    self.counters.add("removals refused for files");
                    self.repair(at, &missing);
                } else if self.phase == Phase::Faults {
                    self.finish_removal([at, leaving.at], &leaving.files);
                }
            }
            (step, reply) => panic!("files: {step:?} gets {reply:?}"),
        }
    }

    /// `uploader` is the generation of the sending process, which counts the copies of an upload.
    fn send_copy(&mut self, [from, to]: [usize; 2], index: usize, uploader: Option<u64>) {
        let bytes = self.files().uploads[index].upload.blob.size;
        self.count_transfer(to, "file", index as u64);
        let copy = Message::FileCopy {
            index,
            bytes,
            uploader,
        };
        self.send_reliable(from, to, copy);
    }

    pub(super) fn store_copy(
        &mut self,
        [at, from]: [usize; 2],
        index: usize,
        uploader: Option<u64>,
    ) {
        let files = self.files();
        files.volumes[at].insert(files.uploads[index].name.clone());
        files.uploads[index].holders.insert(at);
        match uploader {
            Some(generation) => {
                _ = self.send_reliable(at, from, Message::FileStored(generation, index))
            }
            None => self.counters.add("files repaired"),
        }
    }

    /// Commits an upload once a majority has stored it.
    pub(super) fn on_copy_stored(&mut self, at: usize, index: usize) {
        let majority = self.kind.schedulers / 2 + 1;
        let file = &mut self.files().uploads[index];
        file.votes += 1;
        if file.votes == majority {
            let call = FileCall::CommitUpload(file.upload.clone(), file.name.clone());
            self.call_for_files(at, FileStep::Commit(index), call);
        }
    }

    fn list_volume(&mut self, at: usize) -> Vec<String> {
        self.files().volumes[at].iter().cloned().collect()
    }

    pub(super) fn sweep(&mut self, at: usize) {
        if self.phase >= Phase::Draining {
            return;
        }
        let step = FileStep::Sweep(self.list_volume(at));
        self.call_for_files(
            at,
            step,
            FileCall::ListObjects {
                from: String::new(),
            },
        );
        let delay = self.rng.u64(..MAX_SWEEP_INTERVAL);
        self.after_on(delay, at, Event::Sweep(at));
    }

    /// Returns the finished uploads that the listed `names` lack.
    fn delete_garbage(
        &mut self,
        at: usize,
        names: Vec<String>,
        objects: Vec<(String, Option<u64>)>,
    ) -> BTreeSet<String> {
        let mut comparison = Comparison::new(names);
        comparison.add_page(objects);
        let difference = comparison.finish();
        let files = self.files();
        for name in &difference.garbage {
            files.is_changed |= files.volumes[at].remove(name);
        }
        let missing = difference.missing.into_iter();
        missing
            .filter_map(|(name, size)| size.map(|_| name))
            .collect()
    }

    fn answers(&self, [at, peer]: [usize; 2]) -> bool {
        let node = &self.nodes[peer];
        let is_cut = self.network.is_cut(at, peer) || self.network.is_cut(peer, at);
        node.process.is_some() && !node.is_paused() && !is_cut
    }

    /// Fetches the missing files from peers that have them, unless an earlier repair may still run.
    fn repair(&mut self, at: usize, missing: &BTreeSet<String>) {
        let now = self.now();
        let files = self.kind.files.as_ref().expect("the seed has files");
        if now < files.repairing_until[at] {
            return;
        }
        let rate = self.kind.transfer_rate;
        let duration = rate.map_or(0, |rate| files.total_bytes() * ms(1000) / rate) + ms(100);
        let wanted = files
            .uploads
            .iter()
            .enumerate()
            .filter(|(_, it)| missing.contains(&it.name));
        let sources = Vec::from_iter(wanted.filter_map(|(index, file)| {
            let has_it = |peer: &usize| files.volumes[*peer].contains(&file.name);
            let mut peers = (0..self.kind.schedulers).filter(has_it);
            Some((index, peers.find(|peer| self.answers([at, *peer]))?))
        }));
        for (index, peer) in sources {
            self.files().repairing_until[at] = now + duration;
            self.send_copy([peer, at], index, None);
        }
    }

    /// Fault: the operator asks the leader to remove a scheduler.
    pub(super) fn begin_scale_in(&mut self, _: usize) {
        let at = self.rng.usize(..self.kind.schedulers);
        let Some(leader) = self.group_leader().filter(|leader| *leader != at) else {
            return;
        };
        // A listing may also just be too slow.
        let listing = if self.answers([leader, at]) && self.rng.bool() {
            Listing::Answered(self.list_volume(at))
        } else {
            Listing::Silent
        };
        let uploads = self.files().uploads.iter();
        let own = uploads.filter(|it| it.is_acknowledged && it.holders.contains(&at));
        let leaving = LeavingScheduler {
            at,
            listing,
            files: own.map(|it| it.name.clone()).collect(),
        };
        let step = FileStep::Removal(self.list_volume(leader), leaving);
        self.call_for_files(
            leader,
            step,
            FileCall::ListObjects {
                from: String::new(),
            },
        );
    }

    /// The guard has agreed. The scheduler comes back without its files, as after a later scale-out.
    fn finish_removal(&mut self, [leader, at]: [usize; 2], its_files: &[String]) {
        let files = self.files();
        let lacking = its_files
            .iter()
            .find(|name| !files.volumes[leader].contains(*name));
        assert_eq!(
            lacking, None,
            "scale-in: n-{at} is removed although n-{leader} lacks one of its files"
        );
        files.lose_volume(at);
        self.counters.add("schedulers removed with their files");
        self.crash(at);
    }
}

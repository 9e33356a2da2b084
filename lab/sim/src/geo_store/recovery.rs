//! Catching up after the faults: it must end while the clients write, and its cost must follow the
//! missed writes.

use quorate_geo_store_core::causal::Partition;
use quorate_geo_store_core::node::{FullTransfer, MessageKind};

use super::state::World;
use crate::harness::{MAX_COPIES, Phase};
use crate::queue::ms;

/// A source may have a row and still lack an earlier update, so the next exchange repeats the row.
const MAX_ROW_COPIES: u64 = 2;
/// On a slow link, a replica asks for the same page this often before it gives up on its source.
const MAX_PAGE_ATTEMPTS: u64 = 4;

impl World {
    /// Runs when the faults end.
    pub(super) fn begin_recovery(&mut self) {
        let kind = &mut self.kind;
        kind.recovery.targets = kind.updates.iter().map(|it| it.all.clone()).collect();
        kind.recovery.versions = kind
            .machines
            .iter()
            .map(|it| it.disk.versions.clone())
            .collect();
        // Each partition has at most one transfer in progress, so together they copy one replica.
        kind.recovery
            .full_transfers
            .values_mut()
            .for_each(|it| *it = 1);
    }

    /// Notes a page, or a request for one, that a process sends.
    pub(super) fn record_page(&mut self, to: usize, kind: MessageKind) {
        let now = self.now();
        let faults_end = self.nemesis.start + self.nemesis.duration;
        let recovery = &mut self.kind.recovery;
        match kind {
            MessageKind::PageRequest { id } if recovery.versions.is_empty() => {
                recovery.early_requests.insert(id);
            }
            MessageKind::Page {
                id,
                row_bytes,
                has_only_changes,
            } => {
                self.counters
                    .add_if("pages of missed rows", has_only_changes && row_bytes > 0);
                let departure = now + self.kind.parameters.wan_delay;
                if departure >= faults_end && recovery.early_requests.contains(&id) {
                    *recovery.early_bytes.entry(to).or_default() += row_bytes;
                }
            }
            _ => {}
        }
    }

    /// Counts the transfers of whole leaves that a process has just begun.
    pub(super) fn count_full_transfers(&mut self, at: usize) {
        for partition in 0..self.kind.updates.len() {
            let process = self.nodes[at].process.as_mut().expect("it runs");
            let new = process
                .node
                .partition_status(partition as Partition)
                .full_transfers;
            let old = std::mem::replace(&mut process.full_transfers[partition], new);
            for cause in FullTransfer::ALL {
                if new[cause as usize] > old[cause as usize] {
                    self.count_full_transfer(at, partition, cause);
                }
            }
        }
    }

    fn count_full_transfer(&mut self, at: usize, partition: usize, cause: FullTransfer) {
        self.counters.add(match cause {
            FullTransfer::FirstCopy => "first copies",
            FullTransfer::PrunedDeletes => "full transfers after a pruned delete",
            FullTransfer::Verification => "full transfers that verify a replica",
            FullTransfer::Migration => "full transfers during the migration",
        });
        if matches!(cause, FullTransfer::FirstCopy | FullTransfer::PrunedDeletes) {
            self.count_transfer(at, "partition", partition as u64);
        }
        // A delete is pruned only once every replica has it.
        if cause != FullTransfer::PrunedDeletes || !self.kind.has_original_replicas() {
            *self.kind.recovery.full_transfers.entry(at).or_default() += 1;
        }
    }

    /// A member is sent the rows of the updates that it lacked or that came later, a replica for
    /// each full transfer, and the pages that it had requested during the faults.
    pub(super) fn max_recovery_bytes(&self, at: usize) -> u64 {
        let kind = &self.kind;
        // Paused processes respond before the recovery begins.
        let Some(versions) = kind.recovery.versions.get(at) else {
            return u64::MAX;
        };
        let partitions = (0..).zip(versions.iter().zip(&kind.updates));
        let missed: u64 = partitions
            .map(|(partition, (old, updates))| {
                kind.entries.bytes_between(partition, old, &updates.all)
            })
            .sum();
        let full_transfers = kind.recovery.full_transfers.get(&at).copied().unwrap_or(0);
        let early = kind.recovery.early_bytes.get(&at).copied().unwrap_or(0);
        let is_slow = kind.parameters.transfer_rate.is_some() || kind.parameters.slowness > 0;
        let copies = if is_slow {
            MAX_PAGE_ATTEMPTS
        } else {
            MAX_ROW_COPIES
        };
        copies * (missed + full_transfers * kind.entries.total_bytes()) + early
    }

    /// Describes a member that still recovers or hands off, or whose updates from the faults have not reached another region.
    pub(super) fn not_caught_up(&self, at: usize) -> Option<String> {
        let status = self.status(at)?;
        let is_old = |age_ms| ms(age_ms) > self.now() - self.phase_since;
        let lags = status.recovering_partitions + status.handoff_partitions > 0
            || status.own_divergence.iter().any(|it| is_old(it.age_ms));
        lags.then(|| {
            format!(
                "n-{at} recovers {} partitions, hands off {}, and has {:?}",
                status.recovering_partitions, status.handoff_partitions, status.own_divergence
            )
        })
        .or_else(|| self.missing_update(at))
    }

    /// Describes an update from the faults that a replica lacks although another one has it.
    fn missing_update(&self, at: usize) -> Option<String> {
        let node = &self.nodes[at].process.as_ref()?.node;
        for (partition, target) in self.kind.recovery.targets.iter().enumerate() {
            if !node.partition_status(partition as Partition).is_owned {
                continue;
            }
            let version = |at: usize| &self.kind.machines[at].disk.versions[partition];
            for dot in target.dots().filter(|dot| !version(at).covers(*dot)) {
                let mut members = (0..self.nodes.len()).filter(|it| self.nodes[*it].is_wanted);
                if members.any(|it| version(it).get(dot.actor) > version(at).get(dot.actor)) {
                    return Some(format!("n-{at} lacks {dot:?} of partition {partition}"));
                }
            }
        }
        None
    }

    /// Bounds what anti-entropy copies after the faults. Call it when a phase begins.
    pub(super) fn check_repair_bytes(&mut self, at: usize) {
        let (Some(status), Some(process)) = (self.status(at), &mut self.nodes[at].process) else {
            return;
        };
        if self.phase == Phase::Healing {
            process.repair_bytes = status.counters.anti_entropy_bytes;
        }
        let (pulled, stored) = (
            status.counters.anti_entropy_bytes - process.repair_bytes,
            self.kind.max_stored_bytes,
        );
        assert!(
            pulled <= MAX_COPIES * stored,
            "repeated work: n-{at} pulls {pulled} bytes to repair at most {stored}"
        );
    }
}

//! The hash check. A command pins a revision. Each member hashes its records at that revision, off
//! the apply thread, and reports the hash through the log.
//!
//! A member that differs from a majority of the voters gives up its data. If hashes differ and none
//! has a majority, the CORRUPT alarm is raised, until a later check finds one.

use quorate_etcd_proto::{AlarmMember, AlarmType};
use quorate_store::StateError;

use crate::alarm::{self, Alarms};
use crate::header::Header;
use crate::key_range::KeyRange;
use crate::layout::HASH_CHECK;
use crate::proposal::HashReport;
use crate::store::Store;
use crate::table::{Rows, load, save};
use crate::versions;

/// The latest check.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct HashCheck {
    /// The log index that started it; 0 if there was none.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    /// This member's revision at that index.
    #[prost(uint64, tag = "2")]
    revision: u64,
    /// This member's number of leases at that index.
    #[prost(uint64, tag = "3")]
    leases: u64,
    #[prost(fixed64, repeated, tag = "4")]
    voters: Vec<u64>,
    #[prost(message, repeated, tag = "5")]
    reports: Vec<HashReport>,
}

/// What the latest hash check requires of a member.
#[derive(Debug, PartialEq)]
pub enum HashAction {
    /// Propose this report.
    Report(HashReport),
    /// Stop serving: the data at this revision differs from the majority's.
    Repair(u64),
}

impl HashCheck {
    pub(crate) fn read(rows: &dyn Rows) -> Result<Self, StateError> {
        Ok(load(rows, HASH_CHECK)?.unwrap_or_default())
    }

    fn hash_of(&self, member: u64) -> Option<u32> {
        self.reports
            .iter()
            .find(|it| it.member == member)
            .map(|it| it.hash)
    }

    fn votes(&self) -> impl Iterator<Item = u32> {
        self.voters.iter().filter_map(|voter| self.hash_of(*voter))
    }

    fn majority(&self) -> Option<u32> {
        self.votes()
            .find(|hash| self.votes().filter(|it| it == hash).count() > self.voters.len() / 2)
    }

    /// Raises or clears the alarm. `is_final` means that no further report will come.
    fn conclude(&self, store: &mut Store<'_>, is_final: bool) -> Result<(), StateError> {
        let has_majority = self.majority().is_some();
        if has_majority || (is_final && self.votes().min() != self.votes().max()) {
            // As in etcd, member 0 stands for the whole cluster.
            let alarm = AlarmMember {
                member_id: 0,
                alarm: AlarmType::Corrupt.into(),
            };
            Alarms::update(store, |alarms| {
                alarm::set(&mut alarms.raised, alarm, !has_majority)
            })?;
        }
        Ok(())
    }
}

pub(crate) fn start(store: &mut Store<'_>, voters: Vec<u64>) -> Result<(), StateError> {
    let earlier = HashCheck::read(store.table)?;
    if earlier.votes().count() < earlier.voters.len() {
        earlier.conclude(store, true)?;
    }
    let Header {
        revision, leases, ..
    } = store.header;
    let check = HashCheck {
        index: store.entry.index,
        revision,
        leases,
        voters,
        reports: Vec::new(),
    };
    save(store.table, HASH_CHECK, &check);
    Ok(())
}

pub(crate) fn record(store: &mut Store<'_>, report: HashReport) -> Result<(), StateError> {
    let mut check = HashCheck::read(store.table)?;
    if report.check != check.index || check.hash_of(report.member).is_some() {
        return Ok(());
    }
    check.reports.push(report);
    save(store.table, HASH_CHECK, &check);
    check.conclude(store, check.votes().count() == check.voters.len())
}

/// See [`crate::View::hash_action`].
pub(crate) fn action(
    rows: &dyn Rows,
    member: u64,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<Option<HashAction>, StateError> {
    let (check, header) = (HashCheck::read(rows)?, Header::read(rows)?);
    if let Some(own) = check.hash_of(member) {
        let differs = check.majority().is_some_and(|majority| majority != own);
        return Ok(differs.then_some(HashAction::Repair(check.revision)));
    }
    if check.index == 0 || check.revision < header.compacted {
        return Ok(None);
    }
    let counters = crc32fast::hash(
        [check.revision, check.leases]
            .map(u64::to_be_bytes)
            .as_flattened(),
    );
    let report = |hash| HashReport {
        check: check.index,
        member,
        hash: hash ^ counters,
    };
    Ok(hash(rows, &header, check.revision, is_cancelled)?
        .map(|hash: u32| HashAction::Report(report(hash))))
}

/// The CRC-32 of all keys and records at a readable revision; `None` if cancelled.
pub(crate) fn hash(
    rows: &dyn Rows,
    header: &Header,
    revision: u64,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<Option<u32>, StateError> {
    let mut hasher = crc32fast::Hasher::new_with_initial(1);
    let is_complete = versions::scan(
        rows,
        header,
        &KeyRange::ALL,
        revision,
        &mut |key, stored| {
            for part in [key, stored] {
                hasher.update(&(part.len() as u32).to_be_bytes());
                hasher.update(part);
            }
            Ok(!is_cancelled())
        },
    )?;
    Ok(is_complete.then(|| hasher.finalize()))
}

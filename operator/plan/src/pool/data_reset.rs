//! Detects and reports that every copy of some data was lost with its volume.
//!
//! A Raft group then serves nothing and takes no backup, so its loss is only reported. Other
//! members start empty and serve. The status therefore records their volumes, and keeps a reset
//! until the user acknowledges it. The members of a sharded kind also report losses themselves.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::core::ObjectMeta;
use quorate_api::{
    BackupStatus, ConditionType, DataReset, DataStatus, ShardLoss, Status, VolumeIdentity,
    condition, remove_condition, set_condition,
};
use quorate_wire::MemberState;

use super::observed_members::{Member, ObservedMembers};
use super::shard_loss::{self, ShardReports};
use super::spec::Pool;
use super::step::{Reason, ReasonMessage};
use crate::common::advice;
use crate::{Event, KindStatus, Observed, Platform};

/// Annotation of a resource: `status.data.reset.id` acknowledges that reset, and no later one.
pub const RELEASE_BACKUPS: &str = "quorate.dev/release-backups";

const LOST_GROUP: &str = "every member has lost its volume. The resource serves nothing and deletes no \
    backup: bring the volumes back, or create it again, from a backup if it has one";

/// Which volumes a resource's data depends on.
#[derive(Clone, Debug)]
pub enum Durability {
    /// None: the data is disposable, or other resources have it too.
    NotOnVolumes,
    /// Those of the Raft group in the first pool, whose members never serve from empty volumes.
    Group,
    /// Those of members that do. Each pool has all data.
    Copies {
        /// How many members of each pool store an item.
        per_pool: Vec<usize>,
        /// The identity on a ready member's volume, if its release reports one.
        id: fn(&Member<'_>) -> Option<String>,
    },
}

type Volumes = BTreeMap<String, VolumeIdentity>;

/// The volumes of one resource, as observed.
pub(crate) struct ResetDetector<'a> {
    pub durability: Durability,
    pub pools: &'a [Pool],
    pub meta: &'a ObjectMeta,
    pub platform: Platform,
    pub observed: &'a Observed,
    /// Whether the resource is reported with the reason `NoLeader`.
    pub has_no_leader: bool,
    pub now: Timestamp,
}

impl ResetDetector<'_> {
    /// Updates `status.data` and the condition `DataReset`. Returns the event for a new loss.
    pub fn update(
        &self,
        status: &mut Status,
        backups: Option<&BackupStatus>,
        shard_reports: impl FnOnce(&ObservedMembers<'_>) -> ShardReports,
    ) -> Option<Event> {
        // A pending restore would fill an empty volume again.
        let is_restoring = self.pools[0].backup.config.restore.is_some() && status.stable.is_none();
        if is_restoring || !self.observed.unobserved_writes.is_empty() {
            return None;
        }
        let mut data = status.data.take().unwrap_or_default();
        let annotations = self.meta.annotations.as_ref();
        let released = annotations.and_then(|it| it.get(RELEASE_BACKUPS));
        data.reset.take_if(|reset| Some(&reset.id) == released);
        let reports = shard_reports(&self.members(&self.pools[0]));
        let new_losses = reports.record(&mut data.shard_losses, self.now);
        let lost_shards = if reports.is_persistent {
            &new_losses[..]
        } else {
            &[]
        };
        let salvaged = reports.record_salvages(&mut data.salvages);
        self.record_reset(&mut data, lost_shards, salvaged, backups);
        let reset = data
            .reset
            .as_ref()
            .map(|reset| self.describe(reset, &data.shard_losses));
        let notice = reports.notice(&data.shard_losses, self.now);
        data.group_lost = self.is_group_lost(data.group_lost);
        let lasting = data.group_lost.then(|| LOST_GROUP.to_owned()).or(reset);
        status.data = (data != DataStatus::default()).then_some(data);
        let reported = condition(&status.conditions, ConditionType::DataReset);
        // A notice also changes when one of its losses expires, which is no event.
        let is_new = lasting.as_ref().map_or(!new_losses.is_empty(), |message| {
            reported.is_none_or(|it| it.message != *message)
        });
        let Some(message) = lasting.or(notice) else {
            remove_condition(&mut status.conditions, ConditionType::DataReset);
            return None;
        };
        set_condition(
            &mut status.conditions,
            ConditionType::DataReset,
            true,
            Reason::DATA_RESET.name(),
            &message,
            self.meta.generation,
            Time(self.now),
        );
        is_new.then_some(Event {
            warning: true,
            reason: Reason::DATA_RESET,
            message,
        })
    }

    /// Starts a new reset if shards have lost data, pods have salvaged it, or the volumes show a loss.
    fn record_reset(
        &self,
        data: &mut DataStatus,
        lost_shards: &[ShardLoss],
        salvaged: Vec<String>,
        backups: Option<&BackupStatus>,
    ) {
        let mut members: Vec<_> = lost_shards
            .iter()
            .flat_map(|it| it.members.clone())
            .collect();
        // Their new volumes must not count as a second loss once they are ready.
        data.volumes.retain(|pod, _| !members.contains(pod));
        members.extend(self.record_volumes(&mut data.volumes));
        let salvage = (!salvaged.is_empty()).then(|| {
            format!(
                "{} gave up data at {}, in a salvage or an unclean election",
                salvaged.join(", "),
                reset_id(self.now)
            )
        });
        members.extend(salvaged);
        if members.is_empty() {
            return;
        }
        let earlier = data.reset.iter().flat_map(|it| it.shards.iter().copied());
        let shards: BTreeSet<_> = earlier
            .chain(lost_shards.iter().map(|it| it.shard))
            .collect();
        data.reset = Some(DataReset {
            id: reset_id(self.now),
            members,
            cause: salvage.or_else(|| data.reset.as_ref()?.cause.clone()),
            shards: Vec::from_iter(shards),
            held_backups: held_backups(data.reset.as_ref(), backups),
        });
    }

    fn members(&self, pool: &Pool) -> ObservedMembers<'_> {
        let owner = &pool.owner;
        ObservedMembers::of(
            pool.set.clone(),
            owner.label_uid(),
            owner.cluster_id(),
            self.observed,
            self.now,
        )
    }

    /// Returns the pods with new volumes, if every pool may have lost all copies of some item.
    fn record_volumes(&self, recorded: &mut Volumes) -> Vec<String> {
        let Durability::Copies { per_pool, id } = &self.durability else {
            recorded.clear();
            return Vec::new();
        };
        let mut next = Volumes::new();
        let mut pools = Vec::new();
        for (pool, &copies) in self.pools.iter().zip(per_pool) {
            let members = self.members(pool);
            let mut tally = Tally {
                copies,
                ..Tally::default()
            };
            for ordinal in 0..pool.members {
                let pod = members.pod_name(ordinal);
                let current = identity(&members.member(ordinal), *id);
                let earlier = recorded.get(&pod);
                match (earlier, &current) {
                    (None, _) => {}
                    (Some(_), None) => tally.unknown += 1,
                    (Some(old), Some(new)) if is_same(old, new) => tally.intact += 1,
                    (Some(_), Some(_)) => tally.replaced.push(pod.clone()),
                }
                next.extend(current.or(earlier.cloned()).map(|volume| (pod, volume)));
            }
            pools.push(tally);
        }
        let is_lost = pools.iter().all(Tally::is_lost);
        // A new volume is recorded only once it is known whether it could be filled from another.
        let is_undecided =
            pools.iter().any(|it| !it.replaced.is_empty()) && !pools.iter().any(Tally::is_whole);
        if is_lost || !is_undecided {
            *recorded = next;
        }
        pools
            .into_iter()
            .filter(|_| is_lost)
            .flat_map(|it| it.replaced)
            .collect()
    }

    /// Whether a group was formed, and its members are all empty. `was_lost` outlasts a missed poll.
    fn is_group_lost(&self, was_lost: bool) -> bool {
        if !matches!(self.durability, Durability::Group) {
            return false;
        }
        let pool = &self.pools[0];
        let members = self.members(pool);
        let is_empty = |ordinal| members.member(ordinal).state() == Some(MemberState::Empty);
        // The survivor of a rebuild is empty while it imports its own data.
        self.has_no_leader
            && pool.survivor.is_none()
            && members.statuses().all(|it| it.state == MemberState::Empty)
            && (was_lost || (0..pool.members).all(is_empty))
    }

    fn describe(&self, reset: &DataReset, losses: &[ShardLoss]) -> String {
        let owner = &self.pools[0].owner;
        let backups = if reset.held_backups.is_empty() {
            "No backup of it is known".to_owned()
        } else {
            format!(
                "Retention keeps {} for a restore into a new resource",
                reset.held_backups.join(", ")
            )
        };
        let losses = losses.iter().filter(|it| reset.shards.contains(&it.shard));
        let causes = reset.cause.clone().into_iter();
        let causes = causes.chain(shard_loss::describe(losses));
        let cause = causes.reduce(|first, next| format!("{first}; {next}"));
        let cause = cause.unwrap_or_else(|| {
            format!(
                "{} started on an empty volume at {}, and the earlier data is lost",
                reset.members.join(", "),
                reset.id
            )
        });
        let text = format!(
            "{cause}. {backups}. To accept the loss, run `quorate backup release {}`",
            owner.qualified_name()
        );
        advice::for_host(&text, self.platform, owner.namespace())
    }
}

/// Starts a reset for a rebuild, so that backups of the remaining data replace no good one. A kind
/// without backups has nothing to protect.
pub(crate) fn record_rebuild(
    status: &mut impl KindStatus,
    members: Vec<String>,
    cause: Option<String>,
    now: Timestamp,
) {
    let Some(backups) = status.backup().cloned() else {
        return;
    };
    let data = status.common().data.get_or_insert_default();
    let earlier = data.reset.take();
    data.reset = Some(DataReset {
        id: reset_id(now),
        members,
        cause,
        held_backups: held_backups(earlier.as_ref(), backups.as_ref()),
        shards: earlier.map(|it| it.shards).unwrap_or_default(),
    });
}

fn reset_id(now: Timestamp) -> String {
    now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// What has become of the recorded volumes of one pool.
#[derive(Default)]
struct Tally {
    copies: usize,
    intact: usize,
    unknown: usize,
    replaced: Vec<String>,
}

impl Tally {
    fn is_lost(&self) -> bool {
        self.intact + self.unknown == 0 || self.replaced.len() >= self.copies
    }

    fn is_whole(&self) -> bool {
        self.intact > 0 && self.unknown + self.replaced.len() < self.copies
    }
}

/// `None` unless the member is ready. Until then it may not have opened or filled its volume.
fn identity(member: &Member<'_>, id: fn(&Member<'_>) -> Option<String>) -> Option<VolumeIdentity> {
    member.status.filter(|status| status.ready)?;
    Some(VolumeIdentity {
        claim_uid: member.claim?.metadata.uid.clone()?,
        id: id(member),
    })
}

/// A volume can be emptied under its claim, and can move to another claim with its data.
fn is_same(old: &VolumeIdentity, new: &VolumeIdentity) -> bool {
    match (&old.id, &new.id) {
        (Some(old), Some(new)) => old == new,
        _ => old.claim_uid == new.claim_uid,
    }
}

/// Those held already, the newest good backup, and a newer suspect one.
fn held_backups(earlier: Option<&DataReset>, status: Option<&BackupStatus>) -> Vec<String> {
    let mut held = earlier.map_or_else(Vec::new, |it| it.held_backups.clone());
    let backups = status.into_iter().flat_map(|it| &it.backups);
    let intact: Vec<_> = backups.filter(|it| !it.failed_verification).collect();
    let good = intact.iter().rfind(|it| !it.suspect);
    held.extend(
        good.into_iter()
            .chain(intact.last())
            .map(|it| it.name.clone()),
    );
    held.sort();
    held.dedup();
    held
}

/// The cause for `Degraded`, which is what tools show. The loss of data that was only in memory
/// leaves nothing to repair or accept, so it is none.
pub(crate) fn lasting_loss(status: &Status) -> Option<ReasonMessage> {
    let data = status.data.as_ref()?;
    let reset = condition(&status.conditions, ConditionType::DataReset)?;
    (data.reset.is_some() || data.group_lost).then(|| (Reason::DATA_RESET, reset.message.clone()))
}

//! Finds the primaries of a Cache, which write its backups.

use quorate_wire::cache::{CacheMemberStatus, ShardAssignment};

use crate::pool::{BackupSource, Member, ObservedMembers, SourceState};

/// The member that serves a shard. A deposed primary may still report the role, but is not ready.
pub(super) fn primary<'a>(pool: &ObservedMembers<'a>, shard: i32) -> Option<Member<'a>> {
    let wanted = Some(ShardAssignment::primary(shard.try_into().ok()?));
    pool.members.values().copied().find(|member| {
        member.status.is_some_and(|status| status.ready)
            && member
                .kind_status::<CacheMemberStatus>()
                .is_some_and(|own| own.shard_assignment() == wanted)
    })
}

/// Every shard's primary, in order. `None` during a failover, and while slots migrate: a slot could
/// leave one shard before its part is written, and reach another after.
pub(super) fn backup_source(pool: &ObservedMembers<'_>, shards: i32) -> Option<BackupSource> {
    let writers = (0..shards).map(|shard| {
        let member = primary(pool, shard)?;
        let layout = member.kind_status::<CacheMemberStatus>()?.layout?;
        let is_final = layout.misplaced_slots == 0 && i32::try_from(layout.shards) == Ok(shards);
        is_final.then_some(member.ordinal)
    });
    Some(BackupSource {
        pool: 0,
        writers: Some(writers.collect::<Option<_>>()?),
        state: SourceState::Current,
    })
}

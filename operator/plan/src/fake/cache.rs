//! What the fake members keep of a Cache member's status.

use quorate_wire::MemberStatus;
use quorate_wire::cache::CacheMemberStatus;
pub(super) use quorate_wire::cache::ShardAssignment;

pub(super) fn shard_assignment(status: &MemberStatus) -> Option<ShardAssignment> {
    let own: CacheMemberStatus =
        serde::Deserialize::deserialize(status.kind_status.as_ref()?).ok()?;
    own.shard_assignment()
}

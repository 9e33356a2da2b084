//! The status of a KvStore, from what its members report.

use quorate_api::{BackupStatus, KvStore, KvStoreMember, KvStoreStatus, Status};
use quorate_wire::kv_store::{KvStoreMemberStatus, KvStorePlacement, Resize};
use serde_json::Value;

use super::constants::{DYNAMODB_PORT, GROUP};
use crate::group::LeaderView;
use crate::pool::{self, Member, saturating};
use crate::{KindStatus, ObservedMembers};

/// The state of all ranges, if this member runs the placement controller.
pub(super) fn placement(member: &Member<'_>) -> Option<KvStorePlacement> {
    member.kind_status::<KvStoreMemberStatus>()?.placement
}

pub(super) fn report(
    resource: &KvStore,
    pools: &[&ObservedMembers<'_>],
    status: &mut KvStoreStatus,
) {
    let is_tls = crate::tls_transition::clients_use_tls(&resource.spec.tls, &status.common);
    let scheme = if is_tls { "https" } else { "http" };
    pool::report_status(pools, scheme, &mut status.common);
    let urls = pool::endpoint_urls(pools, scheme, DYNAMODB_PORT.name);
    status.common.endpoints.other = [(DYNAMODB_PORT.name.to_owned(), urls)].into();
    let placement = pools.first().and_then(|pool| {
        let lead = LeaderView::of(pool, GROUP)?;
        placement(&pool.member(lead.ordinal))
    });
    status.ranges = placement.map(|it| saturating(it.ranges));
    status.under_replicated_ranges = placement.map(|it| saturating(it.under_replicated_ranges));
    status.members = pool::member_entries(pools, |common, member| {
        let own = member.kind_status::<KvStoreMemberStatus>();
        KvStoreMember {
            common,
            incarnation: member.id().map(str::to_owned),
            ranges: own.as_ref().map(|own| saturating(own.ranges)),
            leader_ranges: own.as_ref().map(|own| saturating(own.leader_ranges)),
        }
    });
}

/// The status of a fake member. Its one range is empty, so a resize finishes at once.
pub(super) fn fake(request: Option<(&str, &Value)>) -> Option<Value> {
    let mut placement = KvStorePlacement {
        ranges: 1,
        ..KvStorePlacement::default()
    };
    match request {
        None => {}
        Some(("size", body)) => {
            let request: Resize = serde_json::from_value(body.clone()).ok()?;
            placement.generation = request.generation;
            placement.needed = request.replicas;
        }
        Some(_) => return None,
    }
    let status = KvStoreMemberStatus {
        placement: Some(placement),
        ..KvStoreMemberStatus::default()
    };
    serde_json::to_value(status).ok()
}

impl KindStatus for KvStoreStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn backup(&mut self) -> Option<&mut Option<BackupStatus>> {
        Some(&mut self.backup)
    }

    fn has_served(&mut self) -> bool {
        self.common.stable.is_some()
    }
}

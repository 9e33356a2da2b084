//! Reports the failovers that may have lost writes. A member forgets them when it restarts, so the status keeps them.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::cache::LossyFailover;
use quorate_api::{CacheStatus, ConditionType, remove_condition, set_condition};
use quorate_wire::cache::CacheMemberStatus;

use crate::Event;
use crate::pool::{Member, View, saturating};
use crate::reason::Reason;

/// How long the condition stays.
const NOTICE_PERIOD: SignedDuration = SignedDuration::from_hours(1);

/// Updates `status.lossyFailovers` and the condition `LossyFailover`, and returns an event for each new one.
pub(super) fn record(view: &View<'_>, status: &mut CacheStatus, now: Timestamp) -> Vec<Event> {
    let members = view.members.values();
    let reports = members.filter_map(Member::kind_status::<CacheMemberStatus>);
    let recorded = &mut status.lossy_failovers;
    let mut events = Vec::new();
    for report in reports.flat_map(|own| own.lossy_failovers) {
        let failover = LossyFailover {
            shard: i32::try_from(report.shard).unwrap_or(i32::MAX),
            epoch: saturating(report.epoch),
            time: Time(now),
            from: report.members.join(", "),
            to: report.source.unwrap_or_default(),
        };
        let covers = |it: &LossyFailover| it.shard == failover.shard && it.epoch >= failover.epoch;
        if !recorded.iter().any(covers) {
            events.push(Event {
                warning: true,
                reason: Reason::LOSSY_FAILOVER,
                message: describe(&failover),
            });
            recorded.retain(|it| it.shard != failover.shard);
            recorded.push(failover);
        }
    }
    recorded.sort_by_key(|it| it.shard);
    let latest = recorded.iter().max_by_key(|it| it.time.0);
    let recent = latest.filter(|it| now.duration_since(it.time.0) < NOTICE_PERIOD);
    let type_ = ConditionType::LossyFailover;
    let common = &mut status.common;
    match recent.map(describe) {
        Some(message) => set_condition(
            &mut common.conditions,
            type_,
            true,
            Reason::LOSSY_FAILOVER.name(),
            &message,
            common.observed_generation,
            Time(now),
        ),
        None => remove_condition(&mut common.conditions, type_),
    }
    events
}

fn describe(failover: &LossyFailover) -> String {
    let LossyFailover {
        shard, from, to, ..
    } = failover;
    format!(
        "{to} replaced {from} as the primary of shard {shard} without a handover, so the acknowledged writes that it had not \
         received are lost. replication.acknowledge: Replica prevents this"
    )
}

//! Fewer brokers. The cluster is told who shall stay, and gives the others' partitions to those by itself, while all are served; no pod
//! goes before its broker keeps nothing. What was told last carries the resource's generation, so that an earlier word is neither
//! taken late nor believed to be the latest.

use quorate_api::CommitLog;
use quorate_wire::commit_log::{CommitLogMemberStatus, CommitLogSize, Resize};
use serde_json::Value;

use super::shape::GROUP;
use crate::Action;
use crate::common::owner::spec_version;
use crate::group::{Group, Lead};
use crate::pool::{Census, Crew, Pool, Reason, Step, View};

/// What a resource's cluster is to be told.
fn wanted(resource: &CommitLog) -> Resize {
    let status = resource.status.as_ref().map(|status| &status.common);
    Resize {
        generation: spec_version(&resource.metadata, status),
        brokers: u32::try_from(resource.spec.brokers).unwrap_or(0),
    }
}

/// How far the cluster is, as the broker beside the group's leader knows.
fn size(census: &Census<'_>, lead: Option<&Lead<'_>>) -> Option<CommitLogSize> {
    let own = census.member(lead?.ordinal).status?.own.clone()?;
    let own = serde_json::from_value::<CommitLogMemberStatus>(own);
    own.ok()?.size
}

/// The pool with as many brokers as are needed now: all that are there until the cluster has heard that there shall be fewer, and
/// then those that are wanted or still keep something.
pub(super) fn pool(resource: &CommitLog, pool: &Pool, view: &View<'_>) -> Pool {
    let there = view.replicas().unwrap_or(0);
    let lead = Lead::of(&view.census, GROUP);
    let heard = size(&view.census, lead.as_ref());
    let heard = heard.filter(|size| size.generation == wanted(resource).generation);
    let needed = heard.map_or(there, |size| {
        i32::try_from(size.needed).map_or(there, |needed| needed.min(there))
    });
    Pool {
        members: pool.members.max(needed),
        ..pool.clone()
    }
}

/// Tells the cluster how many brokers are wanted, and waits until the others keep nothing.
pub(super) fn drain(resource: &CommitLog, group: &Group<'_>, before: &Step) -> Step {
    let (view, wanted) = (group.view(), wanted(resource));
    let Some((lead, size)) = group.lead().and_then(|lead| {
        let size = size(&view.census, Some(lead))?;
        Some((lead, size))
    }) else {
        return Step::default();
    };
    if size.generation == wanted.generation {
        return match size.moving_partitions {
            0 => Step::default(),
            moving => Step::waits(
                Reason::SCALING,
                format!("{moving} partitions are on their way from brokers that go to others"),
            ),
        };
    }
    let stay = resource.spec.brokers;
    let all_answer = (0..stay).all(|ordinal| view.member(ordinal).status.is_some());
    if !all_answer || before.is_busy() {
        return Step::default();
    }
    let pod = view.pod_name(lead.ordinal);
    let ask = Action::ask(&pod, &view.member(lead.ordinal), wanted.into());
    if view.replicas().is_none_or(|there| there <= stay) {
        // Mostly something else of the resource has changed.
        return Step::acts(ask);
    }
    let words = format!("{stay} brokers take over what the others keep");
    Step::attempt(Reason::SCALING, Ok(()), words, ask)
}

/// What a broker that keeps nothing shows: whatever their number shall be, nothing is to be moved.
pub(super) fn imagined(asked: Option<(&str, &Value)>) -> Option<Value> {
    let size = match asked {
        None => CommitLogSize::default(),
        Some(("size", body)) => {
            let asked: Resize = serde_json::from_value(body.clone()).ok()?;
            CommitLogSize {
                generation: asked.generation,
                needed: asked.brokers,
                moving_partitions: 0,
            }
        }
        Some(_) => return None,
    };
    let shown = CommitLogMemberStatus {
        size: Some(size),
        ..CommitLogMemberStatus::default()
    };
    serde_json::to_value(shown).ok()
}

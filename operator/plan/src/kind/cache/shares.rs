//! Sharing the keys of a cluster out to another number of shards. Members are made first; then the cluster is told, and moves
//! what has to move by itself while all of it is served; and no member goes before nothing rests on it. What the cluster was
//! told last carries the resource's generation, so that an earlier word is neither taken late nor believed to be the latest.

use quorate_api::Cache;
use quorate_wire::cache::{CacheLayout, CacheMemberStatus, ShareOut};
use serde_json::Value;

use super::shape::GROUP;
use crate::Action;
use crate::common::owner::spec_version;
use crate::group::{Group, Lead};
use crate::pool::{Census, Crew, Pool, Reason, Step, View};

/// What a resource's cluster is to be told.
fn wanted(resource: &Cache) -> ShareOut {
    let count = |number: i32| u32::try_from(number).unwrap_or(0);
    let status = resource.status.as_ref().map(|status| &status.common);
    ShareOut {
        generation: spec_version(&resource.metadata, status),
        shards: count(resource.spec.shards),
        replicas: count(resource.spec.replicas),
    }
}

/// How far the cluster is, as the leader of its group knows.
fn layout(census: &Census<'_>, lead: Option<&Lead<'_>>) -> Option<CacheLayout> {
    let own = census.member(lead?.ordinal).status?.own.clone()?;
    serde_json::from_value::<CacheMemberStatus>(own)
        .ok()?
        .layout
}

/// The pool with as many members as are needed now: all that are there until the cluster has heard that there shall be fewer,
/// and then those that are wanted or still hold something.
pub(super) fn pool(resource: &Cache, pool: &Pool, view: &View<'_>) -> Pool {
    let there = view.replicas().unwrap_or(0);
    let lead = Lead::of(&view.census, GROUP.number);
    let layout = layout(&view.census, lead.as_ref());
    let heard = layout.filter(|layout| layout.generation == wanted(resource).generation);
    let needed = heard.map_or(there, |layout| {
        i32::try_from(layout.needed).map_or(there, |needed| needed.min(there))
    });
    Pool {
        members: pool.members.max(needed),
        ..pool.clone()
    }
}

/// Tells the cluster what is wanted, and waits until it is so.
pub(super) fn share_out(resource: &Cache, group: &Group<'_>, before: &Step) -> Step {
    let (view, wanted) = (group.view(), wanted(resource));
    let Some((lead, layout)) = group.lead().and_then(|lead| {
        let layout = layout(&view.census, Some(lead))?;
        Some((lead, layout))
    }) else {
        return Step::default();
    };
    let is_new = layout.shards == 0;
    let reason = if is_new {
        Reason::FORMING
    } else {
        Reason::SCALING
    };
    if layout.generation == wanted.generation {
        return match layout.settled {
            true => Step::default(),
            false => Step::waits(reason, under_way(&layout)),
        };
    }
    // The first keys need not wait until all vote.
    let members = i32::try_from(wanted.shards * (1 + wanted.replicas)).unwrap_or(i32::MAX);
    let all_answer = (0..members).all(|ordinal| view.member(ordinal).status.is_some());
    if !all_answer || before.is_busy() && !is_new {
        return Step::default();
    }
    let pod = view.pod_name(lead.ordinal);
    let ask = Action::ask(&pod, &view.member(lead.ordinal), wanted.into());
    if layout.shards == wanted.shards && layout.settled {
        // Mostly something else of the resource has changed.
        return Step::acts(ask);
    }
    let words = format!("the keys are shared out to {} shards", wanted.shards);
    Step::attempt(reason, Ok(()), words, ask)
}

fn under_way(layout: &CacheLayout) -> String {
    match layout.misplaced_slots {
        0 => "members take over what others hold".to_owned(),
        slots => format!("{slots} of 16384 slots are on their way to other shards"),
    }
}

/// What a member of an empty cluster shows: its keys are where they shall be as soon as that is said.
pub(super) fn imagined(asked: Option<(&str, &Value)>) -> Option<Value> {
    let layout = match asked {
        None => CacheLayout::default(),
        Some(("layout", body)) => {
            let asked: ShareOut = serde_json::from_value(body.clone()).ok()?;
            CacheLayout {
                generation: asked.generation,
                shards: asked.shards,
                misplaced_slots: 0,
                needed: asked.shards * (1 + asked.replicas),
                settled: true,
            }
        }
        Some(_) => return None,
    };
    let shown = CacheMemberStatus {
        layout: Some(layout),
        ..CacheMemberStatus::default()
    };
    serde_json::to_value(shown).ok()
}

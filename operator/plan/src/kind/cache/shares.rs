//! Resharding. New members are created first. The cluster then gets the new shard count and migrates slots by itself while
//! serving. A member is removed only once it holds nothing. Each request carries the spec version, so a delayed one is ignored
//! and an old acknowledgement is recognized.

use quorate_api::Cache;
use quorate_wire::cache::{CacheLayout, CacheMemberStatus, ShareOut};
use serde_json::Value;

use super::shape::GROUP;
use crate::Action;
use crate::common::owner::spec_version;
use crate::group::{Group, Lead};
use crate::pool::{Census, Crew, Pool, Reason, Step, View};

/// The resharding request for the spec.
fn wanted(resource: &Cache) -> ShareOut {
    let count = |number: i32| u32::try_from(number).unwrap_or(0);
    let status = resource.status.as_ref().map(|status| &status.common);
    ShareOut {
        generation: spec_version(&resource.metadata, status),
        shards: count(resource.spec.shards),
        replicas: count(resource.spec.replicas),
    }
}

/// The resharding progress, as the metadata group's leader reports it.
fn layout(census: &Census<'_>, lead: Option<&Lead<'_>>) -> Option<CacheLayout> {
    let own = census.member(lead?.ordinal).status?.own.clone()?;
    serde_json::from_value::<CacheMemberStatus>(own)
        .ok()?
        .layout
}

/// The pool with the members needed now. All stay until the cluster has acknowledged the spec, and then those that hold slots.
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

/// Sends the desired layout, and waits until the cluster reaches it.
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
    // The first layout need not wait until all voters have joined.
    let members = i32::try_from(wanted.shards * (1 + wanted.replicas)).unwrap_or(i32::MAX);
    let all_answer = (0..members).all(|ordinal| view.member(ordinal).status.is_some());
    if !all_answer || before.is_busy() && !is_new {
        return Step::default();
    }
    let pod = view.pod_name(lead.ordinal);
    let ask = Action::ask(&pod, &view.member(lead.ordinal), wanted.into());
    if layout.shards == wanted.shards && layout.settled {
        // Usually another part of the spec changed.
        return Step::acts(ask);
    }
    let words = format!("assigning the slots to {} shards", wanted.shards);
    Step::attempt(reason, Ok(()), words, ask)
}

fn under_way(layout: &CacheLayout) -> String {
    match layout.misplaced_slots {
        0 => "members are taking over shards from others".to_owned(),
        slots => format!("{slots} of 16384 slots are migrating to other shards"),
    }
}

/// The status of a fake member. Its cluster is empty, so resharding finishes at once.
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

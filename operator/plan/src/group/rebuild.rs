//! Rebuilds a Raft group that has lost its quorum from one survivor, on the user's explicit request.
//!
//! 1. `Stopping`: all pods are deleted. Only then do the claims get the new cluster ID.
//! 2. `Starting`: the survivor copies its data into a new single-member group. Only then are the other volumes deleted.
//! 3. The other members join as usual. An old member that returns has the old cluster ID, and is refused.
//!
//! A phase begins only once it is observed in the status, so the operator can restart at any point.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use kube::core::ObjectMeta;
use quorate_api::{Rebuild, RebuildPhase};
use quorate_wire::{MemberState, Suffrage};
use sha2::{Digest, Sha256};

use super::Group;
use crate::Event;
use crate::common::claim_owner::CLUSTER_ID;
use crate::digest::short;
use crate::pool::repair::wipe;
use crate::pool::{Member, Reason, Step, claims, may_reconcile, volumes};

/// Annotation of a resource: `POD accept-data-loss TIME`.
pub const REBUILD_FROM: &str = "quorate.dev/rebuild-from";
/// Annotation of a claim: the ID of the rebuilt cluster that has no use for its data.
const SUPERSEDED_BY: &str = "quorate.dev/superseded-by";
/// A request expires, so that one left in a manifest cannot take effect in a later outage.
const REQUEST_LIFETIME: SignedDuration = SignedDuration::from_mins(5);

impl Group<'_> {
    /// The step of a rebuild, which replaces all other phases. `None` if none is in progress.
    pub(crate) fn rebuild(&self, meta: &ObjectMeta, record: &mut Option<Rebuild>) -> Option<Step> {
        may_reconcile(&self.view)
            .ok()
            .filter(|()| meta.deletion_timestamp.is_none())?;
        match record {
            Some(rebuild) if rebuild.phase == RebuildPhase::Stopping => {
                return Some(self.stop_old_members(rebuild));
            }
            Some(rebuild) if rebuild.phase == RebuildPhase::Starting => {
                return Some(self.start_survivor(rebuild));
            }
            _ => {}
        }
        let request = meta.annotations.as_ref()?.get(REBUILD_FROM)?;
        if record.as_ref().is_some_and(|last| last.request == *request) {
            return None;
        }
        let (phase, incarnation, message) = match self.check_rebuild(request) {
            Ok((id, loss)) => (RebuildPhase::Stopping, Some(id), loss),
            Err(why) => (RebuildPhase::Refused, None, why),
        };
        *record = Some(Rebuild {
            request: request.clone(),
            phase,
            message: message.clone(),
            incarnation,
        });
        let events = vec![Event {
            warning: true,
            reason: Reason::REBUILDING,
            message: message.clone(),
        }];
        (phase == RebuildPhase::Stopping).then(|| Step {
            events,
            ..Step::waits(Reason::REBUILDING, message)
        })
    }

    /// The survivor's ID and the possible loss, or why the request is refused.
    fn check_rebuild(&self, request: &str) -> Result<(String, String), String> {
        let view = &self.view;
        let [pod, "accept-data-loss", time] = request.split_whitespace().collect::<Vec<_>>()[..]
        else {
            return Err(format!(
                "{REBUILD_FROM} must be `POD accept-data-loss TIME`"
            ));
        };
        if !time
            .parse::<Timestamp>()
            .is_ok_and(|time| view.now.duration_since(time).abs() <= REQUEST_LIFETIME)
        {
            return Err(
                "the request's time must be in RFC 3339 form, and within five minutes of now"
                    .into(),
            );
        }
        let running = |member: Member<'_>| {
            member.state() == Some(MemberState::Running) && member.claim.is_some()
        };
        let survivor = self
            .survivor(request)
            .filter(|member| running(*member) && self.is_formed());
        let Some((id, group)) = survivor
            .and_then(|it| it.id().zip(it.group(self.spec.number)))
            .filter(|(_, group)| group.last > 0)
        else {
            return Err(format!(
                "{pod} is not a running member with data; choose one from status.members"
            ));
        };
        let voters: Vec<_> = group
            .configuration
            .members
            .iter()
            .filter(|member| member.suffrage != Suffrage::Learner)
            .collect();
        let responding = voters.iter().filter(|voter| {
            view.members
                .values()
                .any(|member| running(*member) && member.id() == Some(&voter.id))
        });
        if self.leader_view.is_some()
            || responding.count() * 2 > voters.len() && !group.configuration.joint
        {
            return Err(
                "a majority of the members is running, so the group needs no rebuild".into(),
            );
        }
        let loss = format!(
            "rebuilding from {pod}, whose log ends at index {}: acknowledged writes after it are lost, and the other members' volumes are deleted",
            group.last
        );
        Ok((id.to_owned(), loss))
    }

    fn survivor(&self, request: &str) -> Option<Member<'_>> {
        Some(
            self.view
                .member(self.view.ordinal(request.split_whitespace().next()?)?),
        )
    }

    fn new_cluster_id(&self, rebuild: &Rebuild) -> String {
        format!(
            "{}-{}",
            self.view.pool.owner.uid(),
            short(Sha256::new_with_prefix(&rebuild.request))
        )
    }

    fn with_pods(&self, replicas: i32, message: impl Into<String>) -> Step {
        let pool = self.view.pool.name.name;
        Step::waits(Reason::REBUILDING, message)
            .replicas(pool, replicas)
            .partition(pool, 0)
    }

    fn stop_old_members(&self, rebuild: &mut Rebuild) -> Step {
        let view = &self.view;
        let is_leaving = |member: &Member<'_>| {
            member
                .claim
                .is_some_and(|claim| claim.metadata.deletion_timestamp.is_some())
        };
        if view.replicas() != Some(0) || view.pods() > 0 || view.members.values().any(is_leaving) {
            return self.with_pods(
                0,
                "deleting the old members' pods; for a pod on a lost machine, delete its Node",
            );
        }
        let (id, survivor) = (
            self.new_cluster_id(rebuild),
            self.survivor(&rebuild.request).map(|member| member.ordinal),
        );
        let marks = claims::update(view, |member| {
            let keys = std::iter::once(CLUSTER_ID)
                .chain((Some(member.ordinal) != survivor).then_some(SUPERSEDED_BY));
            keys.map(|key| (key.to_owned(), id.clone()))
                .collect::<BTreeMap<_, _>>()
        });
        if marks.actions.is_empty() {
            rebuild.phase = RebuildPhase::Starting;
        }
        marks.and(self.with_pods(0, "assigning the new cluster ID"))
    }

    fn start_survivor(&self, rebuild: &mut Rebuild) -> Step {
        let (view, id) = (&self.view, self.new_cluster_id(rebuild));
        // Without pods, the revision with the new cluster ID becomes the current one, and no rollout follows.
        if view.has_new_template || view.is_between_revisions() {
            return self.with_pods(0, "assigning the new cluster ID");
        }
        let survivor = self.survivor(&rebuild.request).unwrap_or_default().ordinal;
        let replicas = view.wanted().max(survivor + 1);
        if self.leader_view.is_none() {
            return self
                .with_pods(
                    replicas,
                    format!(
                        "waiting for {} to start the new cluster",
                        view.pod_name(survivor)
                    ),
                )
                .and(volumes::grow(view));
        }
        let superseded: Vec<_> = view
            .members
            .values()
            .filter(|member| claims::get(member, SUPERSEDED_BY) == Some(&id))
            .collect();
        if superseded.is_empty() {
            rebuild.phase = RebuildPhase::Completed;
        }
        self.with_pods(replicas, "replacing the other members' volumes")
            .and(Step::with_actions(superseded.into_iter().flat_map(wipe)))
    }
}

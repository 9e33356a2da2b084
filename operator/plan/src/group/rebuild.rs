//! Rebuilds a RaftCluster that has lost its quorum from one survivor, on the user's explicit request. The other kinds
//! are rebuilt [in place](super::rebuild_in_place).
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
use quorate_wire::{MemberState, MemberStatus, Suffrage};
use sha2::{Digest, Sha256};

use super::Group;
use super::predicates::is_alone;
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
        self.accept_rebuild(meta, record, |survivor| self.check_rebuild(survivor))
    }

    /// Records a new request. `check` returns the possible loss, or why the survivor is refused.
    pub(super) fn accept_rebuild(
        &self,
        meta: &ObjectMeta,
        record: &mut Option<Rebuild>,
        check: impl FnOnce(&Member<'_>) -> Result<String, String>,
    ) -> Option<Step> {
        let request = meta.annotations.as_ref()?.get(REBUILD_FROM)?;
        if record.as_ref().is_some_and(|last| last.request == *request) {
            return None;
        }
        let checked = self
            .parse_request(request)
            .and_then(|survivor| Ok((check(&survivor)?, survivor.id())));
        let (phase, incarnation, message) = match checked {
            Ok((loss, id)) => (RebuildPhase::Stopping, id.map(str::to_owned), loss),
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

    /// The survivor that a request names, if the request is valid and the survivor has data.
    fn parse_request(&self, request: &str) -> Result<Member<'_>, String> {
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
        let has_data = |member: &Member<'_>| {
            let group = member.group(self.spec.number);
            is_running(member) && group.is_some_and(|it| it.last > 0) || has_damaged_log(member)
        };
        let survivor = self.survivor(request);
        survivor
            .filter(|it| has_data(it) && self.is_formed())
            .ok_or_else(|| {
                format!("{pod} is not a running member with data; choose one from status.members")
            })
    }

    /// Refuses a group that may elect a leader by itself, judged by the survivor's configuration.
    pub(super) fn check_quorum_lost(&self, survivor: &Member<'_>) -> Result<(), String> {
        let has_majority = survivor.group(self.spec.number).is_some_and(|group| {
            let members = group.configuration.members.iter();
            let voters: Vec<_> = members
                .filter(|it| it.suffrage != Suffrage::Learner)
                .collect();
            let responding = voters.iter().filter(|voter| {
                let mut members = self.view.members.values();
                members.any(|member| is_running(member) && member.id() == Some(&voter.id))
            });
            responding.count() * 2 > voters.len() && !group.configuration.joint
        });
        if self.leader_view.is_some() || has_majority {
            return Err(
                "a majority of the members is running, so the group needs no rebuild".into(),
            );
        }
        Ok(())
    }

    /// The possible loss, or why the request is refused.
    fn check_rebuild(&self, survivor: &Member<'_>) -> Result<String, String> {
        self.check_quorum_lost(survivor)?;
        let pod = self.view.pod_name(survivor.ordinal);
        let end = match survivor.group(self.spec.number) {
            Some(group) if is_running(survivor) => format!("ends at index {}", group.last),
            _ => {
                if let Some(other) = self.view.members.values().find(|it| is_running(it)) {
                    let other = self.view.pod_name(other.ordinal);
                    return Err(format!(
                        "{pod} is damaged, and {other} is not: choose that one"
                    ));
                }
                "is cut at its damage".to_owned()
            }
        };
        Ok(format!(
            "rebuilding from {pod}, whose log {end}: acknowledged writes after it are lost, and the other members' volumes are deleted"
        ))
    }

    /// The command that starts a rebuild, as advice for this host.
    pub(super) fn rebuild_command(&self, pod: &str) -> String {
        let resource = self.view.pool.owner.qualified_name();
        self.view
            .advice(&format!("`quorate rebuild {resource} --from {pod}`"))
    }

    /// The advice for a sole member whose log is damaged.
    pub(super) fn cut_advice(&self) -> Option<String> {
        let mut members = self.view.members.values();
        let member = members.find(|it| has_damaged_log(it) && is_alone(self, it))?;
        let pod = self.view.pod_name(member.ordinal);
        Some(format!(
            "but {pod} is the only member, so keep its volume: restore a backup, or cut the log with {}, which loses the writes after the damage",
            self.rebuild_command(&pod)
        ))
    }

    /// The advice for a group with so many damaged voters that it cannot replace them.
    pub(super) fn damaged_majority_advice(&self) -> Option<String> {
        let voters = || (0..self.voters()).map(|ordinal| self.view.member(ordinal));
        let damaged = voters().filter(|it| it.state() == Some(MemberState::Damaged));
        if self.leader_view.is_some() || self.voters() < 2 || damaged.count() * 2 < voters().count()
        {
            return None;
        }
        let mut text = "but no member can be replaced without a quorum, so keep every volume: restore a backup".to_owned();
        if self.spec.rebuild_loss.is_ok()
            && let Some(survivor) = voters().find(|it| is_running(it))
        {
            let command = self.rebuild_command(&self.view.pod_name(survivor.ordinal));
            text = format!("{text}, or keep this cluster with {command}");
        }
        Some(text)
    }

    pub(super) fn survivor(&self, request: &str) -> Option<Member<'_>> {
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

pub(super) fn is_running(member: &Member<'_>) -> bool {
    member.state() == Some(MemberState::Running) && member.claim.is_some()
}

pub(super) fn has_damaged_log(member: &Member<'_>) -> bool {
    member.claim.is_some() && member.status.is_some_and(MemberStatus::has_damaged_log)
}

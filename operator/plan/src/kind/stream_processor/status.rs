//! The status of a StreamProcessor, from what its members report.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::stream_processor::{CompletedCheckpoint, JobProgress, StreamProcessorMember};
use quorate_api::{BackupStatus, Status, StreamProcessor, StreamProcessorStatus};
use quorate_wire::stream_processor::{Job, JobPhase, JobStatus, StreamProcessorMemberStatus};
use serde_json::Value;

use super::constants::GROUP;
use crate::group::LeaderView;
use crate::pool::{self, Member, saturating};
use crate::{KindStatus, ObservedMembers};

/// The state of the job, if this member is the coordinator.
pub(super) fn job_status(member: &Member<'_>) -> Option<JobStatus> {
    member.kind_status::<StreamProcessorMemberStatus>()?.job
}

/// The coordinator's ordinal, and its view of the job.
pub(super) fn coordinator(members: &ObservedMembers<'_>) -> Option<(i32, JobStatus)> {
    let ordinal = LeaderView::of(members, GROUP.number)?.ordinal;
    Some((ordinal, job_status(&members.member(ordinal))?))
}

pub(super) fn report(
    resource: &StreamProcessor,
    pools: &[&ObservedMembers<'_>],
    status: &mut StreamProcessorStatus,
) {
    let is_tls = crate::tls_transition::clients_use_tls(&resource.spec.tls, &status.common);
    let scheme = if is_tls { "https" } else { "http" };
    pool::report_status(pools, scheme, &mut status.common);
    let found = coordinator(pools[0]);
    (status.leader, status.job) = found
        .map(|(ordinal, job)| (pools[0].pod_name(ordinal), progress(job)))
        .unzip();
    status.members = pool::member_entries(pools, |common, member| {
        let own = member.kind_status::<StreamProcessorMemberStatus>();
        StreamProcessorMember {
            common,
            incarnation: member.id().map(str::to_owned),
            key_groups: own.as_ref().map(|own| own.key_groups.into()),
            standby_key_groups: own.as_ref().map(|own| own.standby_key_groups.into()),
        }
    });
}

fn progress(job: JobStatus) -> JobProgress {
    // A watermark comes from users' records, and the API server refuses a negative year.
    let time = |ms: i64| {
        Timestamp::from_second(ms / 1000)
            .ok()
            .filter(|_| ms >= 0)
            .map(Time)
    };
    JobProgress {
        phase: format!("{:?}", job.phase),
        attempt: saturating(job.attempt),
        lag_records: saturating(job.lag_records),
        late_records: saturating(job.late_records),
        undecodable_records: saturating(job.undecodable_records),
        last_checkpoint: job.last_checkpoint.and_then(|it| {
            Some(CompletedCheckpoint {
                epoch: saturating(it.epoch),
                time: time(it.time_ms)?,
            })
        }),
        watermark: job.watermark_ms.and_then(time),
        watermark_held_by: job.watermark_held_by,
    }
}

/// The status of a fake member. It has no state, so a resize finishes at once.
pub(super) fn fake(request: Option<(&str, &Value)>) -> Option<Value> {
    let mut job = JobStatus::default();
    if let Some((path, body)) = request {
        let request: Job = serde_json::from_value(body.clone())
            .ok()
            .filter(|_| path == "job")?;
        (job.generation, job.needed, job.phase) =
            (request.generation, request.replicas, JobPhase::Running);
    }
    serde_json::to_value(StreamProcessorMemberStatus {
        job: Some(job),
        ..StreamProcessorMemberStatus::default()
    })
    .ok()
}

impl KindStatus for StreamProcessorStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn backup(&mut self) -> Option<&mut Option<BackupStatus>> {
        Some(&mut self.backup)
    }

    fn clear_observed(&mut self) {
        (self.leader, self.job) = (None, None);
    }

    fn has_served(&mut self) -> bool {
        self.common.stable.is_some()
    }
}

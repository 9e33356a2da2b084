//! A cron job whose runs call a webhook. Across failovers, no scheduled time is used twice, runs do
//! not overlap, the schedule continues, and every finished run is reported. A repeated backfill
//! runs once for each of its times, in order, unless it is cancelled. Every scheduled time has a
//! run or is recorded as skipped.

use quorate_job_queue_core::api::{Caller, Request};
use quorate_job_queue_core::controller::Call;
use quorate_job_queue_core::delivery::{Delivery, DeliveryResult};
use quorate_job_queue_core::job::{Job, JobState};
use serde_json::{Value, from_value, json};

use super::committed::number;
use super::oracle::CRON;
use super::state::{CronClient, CronProgress, ReplyTo, World};
use crate::harness::Phase;

/// The times of the backfill, in Unix seconds.
const BACKFILL: [u64; 2] = [86_400, 86_401];

fn scheduled_time(job: &Job) -> u64 {
    job.spec.env["QUORATE_PARAM_TIME"]
        .parse()
        .expect("the time is in seconds")
}

impl World {
    /// Fault: a tenant creates the cron job.
    pub(super) fn start_cron(&mut self, _: usize) {
        let offset_seconds = if self.rng.bool() { 3600 } else { 0 };
        self.kind.cron.get_or_insert(CronClient {
            offset_seconds,
            ..CronClient::default()
        });
    }

    fn cron_runs(&self) -> impl Iterator<Item = &Job> {
        let jobs = self.kind.oracle.jobs.values().map(Box::as_ref);
        jobs.filter(|job| job.spec.name == CRON)
    }

    fn scheduled_runs(&self) -> impl Iterator<Item = &Job> {
        self.cron_runs()
            .filter(|job| !BACKFILL.contains(&scheduled_time(job)))
    }

    fn unfinished_backfill_runs(&self) -> impl Iterator<Item = &Job> {
        self.cron_runs()
            .filter(|job| BACKFILL.contains(&scheduled_time(job)) && !job.state.is_finished())
    }

    /// Sometimes cancels the backfill.
    fn maybe_cancel_backfill(&mut self) {
        let ids = Vec::from_iter(self.unfinished_backfill_runs().map(|job| job.id));
        if !ids.is_empty() && self.rng.u8(..6) == 0 {
            self.counters.add("backfills cancelled");
            self.cancel(
                ids,
                Caller::Tenant("a".into()),
                Request::CancelBackfill(CRON.into()),
            );
        }
    }

    /// Applies the cron job again and again, and deletes it once it has run after the faults.
    pub(super) fn step_cron(&mut self) {
        let runs = self.scheduled_runs().count();
        self.maybe_cancel_backfill();
        let row = self.kind.oracle.cron_row.as_ref();
        let is_paused = row.is_some_and(|row| row["spec"]["paused"] == true);
        let Some(cron) = &mut self.kind.cron else {
            return;
        };
        if self.phase == Phase::Faults {
            cron.runs_during_faults = runs;
        }
        let request = if runs > cron.runs_during_faults {
            Request::DeleteCron(CRON.into())
        } else if is_paused && (self.phase != Phase::Faults || self.rng.u8(..4) == 0) {
            Request::PauseCron(CRON.into(), false)
        } else if self.phase == Phase::Faults && cron.progress.is_some() && self.rng.u8(..8) == 0 {
            Request::PauseCron(CRON.into(), true)
        } else if self.phase == Phase::Faults && self.rng.u8(..4) == 0 {
            let period = json!({ "from": "1970-01-02T00:00:00Z", "to": "1970-01-02T00:00:01Z" });
            Request::BackfillCron(
                CRON.into(),
                from_value(period).expect("the period is valid"),
                Some(CRON.into()),
            )
        } else {
            let spec = json!({
                "schedule": "* * * * * *",
                "timeParameters": { "time": "%s" },
                "timeOffset": (cron.offset_seconds > 0).then(|| format!("-{}s", cron.offset_seconds)),
                "job": { "command": [CRON], "queue": "x", "resources": { "cpu": 1 }, "webhooks": [{ "name": CRON }] },
            });
            Request::PutCron(CRON.into(), from_value(spec).expect("the spec is valid"))
        };
        let sync = Request::SyncDeliveries(std::mem::take(&mut cron.results));
        self.call(
            ReplyTo::Ignored,
            Call::Api(Caller::Tenant("a".into()), request),
        );
        self.call(ReplyTo::WebhookSender, Call::Api(Caller::Admin(None), sync));
    }

    /// Makes the calls that are due. During the faults, half of them fail.
    pub(super) fn call_webhooks(&mut self, due: &Value) {
        let cron = self.kind.cron.as_mut().expect("it has asked for them");
        for (key, delivery) in due.as_object().expect("the calls are listed by key") {
            let Delivery { id, body, .. } = from_value(delivery.clone()).expect("the call decodes");
            let job = body["data"]["id"].as_u64().expect("the call names a job");
            assert!(
                self.kind.oracle.jobs[&job].state.is_finished(),
                "webhooks: job {job} is reported before its end is committed"
            );
            let status = if self.phase == Phase::Faults && self.rng.bool() {
                self.rng.bool().then_some(503)
            } else {
                self.counters.add("cron runs reported to a webhook");
                cron.reported.insert(job);
                Some(200)
            };
            cron.results.push(DeliveryResult {
                key: key.clone(),
                id,
                status,
            });
        }
    }

    pub(super) fn check_cron_runs(&mut self) {
        let Some(cron) = &self.kind.cron else { return };
        let active = self
            .cron_runs()
            .filter(|job| matches!(job.state, JobState::Pending | JobState::Running));
        let has_backfill = self.scheduled_runs().count() < self.cron_runs().count();
        let order = |old: &&Job, new: &&Job| {
            // Only a backfill makes runs queue.
            let is_waiting = matches!(new.state, JobState::Waiting | JobState::Cancelled);
            let is_queued = has_backfill && is_waiting && new.attempt == 0;
            (old.state.is_finished() || is_queued) && scheduled_time(old) < scheduled_time(new)
        };
        assert!(
            active.count() <= 1 && self.scheduled_runs().is_sorted_by(order),
            "cron: two runs overlap, or have the same scheduled time: {:?}",
            Vec::from_iter(self.cron_runs().map(|job| (scheduled_time(job), job.state)))
        );
        for job in self.scheduled_runs() {
            let second = number(&self.kind.oracle.job_rows[&job.id], "submittedAt") / 1000;
            assert_eq!(
                scheduled_time(job) + cron.offset_seconds,
                second,
                "cron: job {} is not for the latest time that is due",
                job.id
            );
        }
        let times = Vec::from_iter(
            self.cron_runs()
                .map(scheduled_time)
                .filter(|time| BACKFILL.contains(time)),
        );
        assert!(
            times.is_empty() || times == BACKFILL,
            "cron: a backfill runs for {times:?}"
        );
        self.counters.add_if("backfills checked", !times.is_empty());
        self.check_skipped_times();
    }

    /// Each second that the schedule passes gets a run or a record, and a backfill makes it skip none.
    fn check_skipped_times(&mut self) {
        // After the faults, the cron job may be deleted and created again.
        let is_checked = self.phase == Phase::Faults;
        let Some(row) = self.kind.oracle.cron_row.as_ref().filter(|_| is_checked) else {
            return;
        };
        let new = CronProgress {
            next: number(row, "nextAt").max(number(row, "pausedFrom")) / 1000,
            runs: self.scheduled_runs().count() as u64,
            skipped: number(&row["skipped"]["total"], "times"),
            has_unfinished_backfill: self.unfinished_backfill_runs().next().is_some(),
        };
        let cron = self.kind.cron.as_mut().expect("it has created the row");
        let Some(old) = cron.progress.replace(new) else {
            return;
        };
        assert_eq!(
            new.next - new.runs - new.skipped,
            old.next - old.runs - old.skipped,
            "cron: a time is lost or counted twice between {old:?} and {new:?}"
        );
        if new.skipped > old.skipped {
            self.counters.add("skipped times checked");
            let gap = row["skipped"]["gaps"]
                .as_array()
                .and_then(|gaps| gaps.last());
            let reason = gap.and_then(|gap| gap["reason"].as_str());
            assert!(
                !(old.has_unfinished_backfill && new.has_unfinished_backfill)
                    || reason.is_some_and(|it| !it.contains("had not finished")),
                "cron: a time is skipped during a backfill, because {reason:?}"
            );
        }
    }

    /// The liveness condition.
    pub(super) fn unfinished_cron(&self) -> Option<String> {
        let CronClient {
            runs_during_faults,
            reported,
            ..
        } = self.kind.cron.as_ref()?;
        if self.scheduled_runs().count() == *runs_during_faults {
            return Some("the cron job does not run".into());
        }
        let job = self.cron_runs().find(|job| !reported.contains(&job.id))?;
        Some(format!("job {} is not reported to its webhook", job.id))
    }
}

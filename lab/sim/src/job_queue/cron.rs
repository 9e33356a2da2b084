//! A cron job whose runs call a webhook. Across failovers, no scheduled time is used twice, runs do
//! not overlap, the schedule continues, and every finished run is reported.

use quorate_job_queue_core::api::{Caller, Request};
use quorate_job_queue_core::controller::Call;
use quorate_job_queue_core::delivery::{Delivery, DeliveryResult};
use quorate_job_queue_core::job::Job;
use serde_json::{Value, from_value, json};

use super::oracle::CRON;
use super::state::{CronClient, ReplyTo, World};
use crate::harness::Phase;

impl World {
    /// Fault: a tenant creates the cron job.
    pub(super) fn start_cron(&mut self, _: usize) {
        self.kind.cron.get_or_insert_default();
    }

    fn cron_runs(&self) -> impl Iterator<Item = &Job> {
        let jobs = self.kind.oracle.jobs.values().map(Box::as_ref);
        jobs.filter(|job| job.spec.name == CRON)
    }

    /// Applies the cron job again and again, and deletes it once it has run after the faults.
    pub(super) fn step_cron(&mut self) {
        let runs = self.cron_runs().count();
        let Some(cron) = &mut self.kind.cron else {
            return;
        };
        if self.phase == Phase::Faults {
            cron.runs_during_faults = runs;
        }
        let request = if runs > cron.runs_during_faults {
            Request::DeleteCron(CRON.into())
        } else {
            let spec = json!({
                "schedule": "* * * * * *",
                "timeParameters": { "time": "%s" },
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

    pub(super) fn check_cron_runs(&self) {
        let order = |old: &&Job, new: &&Job| {
            let [before, after] = [old, new].map(|job| &job.spec.env["QUORATE_PARAM_TIME"]);
            old.state.is_finished() && before < after
        };
        assert!(
            self.kind.cron.is_none() || self.cron_runs().is_sorted_by(order),
            "cron: two runs overlap, or have the same scheduled time"
        );
    }

    /// The liveness condition.
    pub(super) fn unfinished_cron(&self) -> Option<String> {
        let CronClient {
            runs_during_faults,
            reported,
            ..
        } = self.kind.cron.as_ref()?;
        if self.cron_runs().count() == *runs_during_faults {
            return Some("the cron job does not run".into());
        }
        let job = self.cron_runs().find(|job| !reported.contains(&job.id))?;
        Some(format!("job {} is not reported to its webhook", job.id))
    }
}

//! Usage records and the chargeback report.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::State;
use super::describe::{resource_seconds, timestamp};
use super::rows::RowKey;
use crate::api::Caller;
use crate::charges::by_month;
use crate::error::{Result, require};
use crate::job::{Outcome, PastAttempt};
use crate::scheduler::JobId;
use crate::storage::Journal;

impl State {
    pub(super) fn record_usage(&mut self, id: JobId, attempt: &PastAttempt) {
        let (job, duration) = (self.job(id), attempt.finished_at - attempt.started_at);
        let total = job.billed_resources(attempt.started_at..attempt.finished_at);
        let used = total
            .iter()
            .map(|(name, amount)| (name.to_owned(), u128::from(amount) * u128::from(duration)))
            .collect();
        let (tenant, queue) = (job.tenant.clone(), job.spec.queue.clone());
        let record = json!({
            "queue": queue,
            "job": id,
            "name": job.spec.name,
            "attempt": attempt.attempt,
            "outcome": attempt.outcome,
            "startedAt": timestamp(attempt.started_at),
            "finishedAt": timestamp(attempt.finished_at),
            "seconds": duration as f64 / 1000.0,
            "resourceSeconds": resource_seconds(&used),
        });
        self.append_record(Journal::Usage, &tenant, record);
        for (month, duration) in by_month(attempt.started_at..attempt.finished_at) {
            let key = format!("{tenant}/{month}/{queue}");
            self.changed_rows.insert(RowKey::Charges(key.clone()));
            let charges = self.rows.charges.entry(key).or_default();
            charges.add(&total, duration, &self.policy);
        }
        let usage = self.tenant_row(&tenant).queues.entry(queue).or_default();
        usage.attempts += 1;
        for (name, amount) in used {
            *usage.resource_time.entry(name).or_default() += amount;
        }
        if attempt.outcome == Outcome::Succeeded {
            usage.run_time = Some(
                usage
                    .run_time
                    .map_or(duration, |mean| (7 * mean + duration) / 8),
            );
        }
    }

    /// The charges of one month, or of all.
    pub(super) fn chargeback(&self, caller: &Caller, month: Option<&str>) -> Result<Value> {
        let is_month =
            |it: &str| it.len() == 7 && format!("{it}-01").parse::<jiff::civil::Date>().is_ok();
        require(
            month.is_none_or(is_month),
            "month",
            "must be a year and a month, such as 2026-12",
        )?;
        let is_selected = |key: &str| {
            let [tenant, its_month, _] = split_key(key);
            caller.sees(tenant) && month.is_none_or(|month| month == its_month)
        };
        let stored = self.rows.charges.iter().filter(|(key, _)| is_selected(key));
        let mut rows: BTreeMap<_, _> = stored.map(|(key, it)| (key.clone(), it.clone())).collect();
        // Without the running attempts, a month's total would still grow after its end.
        for id in BTreeSet::from_iter(self.jobs_on_node.values().flatten()) {
            let job = self.job(*id);
            let Some(lease) = &job.lease else { continue };
            let period = lease.started_at..self.held_until(&lease.ranks[0].node, lease.started_at);
            let total = job.billed_resources(period.clone());
            for (month, duration) in by_month(period) {
                let key = format!("{}/{month}/{}", job.tenant, job.spec.queue);
                if is_selected(&key) {
                    rows.entry(key)
                        .or_default()
                        .add(&total, duration, &self.policy);
                }
            }
        }
        let items = rows.iter().flat_map(|(key, charges)| {
            let [tenant, month, queue] = split_key(key);
            charges.0.iter().map(move |charge| {
                json!({
                    "tenant": tenant,
                    "month": month,
                    "queue": queue,
                    "resource": charge.resource,
                    "hours": (charge.hours() * 1e6).round() / 1e6,
                    "cost": charge.cost(),
                    "currency": charge.currency,
                })
            })
        });
        Ok(json!({ "items": Value::from_iter(items) }))
    }
}

fn split_key(key: &str) -> [&str; 3] {
    let mut parts = key.splitn(3, '/');
    [(); 3].map(|()| parts.next().expect("the key is TENANT/MONTH/QUEUE"))
}

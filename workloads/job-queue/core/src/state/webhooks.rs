//! The outbox of webhook calls. A call is stored in the batch that finishes its job, so a leader
//! change may repeat it but cannot lose it. Each pair of a tenant and a webhook has its own queue.

use std::collections::BTreeSet;
use std::collections::btree_map::Range;

use serde_json::{Map, Value, json};

use super::State;
use super::describe::job_summary;
use super::rows::RowKey;
use crate::delivery::{Delivery, DeliveryResult};
use crate::error::{Result, require};
use crate::job::{JobState, WorkflowId};
use crate::scheduler::{JobId, Millis};
use crate::spec::{WebhookCondition, WebhookSpec};

const MAX_WEBHOOKS: usize = 8;
const MAX_QUEUE_LENGTH: u64 = 20_000;
/// Only the first calls of a queue are tried, which bounds the load on a failing destination.
const MAX_IN_FLIGHT: usize = 8;
const MIN_BACKOFF: Millis = 1000;
const MAX_BACKOFF: Millis = 300_000;
const RETRY_PERIOD: Millis = 86_400_000;

impl State {
    pub(super) fn check_webhooks(&self, tenant: &str, webhooks: &[WebhookSpec]) -> Result<()> {
        require(
            webhooks.len() <= MAX_WEBHOOKS,
            "webhooks",
            format_args!("may have at most {MAX_WEBHOOKS} entries"),
        )?;
        for WebhookSpec { name, .. } in webhooks {
            let listed = self.listed_webhooks(tenant);
            require(
                listed.contains(&name),
                "webhooks",
                format_args!(
                    "{name:?} is not one of {listed:?}, which spec.webhooks lists for this tenant"
                ),
            )?;
        }
        Ok(())
    }

    fn listed_webhooks(&self, tenant: &str) -> Vec<&String> {
        let all = self.policy.webhooks.iter();
        all.filter(|it| it.tenants.is_empty() || it.tenants.iter().any(|name| name == tenant))
            .map(|it| &it.name)
            .collect()
    }

    pub(super) fn notify_job(&mut self, id: JobId) {
        let job = self.job(id);
        for webhook in selected(&job.spec.webhooks, job.state) {
            self.enqueue_delivery(webhook, "job", job_summary(self.job(id)));
        }
    }

    pub(super) fn notify_workflow(&mut self, id: WorkflowId) {
        for webhook in selected(&self.rows.workflows[&id].webhooks, self.workflow_state(id)) {
            self.enqueue_delivery(webhook, "workflow", self.workflow_summary(id));
        }
    }

    fn delivery_queue(&self, tenant: &str, webhook: &str) -> Range<'_, String, Delivery> {
        let keys = key(tenant, webhook, 0)..key(tenant, webhook, u64::MAX);
        self.rows.deliveries.range(keys)
    }

    fn enqueue_delivery(&mut self, webhook: String, kind: &str, summary: Value) {
        let [tenant, name, state] = ["tenant", "name", "state"]
            .map(|field| summary[field].as_str().expect("summaries have this field"));
        let id = &summary["id"];
        let last = self.delivery_queue(tenant, &webhook).next_back();
        let sequence = last.map_or(0, |(_, last)| last.sequence + 1);
        if let Some(oldest) = sequence.checked_sub(MAX_QUEUE_LENGTH) {
            self.end_delivery(
                &key(tenant, &webhook, oldest),
                "dropped: too many calls wait",
            );
        }
        let key = key(tenant, &webhook, sequence);
        let title = format!("{kind} {id} {name}");
        let text = format!("{} of tenant {tenant}: {state}", title.trim_end());
        let delivery = Delivery {
            id: format!("{kind}-{id}-{}-{webhook}", self.rows.counters.revision),
            // Slack and compatible services show `text`.
            body: json!({ "type": format!("{kind}.finished"), "text": text, "data": summary }),
            webhook,
            tenant: tenant.into(),
            object: format!("{kind}s/{id}"),
            sequence,
            created_at: self.now,
            due_at: self.now,
        };
        self.changed_rows.insert(RowKey::Delivery(key.clone()));
        self.rows.deliveries.insert(key, delivery);
    }

    fn end_delivery(&mut self, key: &str, action: &str) {
        if let Some(delivery) = self.rows.deliveries.remove(key) {
            self.changed_rows.insert(RowKey::Delivery(key.into()));
            let actor = format!("webhooks/{}", delivery.webhook);
            self.audit(&delivery.tenant, &actor, action, delivery.object);
        }
    }

    fn record_delivery(&mut self, DeliveryResult { key, id, status }: DeliveryResult) {
        let Some(delivery) = self.rows.deliveries.get_mut(&key).filter(|it| it.id == id) else {
            return;
        };
        let age = self.now.saturating_sub(delivery.created_at);
        match status {
            Some(200..300) => self.end_delivery(&key, "delivered"),
            None | Some(408 | 429 | 500..) if age < RETRY_PERIOD => {
                // Waiting for as long as it has waited so far doubles the delay.
                delivery.due_at = self.now + age.clamp(MIN_BACKOFF, MAX_BACKOFF);
                self.changed_rows.insert(RowKey::Delivery(key));
            }
            Some(status) => self.end_delivery(&key, &format!("dropped: status {status}")),
            None => self.end_delivery(&key, "dropped: no response"),
        }
    }

    /// Records the host's results, and returns the calls that are due, by key.
    pub(super) fn sync_deliveries(&mut self, results: Vec<DeliveryResult>) -> Value {
        for result in results {
            self.record_delivery(result);
        }
        let (mut due, mut unlisted) = (Map::new(), Vec::new());
        let mut next = self.rows.deliveries.first_key_value();
        while let Some((
            _,
            Delivery {
                tenant, webhook, ..
            },
        )) = next
        {
            let queue = self.delivery_queue(tenant, webhook);
            if self.listed_webhooks(tenant).contains(&webhook) {
                let calls = queue
                    .take(MAX_IN_FLIGHT)
                    .filter(|(_, it)| it.due_at <= self.now);
                due.extend(calls.map(|(key, delivery)| (key.clone(), json!(delivery))));
            } else {
                unlisted.extend(queue.map(|(key, _)| key.clone()));
            }
            next = self
                .rows
                .deliveries
                .range(key(tenant, webhook, u64::MAX)..)
                .next();
        }
        for key in unlisted {
            self.end_delivery(&key, "dropped: no longer listed");
        }
        due.into()
    }
}

fn key(tenant: &str, webhook: &str, sequence: u64) -> String {
    format!("{tenant}/{webhook}/{sequence:016x}")
}

fn selected(webhooks: &[WebhookSpec], state: JobState) -> BTreeSet<String> {
    let holds = |spec: &&WebhookSpec| match spec.when {
        WebhookCondition::Always => true,
        WebhookCondition::Succeeded => state == JobState::Succeeded,
        WebhookCondition::Failed => matches!(state, JobState::Failed | JobState::UpstreamFailed),
    };
    webhooks
        .iter()
        .filter(holds)
        .map(|spec| spec.name.clone())
        .collect()
}

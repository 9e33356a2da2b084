//! Makes the leader's webhook calls. The client follows no redirects and reads no response body.
//! A URL may be a secret, so no message has it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{StatusCode, Uri};
use quorate_job_queue_core::api::{Caller, Request};
use quorate_job_queue_core::delivery::{Delivery, DeliveryResult};
use quorate_outbound::{HttpClient, Trust, client_config};
use tokio::sync::OnceCell;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::handle::Handle;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const PROBLEM: &str = "WebhookFailing";

struct Sender {
    handle: Arc<Handle>,
    secrets_dir: Option<PathBuf>,
    client: OnceCell<HttpClient>,
}

/// Delivers whenever this scheduler leads.
pub(super) async fn run(handle: Arc<Handle>, secrets_dir: Option<PathBuf>) {
    let mut report = handle.report.subscribe();
    let sender = Arc::new(Sender {
        handle,
        secrets_dir,
        client: OnceCell::new(),
    });
    while report.wait_for(Option::is_some).await.is_ok() {
        tokio::select! {
            () = deliver(&sender) => {}
            _ = report.wait_for(Option::is_none) => sender.handle.set_problem(PROBLEM, None),
        }
    }
}

async fn deliver(sender: &Arc<Sender>) {
    let handle = &sender.handle;
    let (mut calls, mut in_flight) = (JoinSet::new(), BTreeSet::new());
    let (mut results, mut failures) = (Vec::new(), BTreeMap::new());
    loop {
        let request = Request::SyncDeliveries(results.clone());
        if let Ok(due) = handle.request(&Caller::Admin(None), request).await {
            results.clear();
            let due: BTreeMap<String, Delivery> =
                serde_json::from_value(due).expect("the state returns deliveries");
            for (key, delivery) in due {
                if in_flight.insert(key.clone()) {
                    let sender = sender.clone();
                    calls.spawn(async move { (sender.post(&delivery).await, key, delivery) });
                }
            }
        }
        let mut finished = tokio::select! {
            Some(call) = calls.join_next() => Some(call),
            () = sleep(POLL_INTERVAL) => None,
        };
        while let Some(call) = finished {
            let (response, key, Delivery { webhook, id, .. }) = call.expect("calls do not panic");
            match &response {
                Ok(status) if status.is_success() => failures.remove(&webhook),
                Ok(status) => failures.insert(webhook, format!("it responded with {status}")),
                Err(error) => failures.insert(webhook, format!("{error:#}")),
            };
            in_flight.remove(&key);
            let status = response.ok().map(u16::from);
            results.push(DeliveryResult { key, id, status });
            finished = calls.try_join_next();
        }
        let policy = handle.policy.borrow().clone();
        let problem = policy.webhooks.iter().find_map(|webhook| {
            let cause = failures.get(&webhook.name)?;
            Some(format!(
                "the last call of webhook {} failed: {cause}",
                webhook.name
            ))
        });
        handle.set_problem(PROBLEM, problem);
    }
}

impl Sender {
    async fn url(&self, name: &str) -> Result<Uri> {
        let policy = self.handle.policy.borrow().clone();
        let webhook = policy.webhooks.iter().find(|it| it.name == name);
        let webhook = webhook.context("it is not listed")?;
        let url = match &webhook.url_secret {
            Some(secret) => {
                let dir = self
                    .secrets_dir
                    .as_ref()
                    .context("its Secret is not mounted yet")?;
                let url = tokio::fs::read_to_string(dir.join(secret).join("url")).await;
                url.with_context(|| format!("cannot read the key url of Secret {secret}"))?
            }
            None => webhook.url.clone().context("it has no URL")?,
        };
        let url: Uri = url.trim().parse().context("its URL is invalid")?;
        ensure!(
            matches!(url.scheme_str(), Some("http" | "https"))
                && url.authority().is_some_and(|it| !it.as_str().contains('@')),
            "its URL must be http or https, without a user and password"
        );
        Ok(url)
    }

    async fn post(&self, delivery: &Delivery) -> Result<StatusCode> {
        let request = http::Request::post(self.url(&delivery.webhook).await?)
            .header(CONTENT_TYPE, "application/json")
            .header(USER_AGENT, "quorate")
            .header("idempotency-key", &delivery.id)
            .body(delivery.body.to_string())?;
        let client = self
            .client
            .get_or_try_init(|| async { HttpClient::new(client_config(Trust::System)?) })
            .await?;
        let response = timeout(REQUEST_TIMEOUT, client.send(request)).await;
        Ok(response.context("it did not respond in time")??.status())
    }
}

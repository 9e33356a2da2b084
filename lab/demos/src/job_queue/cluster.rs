//! What the JobQueue demos share: their resource, and a tenant that submits shell scripts.

use anyhow::Result;
use quorate_kind_clients::job_queue::Target;
use quorate_kind_clients::job_queue::client::{Client, path_of};
use quorate_kind_clients::job_queue::show::{self, Columns};
use serde_json::{Value, json};

use crate::harness::{Harness, manifest};

/// Runs until it is stopped.
pub(super) const FOREVER: &str = "exec sleep 3600";

/// One scheduler and two workers of two CPUs with short timers, unless `spec` says otherwise.
pub(super) fn resource(mut spec: Value) -> Value {
    spec["replicas"] = json!(spec["replicas"].as_u64().unwrap_or(1));
    spec["scheduling"] = json!({ "minRunSeconds": 1, "leaseSeconds": 5, "scaleInDelaySeconds": 1 });
    manifest("JobQueue", spec)
}

/// A [`resource`] whose tenants compete for one pool.
pub(super) fn shared_by(tenants: Value) -> Value {
    resource(json!({ "tenants": tenants, "workerPools": [{ "name": "worker", "shared": true }] }))
}

pub(super) struct Tenant<'h> {
    harness: &'h Harness,
    pub client: Client,
}

impl<'h> Tenant<'h> {
    /// `None` is the administrator.
    pub async fn new(harness: &'h Harness, name: Option<&str>) -> Result<Self> {
        let target = Target {
            tenant: name.map(str::to_owned),
            admin: name.is_none(),
            ..Target::default()
        };
        Ok(Self {
            harness,
            client: Client::new(Ok(harness.client.clone()), &target).await?,
        })
    }

    pub async fn submit(&self, script: &str, mut fields: Value) -> Result<Value> {
        fields["command"] = json!(["sh", "-c", script]);
        self.client.submit(&fields, None).await
    }

    pub async fn submit_many(&self, count: usize, script: &str) -> Result<Vec<Value>> {
        let mut jobs = Vec::new();
        for _ in 0..count {
            jobs.push(self.submit(script, json!({})).await?);
        }
        Ok(jobs)
    }

    pub async fn change(&self, job: &Value, verb: &str) -> Result<Value> {
        self.client
            .post(&format!("{}/{verb}", path_of(job)), &Value::Null)
            .await
    }

    /// Waits until the document at `path` has this value at a JSON pointer, and returns the document.
    pub async fn wait(&self, path: &str, pointer: &str, value: Value) -> Result<Value> {
        let poll = async || {
            Ok(Some(self.client.get(path).await?)
                .filter(|document| document.pointer(pointer) == Some(&value)))
        };
        self.harness
            .wait(&format!("{path} has {value} at {pointer}"), poll)
            .await
    }

    pub async fn wait_state(&self, job: &Value, state: &str) -> Result<Value> {
        self.wait(&path_of(job), "/state", json!(state)).await
    }

    /// Prints a block of text, and gives the viewer time to read it.
    pub async fn print(&self, text: &str) {
        text.lines()
            .for_each(|line| self.harness.say(format!("    {line}")));
        self.harness.pause(4).await;
    }

    /// Prints a collection, and returns its items.
    pub async fn show(&self, path: &str, columns: Columns) -> Result<Value> {
        let items = self.client.get(path).await?["items"].take();
        self.print(&show::table(columns, &items)).await;
        Ok(items)
    }

    /// Prints why a job waits, and returns its blocker.
    pub async fn explain(&self, job: &Value) -> Result<Value> {
        let mut explanation = self
            .client
            .get(&format!("{}/explain", path_of(job)))
            .await?;
        self.print(&show::explanation(&explanation)).await;
        Ok(explanation["blockedBy"].take())
    }
}

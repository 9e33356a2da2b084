//! A tenant's view: its API client, and its namespace.

use anyhow::{Context, Result, ensure};
use quorate_testkit::job_queue::Client;
use serde_json::{Value, json};

use crate::cluster::{Cluster, wait};
use crate::images::restricted;
use crate::resource::Resource;

/// The namespace of the JobQueue.
pub const NAMESPACE: &str = "job-queue";
const IMAGE: &str = "quorate.local/quorate:dev";
/// Runs until SIGTERM.
pub const ENDLESS: &str = "trap 'exit 1' TERM; sleep 3600 & wait";

pub fn client(demo: &Resource, tenant: &str) -> Result<Client> {
    let name = format!("{}-job-tenant-{tenant}", demo.name);
    let secret = demo.cluster.get(&["secret", &name])?;
    let client = Client::new(demo.endpoints()?.first().context("no endpoint")?, &secret)?;
    Ok(Client {
        trust: demo.credentials()?.trust(),
        ..client
    })
}

/// Completes the spec of an `image` job or task.
pub fn image_job(script: &str, mut spec: Value) -> Value {
    (spec["image"], spec["command"]) = (json!(IMAGE), json!(["sh", "-c", script]));
    if spec["resources"]["cpu"].is_null() {
        spec["resources"]["cpu"] = json!("100m");
    }
    spec
}

/// Completes the spec of a Pod that meets the `restricted` profile.
pub fn pod_spec(script: &str, cpu: &str, mut spec: Value) -> Value {
    spec["restartPolicy"] = json!("Never");
    spec["terminationGracePeriodSeconds"] = json!(2);
    spec["securityContext"] =
        json!({ "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } });
    spec["containers"] = json!([{
        "name": "main",
        "image": IMAGE,
        "command": ["sh", "-c", script],
        "resources": { "requests": { "cpu": cpu } },
        "securityContext": restricted(),
    }]);
    spec
}

pub fn has_condition(object: &Value, type_: &str, reason: &str) -> bool {
    let mut conditions = object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    conditions.any(|it| it["type"] == type_ && it["reason"] == reason)
}

pub struct Tenant {
    pub client: Client,
    pub cluster: Cluster,
}

impl Tenant {
    /// The tenant's namespace has its name.
    pub fn of(demo: &Resource, name: &str) -> Result<Self> {
        Ok(Self {
            client: client(demo, name)?,
            cluster: demo.cluster.within(name),
        })
    }

    pub fn post(&self, path: &str, document: &Value) -> Result<u64> {
        let key = fastrand::u64(..).to_string();
        wait("the submission is accepted", || {
            self.client.post(path, document, Some(&key)).map(Some)
        })
    }

    pub fn submit(&self, script: &str, spec: Value) -> Result<u64> {
        self.post("jobs", &image_job(script, spec))
    }

    pub fn change(&self, id: u64, verb: &str) -> Result<u64> {
        let path = format!("jobs/{id}/{verb}");
        wait(&format!("{path} is accepted"), || {
            self.client.post(&path, &json!({}), None).map(Some)
        })
    }

    pub fn cancel(&self, id: u64) -> Result<()> {
        self.change(id, "cancel")?;
        self.wait_job(id, "state", json!("Cancelled")).map(drop)
    }

    /// Waits for a document of the API. It fails at once if a job or workflow ends otherwise.
    pub fn wait_api(&self, path: &str, holds: impl Fn(&Value) -> bool) -> Result<Value> {
        let document = wait(&format!("{path} is as expected"), || {
            let document = self.client.get(path)?;
            ensure!(
                holds(&document) || document["finishedAt"].is_string(),
                "{document}"
            );
            Ok(Some(document))
        })?;
        ensure!(holds(&document), "{path} has ended: {document}");
        Ok(document)
    }

    pub fn wait_job(&self, id: u64, field: &str, value: Value) -> Result<Value> {
        self.wait_api(&format!("jobs/{id}"), |job| job[field] == value)
    }

    pub fn wait_used(&self, resource: &str, amount: Value) -> Result<()> {
        self.wait_api("tenants", |it| it["items"][0]["used"][resource] == amount)
            .map(drop)
    }

    /// Runs a job that must succeed.
    pub fn run(&self, script: &str, spec: Value) -> Result<Value> {
        self.wait_job(self.submit(script, spec)?, "state", json!("Succeeded"))
    }

    /// Runs a job that must fail for this cause.
    pub fn run_failing(&self, script: &str, spec: Value, cause: &str) -> Result<Value> {
        let job = self.wait_job(self.submit(script, spec)?, "state", json!("Failed"))?;
        ensure!(job["message"].to_string().contains(cause), "{cause}: {job}");
        Ok(job)
    }

    /// Reads `jobs/ID/PART`.
    pub fn read(&self, job: &Value, part: &str) -> Result<String> {
        let path = format!("jobs/{}/{part}", job["id"]);
        wait(&format!("{path} is read"), || {
            self.client.text(&path).map(Some)
        })
    }

    pub fn create(&self, kind: &str, name: &str, labels: Value, spec: Value) -> Result<()> {
        self.cluster.apply(&json!({
            "apiVersion": if kind == "Job" { "batch/v1" } else { "v1" },
            "kind": kind,
            "metadata": { "name": name, "labels": labels },
            "spec": spec,
        }))
    }

    pub fn delete(&self, what: &[&str]) -> Result<()> {
        self.cluster
            .kubectl(&[&["delete"], what].concat())
            .map(drop)
    }

    pub fn wait_object(&self, what: &[&str], holds: impl Fn(&Value) -> bool) -> Result<Value> {
        wait(&format!("{} is as expected", what.join(" ")), || {
            let object = self.cluster.get(what)?;
            ensure!(holds(&object), "{object}");
            Ok(Some(object))
        })
    }

    pub fn wait_phase(&self, pod: &str, phase: &str) -> Result<Value> {
        self.wait_object(&["pod", pod], |pod| pod["status"]["phase"] == phase)
    }

    pub fn wait_unscheduled(&self, pod: &str, reason: &str) -> Result<Value> {
        self.wait_object(&["pod", pod], |pod| {
            has_condition(pod, "PodScheduled", reason)
        })
    }

    pub fn wait_event(&self, object: &str, text: &str) -> Result<()> {
        wait(&format!("{object} has the event {text:?}"), || {
            let events = self.cluster.get(&["events"])?;
            let events = events["items"].as_array().into_iter().flatten();
            let own = events.filter(|it| it["involvedObject"]["name"] == object);
            let notes = String::from_iter(own.map(|it| it["message"].to_string()));
            ensure!(notes.contains(text), "{notes}");
            Ok(Some(()))
        })
    }
}

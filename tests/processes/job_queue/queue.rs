//! The fixture of the JobQueue process tests: one resource under its own `quorate up`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::job_queue::{Client, JobWorkload};
use quorate_testkit::{Load, Member, Up, condition, is_soak};
use serde_json::{Value, json};

use crate::test_lock::quorate;

pub const DEADLINE: Duration = Duration::from_secs(120);
const KIND: &str = "jobqueue";
const NAME: &str = "demo";

pub struct Queue {
    pub up: Up,
    pub folder: PathBuf,
}

fn write_manifest(folder: &Path, spec: &Value, others: &[Value]) -> Result<String> {
    let resource = json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "JobQueue", "metadata": { "name": NAME }, "spec": spec });
    crate::shell::write_documents(folder, &[others, &[resource]].concat())
}

impl Queue {
    pub fn start(folder: &Path, spec: &Value, others: &[Value]) -> Result<Self> {
        let up = Up::start(
            &quorate(),
            &folder.join("state"),
            &["-f", &write_manifest(folder, spec, others)?],
        )?;
        let queue = Self {
            up,
            folder: folder.into(),
        };
        queue.wait_ready().map(|()| queue)
    }

    pub fn wait_ready(&self) -> Result<()> {
        self.up.wait_ready(KIND, NAME, DEADLINE)
    }

    /// Applies a spec, and waits until the change is complete and this many members run.
    pub fn change(&self, spec: &Value, members: usize) -> Result<()> {
        self.up
            .run(&["apply", "-f", &write_manifest(&self.folder, spec, &[])?])?;
        self.up.wait("the change is complete", DEADLINE, || {
            let resource = self.up.get(KIND, NAME)?;
            let progressing = condition(&resource, "Progressing");
            ensure!(
                progressing.is_some_and(|it| it.0 == "False"),
                "{progressing:?}"
            );
            Ok(self.up.members()?.len() == members)
        })
    }

    pub fn endpoints(&self) -> Result<Vec<String>> {
        self.up.endpoints(KIND, NAME)
    }

    /// A client with the token of this name.
    pub fn client(&self, token: &str) -> Result<Client> {
        Client::new(
            &self.endpoints()?[0],
            &self.up.get("secret", &format!("demo-job-{token}"))?,
        )
    }

    /// Runs `quorate jobs`.
    pub fn jobs(&self, arguments: &[&str]) -> Result<String> {
        self.up.run(&[&["jobs"], arguments].concat())
    }

    /// Runs `quorate jobs submit FLAGS -- sh -c SCRIPT`, and returns its trimmed output.
    pub fn submit(&self, flags: &[&str], script: &str) -> Result<String> {
        Ok(self
            .jobs(&[&["submit"], flags, &["--", "sh", "-c", script]].concat())?
            .trim()
            .into())
    }

    /// Waits until a field of any tenant's job has this value, and returns the job.
    pub fn wait_job(&self, id: &str, field: &str, value: Value) -> Result<Value> {
        let mut job = Value::Null;
        self.up
            .wait(&format!("job {id} has {field} {value}"), DEADLINE, || {
                job = serde_json::from_str(&self.jobs(&["get", id, "--admin", "-o=json"])?)?;
                ensure!(job[field] == value, "{job}");
                Ok(true)
            })?;
        Ok(job)
    }

    pub fn member(&self, name: &str) -> Result<Member> {
        self.up
            .members()?
            .into_iter()
            .find(|member| member.name == name)
            .with_context(|| format!("{name} does not run"))
    }

    pub fn leader(&self) -> Result<Member> {
        let mut leader = None;
        self.up.wait("a scheduler leads", DEADLINE, || {
            leader = Some(
                self.member(
                    self.up.get(KIND, NAME)?["status"]["leader"]
                        .as_str()
                        .unwrap_or_default(),
                )?,
            );
            Ok(true)
        })?;
        leader.context("no leader")
    }

    /// A script that fails while another attempt of the same rank is alive.
    pub fn exclusive(&self, command: &str) -> String {
        format!(
            "exec flock --nonblock {}/lock-$QUORATE_JOB_ID-$QUORATE_RANK {command}",
            self.folder.display()
        )
    }

    /// Starts the workload as the tenant `load`, whose quota is 3 CPUs.
    pub fn load(&self) -> Result<Load> {
        let workload = JobWorkload {
            token: self.client("tenant-load")?.token,
            quota_cpus: Some(3),
            pause: Duration::from_millis(20),
        };
        if is_soak() {
            // Each write starts a process, so the usual count would take minutes after each fault.
            return Load::start_slow("job queue", self.endpoints()?, workload);
        }
        Load::start("job queue", self.endpoints()?, workload)
    }
}

//! One resource under `quorate up` or, through `kubectl`, on Kubernetes. Requests are annotations, and results are in the status.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use quorate_local::{Control, ResourceType};
use serde_json::Value;

use crate::selection::named_target;

/// The operator looks at a changed resource within seconds.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct HostArgs {
    /// The namespace. [default: `default`, or that of kubectl's context]
    #[arg(short, long, global = true)]
    namespace: Option<String>,
    /// Uses Kubernetes, through `kubectl` and its current context, instead of the running `up`.
    #[arg(short, long, global = true)]
    kubernetes: bool,
    /// Like --kubernetes, with this context.
    #[arg(long, global = true)]
    context: Option<String>,
}

pub(crate) struct ClusterResource<'a> {
    /// `None` on Kubernetes.
    control: Option<Control>,
    host: &'a HostArgs,
    pub resource_type: &'static ResourceType,
    name: &'a str,
}

impl<'a> ClusterResource<'a> {
    /// `target` is KIND/NAME.
    pub fn new(control: Result<Control>, host: &'a HostArgs, target: &'a str) -> Result<Self> {
        let (resource_type, name) = named_target(target, None)?;
        let control = (!host.kubernetes && host.context.is_none())
            .then_some(control)
            .transpose()?;
        Ok(Self {
            control,
            host,
            resource_type,
            name,
        })
    }

    fn namespace(&self) -> &str {
        self.host.namespace.as_deref().unwrap_or("default")
    }

    pub async fn get(&self) -> Result<Value> {
        Ok(match &self.control {
            Some(control) => {
                control
                    .get(self.resource_type, Some(self.namespace()), Some(self.name))
                    .await?
            }
            None => serde_json::from_slice(&self.kubectl("get", &["--output=json"]).await?)?,
        })
    }

    /// Sets an annotation, and polls until the status object at `pointer` names it as its `request` and `is_done`.
    /// `is_queued` says whether the resource shows a reason for the request to wait.
    pub async fn request(
        &self,
        (key, value): (&str, &str),
        pointer: &str,
        is_queued: impl Fn(&Value) -> bool,
        mut is_done: impl FnMut(&Value, &Value) -> bool,
    ) -> Result<Value> {
        ensure!(
            self.get().await?["spec"]["paused"] != true,
            "{} is paused; set spec.paused to false first",
            self.name
        );
        match &self.control {
            Some(control) => {
                _ = control
                    .annotate(
                        self.resource_type,
                        self.namespace(),
                        self.name,
                        (key, value),
                    )
                    .await?
            }
            None => {
                _ = self
                    .kubectl("annotate", &["--overwrite", &format!("{key}={value}")])
                    .await?
            }
        }
        let mut since = Instant::now();
        loop {
            let resource = self.get().await?;
            match resource
                .pointer(pointer)
                .filter(|record| record["request"] == value)
            {
                Some(record) if is_done(record, &resource) => return Ok(record.clone()),
                Some(_) => {}
                None => {
                    ensure!(
                        resource["metadata"]["annotations"][key] == value,
                        "a concurrent request replaced this one"
                    );
                    if is_queued(&resource) {
                        since = Instant::now();
                    }
                    ensure!(
                        since.elapsed() < ACCEPT_TIMEOUT,
                        "the operator has not acted on the request yet; see the resource's conditions"
                    );
                }
            }
            tokio::time::sleep(Duration::from_millis(if self.control.is_some() {
                100
            } else {
                1000
            }))
            .await;
        }
    }

    async fn kubectl(&self, verb: &str, arguments: &[&str]) -> Result<Vec<u8>> {
        let mut command = tokio::process::Command::new("kubectl");
        command
            .arg(verb)
            .arg(format!(
                "{}.quorate.dev/{}",
                self.resource_type.plural, self.name
            ))
            .args(arguments);
        command.args(
            self.host
                .namespace
                .iter()
                .map(|namespace| format!("--namespace={namespace}")),
        );
        command.args(
            self.host
                .context
                .iter()
                .map(|context| format!("--context={context}")),
        );
        let output = command.output().await.context("cannot run kubectl")?;
        ensure!(
            output.status.success(),
            "kubectl: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(output.stdout)
    }
}

//! Starts the target of a plan on its host, and removes it afterwards.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use jiff::Timestamp;
use quorate_faults::kubernetes::ChaosMeshInjector;
use quorate_faults::{ExternalCluster, Injector, LocalInjector, Watchdog};
use quorate_lab_plan::{ExternalNode, Fault, Plan, RunArgs, Target};
use quorate_resource_client::ResourceClient;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::cluster::{Cluster, ResourceRef};
use super::local_host::LocalHost;
use super::logs;
use super::manifest::{Manifest, NAME};
use super::wait::wait_for;
use crate::cleanup::{Cleanup, FOLDER_PREFIX, delete_resource};
use crate::host::HostArgs;
use crate::output::progress;

/// What has been created so far. [`Deployment::remove`] also works after a cancelled start.
pub(super) struct Deployment<'a> {
    plan: &'a Plan,
    host: &'a HostArgs,
    logs: &'a Path,
    local: Option<LocalHost>,
    /// Kept for the cleanup, because the kubeconfig's current context may change during a run.
    kubernetes: Option<ResourceClient>,
    cleanup: Option<(Cleanup, Watchdog)>,
    log_follower: JoinSet<()>,
}

impl<'a> Deployment<'a> {
    pub fn new(plan: &'a Plan, host: &'a HostArgs, logs: &'a Path) -> Self {
        Self {
            plan,
            host,
            logs,
            local: None,
            kubernetes: None,
            cleanup: None,
            log_follower: JoinSet::new(),
        }
    }

    /// Returns when the target is ready, and its host has accepted every fault.
    pub async fn start(&mut self, args: &RunArgs) -> Result<Cluster> {
        let manifest = match &self.plan.target {
            Target::Resource {
                kind,
                spec,
                dependency,
                ..
            } => Manifest::new(kind, spec, dependency.as_ref())?,
            Target::External { nodes, .. } => return self.start_external(nodes).await,
        };
        let plural = manifest.resource_type.plural.as_str();
        let dependency = manifest
            .dependency
            .as_ref()
            .map(|it| it.resource_type.plural.as_str());
        let (client, name) = match &args.break_existing {
            Some(name) => (self.host.client().await?, name.clone()),
            None if self.host.is_kubernetes() => self.create_on_kubernetes(manifest).await?,
            None => {
                let folder = self.temporary_folder()?;
                let local =
                    LocalHost::start(self.plan, &manifest, &args.images, &folder, self.logs)
                        .await?;
                (self.local.insert(local).client(), NAME.to_owned())
            }
        };
        let resource = ResourceRef {
            client,
            plural,
            dependency,
            name,
        };
        let access = resource.read().await?;
        let crashes = resource.watch_crashes().await?;
        let label = format!("{} {}", self.plan.target.name(), resource.name);
        progress(&format!("waiting for {label}"));
        let ready = wait_for(&label, self.plan.ready_timeout, async || {
            resource.ensure_ready().await
        });
        if let Some(local) = &self.local {
            tokio::select! {
                ready = ready => ready?,
                error = local.start_failure() => return Err(error),
            }
        } else {
            let since = args.break_existing.is_some().then(Timestamp::now);
            self.log_follower
                .spawn(logs::follow(access.clone(), since, self.logs.to_owned()));
            ready.await?;
        }
        let injector = self.injector(&resource.client, access.resource()).await?;
        Ok(Cluster::Resource(Box::new(resource), injector, crashes))
    }

    async fn start_external(&mut self, nodes: &[ExternalNode]) -> Result<Cluster> {
        let folder = self.temporary_folder()?;
        std::os::unix::fs::symlink(self.logs, folder.join("logs"))?;
        progress(&format!("starting {}", self.plan.target.name()));
        let actions = self.plan.actions();
        let started = ExternalCluster::start(nodes, &actions, &folder, self.plan.ready_timeout);
        // The link is gone by the time that the user reads the error.
        let [link, logs] = [folder.join("logs").as_path(), self.logs]
            .map(Path::display)
            .map(|path| path.to_string());
        let cluster = started
            .await
            .map_err(|error| anyhow!(format!("{error:#}").replace(&link, &logs)))?;
        Ok(Cluster::External(Box::new(cluster)))
    }

    async fn create_on_kubernetes(
        &mut self,
        manifest: Manifest,
    ) -> Result<(ResourceClient, String)> {
        let Manifest {
            resource_type,
            mut document,
            dependency,
        } = manifest;
        let client = self.host.client().await?;
        let name = format!("{NAME}{:09}", fastrand::u32(..1_000_000_000));
        document["metadata"] = json!({
            "name": name,
            "namespace": client.namespace(),
            // The chart's admission policy otherwise refuses a deletion that loses data.
            "annotations": { "quorate.dev/confirm-deletion": name },
        });
        self.injector(&client, &document).await?;
        let (existing, _) = client.preview(&document).await?;
        anyhow::ensure!(
            existing.is_none(),
            "{name} already exists; run the plan again"
        );
        self.kubernetes = Some(client.clone());
        self.defer(Cleanup::Resource {
            plural: resource_type.plural.clone(),
            name: name.clone(),
        })?;
        if let Some(((field, _), mut dependency)) = resource_type.dependency().zip(dependency) {
            document["spec"][field]["name"] = json!(name);
            dependency.document["metadata"] = document["metadata"].clone();
            client.apply(&dependency.document).await?;
        }
        client.apply(&document).await?;
        Ok((client, name))
    }

    /// The host's injector, if it supports every fault of the plan.
    async fn injector(
        &self,
        client: &ResourceClient,
        resource: &Value,
    ) -> Result<Box<dyn Injector>> {
        let injector: Box<dyn Injector> = if self.host.is_kubernetes() {
            let longest = self
                .plan
                .nemeses
                .iter()
                .map(|nemesis| nemesis.duration)
                .max();
            Box::new(ChaosMeshInjector::new(
                client.clone(),
                resource,
                longest.unwrap_or_default(),
            ))
        } else {
            let injector = LocalInjector::new(client.clone(), resource)?;
            match &self.local {
                Some(local) => Box::new(injector.with(&local.instrumentation)),
                None => Box::new(injector),
            }
        };
        for action in self.plan.actions() {
            let fault = Fault {
                action,
                nodes: Vec::new(),
            };
            injector
                .supports(&fault)
                .await
                .with_context(|| format!("cannot inject {}", fault.name()))?;
        }
        Ok(injector)
    }

    fn temporary_folder(&mut self) -> Result<PathBuf> {
        let mut builder = tempfile::Builder::new();
        let folder = builder
            .prefix(FOLDER_PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir();
        let folder = folder.context("cannot create a temporary folder")?;
        self.defer(Cleanup::Folder {
            path: folder.path().to_owned(),
        })?;
        Ok(folder.keep())
    }

    fn defer(&mut self, cleanup: Cleanup) -> Result<()> {
        let watchdog = cleanup.watchdog(self.host)?;
        self.cleanup = Some((cleanup, watchdog));
        Ok(())
    }

    pub async fn remove(mut self) -> Result<()> {
        self.log_follower.shutdown().await;
        let stopped = match self.local {
            Some(local) => local.stop().await,
            None => Ok(()),
        };
        match (&self.cleanup, &self.kubernetes) {
            (Some((Cleanup::Resource { plural, name }, _)), Some(client)) => {
                progress(&format!("deleting {name}"));
                delete_resource(client, plural, name).await?;
            }
            (Some((cleanup, _)), _) => cleanup.run(self.host).await?,
            (None, _) => {}
        }
        stopped
    }
}

//! The injector for members that run under `quorate up`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use quorate_lab_plan::{Fault, FaultAction};
use quorate_local::{PodProcess, StateDir};
use quorate_resource_client::{Member, Query, ResourceClient};
use rustix::process::Signal;
use serde_json::Value;

use super::bit_flip::flip_bit;
use super::memory::ensure_available;
use super::setup::{Handles, Instrumentation};
use crate::crash_fs::Crash;
use crate::disk::{DiskFault, DiskFaultGuard};
use crate::injector::{ActiveFault, Effect, Injector, counted, listed, on_heal};
use crate::journal::{FaultJournal, JournalEntry};
use crate::partition::NetworkPartition;
use crate::pause;
use crate::proxy::{Addresses, Route, routes};
use crate::resource::ResourceInjector;

const NEEDS_LAB: &str = "this fault works only on a resource that the lab has created";
const NEEDS_CHAOS_FLAG: &str =
    "disk faults need `quorate up --chaos`: restart it with that flag and the same files";

/// Injects faults into local members. A node is a pod's name, or `NAMESPACE/NAME`.
pub struct LocalInjector {
    client: ResourceClient,
    dir: StateDir,
    resource: Value,
    lab: Handles,
}

/// A pod that a fault affects.
struct Victim {
    name: String,
    process: PodProcess,
    volumes: Vec<PathBuf>,
}

impl LocalInjector {
    /// An injector for a resource of any running `quorate up`.
    ///
    /// # Errors
    /// The client is for Kubernetes.
    pub fn new(client: ResourceClient, resource: &Value) -> Result<Self> {
        let dir = client
            .state_dir()
            .context("local faults need `quorate up`")?
            .clone();
        Ok(Self {
            client,
            dir,
            resource: resource.clone(),
            lab: Handles::default(),
        })
    }

    /// Adds the faults that need an instrumented state folder.
    #[must_use]
    pub fn with(mut self, instrumentation: &Instrumentation) -> Self {
        self.lab = instrumentation.handles.clone();
        self
    }

    fn resource_injector(&self) -> ResourceInjector {
        ResourceInjector::new(self.client.clone(), &self.resource)
    }

    /// The fault's pods, and the addresses of all pods. A pod that an overlapping upgrade or scaling
    /// has just deleted is skipped, and so is missing from the effect.
    async fn resolve(&self, fault: &Fault) -> Result<(Vec<Victim>, Addresses)> {
        let (mut victims, mut addresses) = (Vec::new(), BTreeMap::new());
        for pod in self.client.list(&Query::of("pods", None)).await? {
            let member = Member::of(&pod);
            let mut names = vec![format!("{}/{}", member.namespace, member.name)];
            if self.resource["metadata"]["namespace"] == member.namespace {
                names.push(member.name.clone());
            }
            if names.iter().any(|name| fault.nodes.contains(name)) {
                victims.push(Victim {
                    process: PodProcess::new(&self.dir, &member.namespace, &member.name),
                    name: member.name,
                    volumes: volumes(&pod),
                });
            }
            addresses.extend(
                names
                    .into_iter()
                    .filter_map(|name| Some((name, member.ip?))),
            );
        }
        Ok((victims, addresses))
    }

    /// Kills the victims, damages their data if the fault says so, and keeps them down.
    async fn kill(&self, action: &FaultAction, victims: &[Victim]) -> Result<Box<dyn ActiveFault>> {
        let holds = victims.iter().map(|victim| victim.process.hold_restarts());
        let holds = holds.collect::<Result<Vec<_>>>()?;
        let (verb, signal) = match action {
            FaultAction::Terminate => ("terminated", Signal::TERM),
            _ => ("killed", Signal::KILL),
        };
        // All at once: a survivor could otherwise react to the first death.
        let kills = victims.iter().map(|victim| async move {
            anyhow::Ok(
                victim
                    .process
                    .kill(signal)
                    .await?
                    .then(|| victim.name.clone()),
            )
        });
        let killed = futures::future::try_join_all(kills.collect::<Vec<_>>()).await?;
        let killed = listed(verb, killed.into_iter().flatten());
        let effect = match action {
            FaultAction::PowerLoss { torn } => {
                let disk = self.lab.disk.upgrade().context(NEEDS_LAB)?;
                let lost = disk
                    .lose_unsynced(&all_volumes(victims), torn.map_or(Crash::Lose, Crash::Tear))?;
                match killed {
                    Some(killed) => Some(format!("{killed} with {lost} unsynced bytes")),
                    None => counted("dropped", lost, "unsynced byte"),
                }
            }
            FaultAction::DiskCorrupt { seed } => self.corrupt(victims, *seed)?,
            _ => killed,
        };
        Ok(on_heal(move || {
            drop(holds);
            Ok(effect)
        }))
    }

    fn corrupt(&self, victims: &[Victim], seed: u64) -> Result<Effect> {
        // Below the mount, neither another disk fault nor a power loss can interfere.
        let root = match self.lab.disk.upgrade() {
            Some(disk) => disk.fault_fs().underlying_folder()?,
            None => self.dir.volumes(),
        };
        let (mut rng, mut flips) = (fastrand::Rng::with_seed(seed), Vec::new());
        for victim in victims {
            for volume in &victim.volumes {
                let place = flip_bit(&root.join(volume), &mut rng)
                    .with_context(|| format!("cannot corrupt the volume of {}", victim.name))?;
                flips.extend(place.map(|place| format!("{place} on {}", victim.name)));
            }
        }
        Ok(listed("flipped a bit in", flips))
    }

    fn disk_fault(&self, action: &FaultAction, victims: &[Victim]) -> Result<DiskFaultGuard> {
        let fault = DiskFault::new(action, all_volumes(victims));
        match self.lab.disk.upgrade() {
            Some(disk) => Ok(DiskFaultGuard::inject_own(disk.fault_fs(), fault)?),
            None => DiskFaultGuard::inject(&self.dir.volumes(), &fault).context(NEEDS_CHAOS_FLAG),
        }
    }

    fn iptables_partition(&self, routes: BTreeSet<Route>) -> Result<Box<dyn ActiveFault>> {
        let mut journal = FaultJournal::create(&self.dir.faults())?;
        let entries = routes
            .iter()
            .map(|(from, to)| JournalEntry::Cut(*from, *to));
        journal.add(&entries.collect::<Vec<_>>())?;
        let partition = NetworkPartition::of(routes)?;
        Ok(on_heal(move || {
            let dropped = partition.dropped_packets();
            partition.heal().inspect_err(|_| journal.abandon())?;
            Ok(counted("dropped", dropped?, "packet"))
        }))
    }
}

#[async_trait]
impl Injector for LocalInjector {
    async fn supports(&self, fault: &Fault) -> Result<()> {
        let pods = self.client.pods_of(&self.resource).await?;
        let ensure_volumes = || {
            ensure!(
                pods.iter().any(|pod| !volumes(pod).is_empty()),
                "the members have no volumes"
            );
            Ok(())
        };
        match &fault.action {
            FaultAction::Kill
            | FaultAction::Terminate
            | FaultAction::Pause
            | FaultAction::CpuPressure { .. } => {}
            FaultAction::Partition(_) if self.lab.proxy.is_none() => {
                NetworkPartition::check_access()?
            }
            FaultAction::Partition(_)
            | FaultAction::Delay(_)
            | FaultAction::CorruptMessages { .. } => {
                ensure!(self.lab.proxy.is_some(), NEEDS_LAB);
            }
            FaultAction::ClockSkew { .. } | FaultAction::ClockJump { .. } => {
                ensure!(self.lab.hooks.is_some(), NEEDS_LAB);
            }
            FaultAction::MemoryPressure { bytes } => {
                ensure!(self.lab.hooks.is_some(), NEEDS_LAB);
                ensure_available(*bytes, pods.len())?;
            }
            FaultAction::DiskSlow { .. }
            | FaultAction::DiskError { .. }
            | FaultAction::DiskFull => {
                ensure_volumes()?;
                DiskFault::new(&fault.action, Vec::new()).check_methods()?;
                self.disk_fault(&fault.action, &[])?;
            }
            FaultAction::DiskCorrupt { .. } | FaultAction::PowerLoss { .. } => {
                ensure!(self.lab.hooks.is_some(), NEEDS_LAB);
                ensure_volumes()?;
            }
            FaultAction::Scale { .. } | FaultAction::Upgrade { .. } => {
                self.resource_injector().supports(fault).await?;
            }
        }
        Ok(())
    }

    async fn inject(&self, fault: &Fault) -> Result<Box<dyn ActiveFault>> {
        let (victims, addresses) = self.resolve(fault).await?;
        let action = &fault.action;
        match action {
            FaultAction::Kill
            | FaultAction::Terminate
            | FaultAction::PowerLoss { .. }
            | FaultAction::DiskCorrupt { .. } => self.kill(action, &victims).await,
            FaultAction::Pause | FaultAction::CpuPressure { .. } => pause::inject(
                action,
                FaultJournal::create(&self.dir.faults())?,
                move || {
                    victims
                        .iter()
                        .filter_map(|it| Some((it.name.clone(), it.process.pid()?)))
                        .collect()
                },
            ),
            FaultAction::Partition(links) if self.lab.proxy.is_none() => {
                self.iptables_partition(routes(links, &addresses))
            }
            FaultAction::Partition(_)
            | FaultAction::Delay(_)
            | FaultAction::CorruptMessages { .. } => Ok(self
                .lab
                .proxy
                .as_ref()
                .context(NEEDS_LAB)?
                .inject(fault, &addresses)),
            FaultAction::ClockSkew { .. }
            | FaultAction::ClockJump { .. }
            | FaultAction::MemoryPressure { .. } => {
                let hooks = self.lab.hooks.as_ref().context(NEEDS_LAB)?;
                if let FaultAction::MemoryPressure { bytes } = action {
                    ensure_available(bytes.saturating_add(hooks.ballast_bytes()), victims.len())?;
                }
                Ok(hooks.inject(fault, &addresses))
            }
            FaultAction::DiskSlow { .. }
            | FaultAction::DiskError { .. }
            | FaultAction::DiskFull => {
                let guard = self.disk_fault(action, &victims)?;
                let verb = match action {
                    FaultAction::DiskSlow { .. } => "delayed",
                    FaultAction::DiskFull => "reported no space to",
                    _ => "failed",
                };
                Ok(on_heal(move || {
                    Ok(counted(verb, guard.hits(), "file operation"))
                }))
            }
            FaultAction::Scale { .. } | FaultAction::Upgrade { .. } => {
                self.resource_injector().inject(fault).await
            }
        }
    }
}

/// The folders of a pod's claims, relative to the folder of all volumes.
fn volumes(pod: &Value) -> Vec<PathBuf> {
    let folder = |volume: &Value| {
        let claim = volume["persistentVolumeClaim"]["claimName"].as_str()?;
        Some(Path::new(pod["metadata"]["namespace"].as_str()?).join(claim))
    };
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    volumes.filter_map(folder).collect()
}

fn all_volumes(victims: &[Victim]) -> Vec<PathBuf> {
    victims
        .iter()
        .flat_map(|victim| victim.volumes.clone())
        .collect()
}

//! `quorate chaos run`: injects a fault (kill, pause, network partition or disk fault), and removes it when the guard is dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::Context;
use quorate_faults::{DiskFault, DiskFaultGuard, NetworkPartition, signal};
use quorate_kind_clients::status::process;
use quorate_local::StateDir;
use rustix::process::Signal;
use serde_json::Value;

use super::experiment::{Direction, FaultAction};
use crate::fault_journal::{FaultJournal, JournalEntry};

#[derive(Debug)]
pub(super) struct ActiveFault {
    /// PIDs of the paused processes, by pod UID.
    stopped: BTreeMap<String, i32>,
    partition: Option<NetworkPartition>,
    /// Ends with this process, even after `kill -9`.
    disk_fault: Option<DiskFaultGuard>,
    /// Lets the next command clean up if this process is killed.
    journal: FaultJournal,
}

impl ActiveFault {
    /// Injects the fault into `victims`, a subset of `pods`.
    pub fn inject(
        act: &FaultAction,
        victims: &[&Value],
        pods: &[Value],
        dir: &StateDir,
    ) -> anyhow::Result<Self> {
        let mut fault = Self {
            stopped: BTreeMap::new(),
            partition: None,
            disk_fault: None,
            journal: FaultJournal::create(&dir.faults())?,
        };
        match act {
            FaultAction::Kill => {
                for pod in victims {
                    signal(process(pod)?, Signal::KILL)?;
                }
            }
            FaultAction::Pause => {
                for pod in victims {
                    fault.stop(pod)?;
                }
            }
            FaultAction::Partition(others, direction) => {
                let links = blocked_links(victims, &others.pick(pods)?, *direction)?;
                let cut = links.iter().map(|(from, to)| JournalEntry::Cut(*from, *to));
                fault.journal.add(&cut.collect::<Vec<_>>())?;
                fault.partition = Some(NetworkPartition::of(links)?);
            }
            FaultAction::DiskFault {
                mounted,
                methods,
                symptom,
            } => {
                let folders = victims.iter().map(|pod| volume(pod, mounted));
                let disk_fault = DiskFault {
                    folders: folders.collect::<anyhow::Result<_>>()?,
                    methods: methods.clone(),
                    symptom: *symptom,
                };
                let guard = DiskFaultGuard::inject(&dir.volumes(), &disk_fault);
                fault.disk_fault = Some(guard.context(
                    "disk faults need `quorate up --chaos`: restart it with that flag and the same files",
                )?);
            }
        }
        Ok(fault)
    }

    /// Pauses replacement processes too, because a paused member is eventually considered dead and restarted.
    pub fn pause_replacements(&mut self, pods: &[Value]) {
        for pod in pods {
            let stopped = uid(pod).and_then(|uid| self.stopped.get(uid));
            if stopped.is_some_and(|old| process(pod).is_ok_and(|new| new != *old)) {
                // If it has already exited, the next poll finds its replacement.
                let _ = self.stop(pod);
            }
        }
    }

    fn stop(&mut self, pod: &Value) -> anyhow::Result<()> {
        let (uid, process) = (uid(pod).context("a pod has a UID")?, process(pod)?);
        self.journal.add(&[JournalEntry::Stopped(process)])?;
        signal(process, Signal::STOP)?;
        self.stopped.insert(uid.to_owned(), process);
        Ok(())
    }
}

impl Drop for ActiveFault {
    fn drop(&mut self) {
        for process in self.stopped.values() {
            // The process may have exited.
            let _ = signal(*process, Signal::CONT);
        }
        self.disk_fault.take();
        if self.partition.take().is_none_or(|cut| cut.heal().is_ok()) {
            self.journal.remove();
        }
    }
}

fn uid(pod: &Value) -> Option<&str> {
    pod["metadata"]["uid"].as_str()
}

/// The folder of the volume mounted at this path, relative to the volumes root.
fn volume(pod: &Value, mounted: &str) -> anyhow::Result<PathBuf> {
    let (metadata, spec) = (&pod["metadata"], &pod["spec"]);
    let mounts = spec["containers"][0]["volumeMounts"].as_array();
    let mut mounts = mounts.into_iter().flatten();
    let name = mounts.find(|mount| mount["mountPath"] == mounted);
    let name = name.map(|mount| &mount["name"]);
    let mut volumes = spec["volumes"].as_array().into_iter().flatten();
    let volume = volumes.find(|volume| Some(&volume["name"]) == name);
    let claim = volume.and_then(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
    let folder = metadata["namespace"].as_str().zip(claim);
    let folder = folder.map(|(namespace, claim)| Path::new(namespace).join(claim));
    folder.with_context(|| format!("{} has no volume at {mounted}", metadata["name"]))
}

/// The (source, destination) address pairs to block.
fn blocked_links(
    victims: &[&Value],
    others: &[&Value],
    direction: Direction,
) -> anyhow::Result<BTreeSet<(IpAddr, IpAddr)>> {
    let address = |pod: &Value| -> anyhow::Result<IpAddr> {
        let address = pod["status"]["podIP"].as_str().unwrap_or_default();
        let parsed = address.parse();
        parsed.with_context(|| format!("{} has no address", pod["metadata"]["name"]))
    };
    let mut links = BTreeSet::new();
    for victim in victims {
        for other in others {
            let (victim, other) = (address(victim)?, address(other)?);
            if direction != Direction::From {
                links.insert((victim, other));
            }
            if direction != Direction::To {
                links.insert((other, victim));
            }
        }
    }
    // A pod on both sides can still reach itself.
    links.retain(|(from, to)| from != to);
    Ok(links)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_volume_is_found_by_its_mount_path() {
        let pod = json!({
            "metadata": { "namespace": "n" },
            "spec": {
                "containers": [{ "volumeMounts": [
                    { "name": "c", "mountPath": "/etc/c" }, { "name": "d", "mountPath": "/data" },
                ] }],
                "volumes": [
                    { "name": "c", "configMap": { "name": "c" } },
                    { "name": "d", "persistentVolumeClaim": { "claimName": "d-p-0" } },
                ],
            },
        });
        assert_eq!(volume(&pod, "/data").unwrap(), Path::new("n/d-p-0"));
        for other in ["/etc/c", "/etc"] {
            assert!(volume(&pod, other).is_err());
        }
    }

    #[test]
    fn a_pod_is_not_partitioned_from_itself() {
        let pod = |address: &str| json!({ "status": { "podIP": address } });
        let pods = ["127.0.0.2", "127.0.0.3", "127.0.0.4"].map(pod);
        let all: Vec<_> = pods.iter().collect();
        let cut = |direction| {
            let links = blocked_links(&all[..1], &all, direction).unwrap();
            let links = links.into_iter().map(|(from, to)| format!("{from} {to}"));
            links.collect::<Vec<_>>()
        };
        let to = ["127.0.0.2 127.0.0.3", "127.0.0.2 127.0.0.4"];
        let from = ["127.0.0.3 127.0.0.2", "127.0.0.4 127.0.0.2"];
        assert_eq!(cut(Direction::To), to);
        assert_eq!(cut(Direction::From), from);
        assert_eq!(cut(Direction::Both), [to, from].concat());
        assert!(blocked_links(&[&json!({})], &all, Direction::To).is_err());
    }
}

//! The files that a pod sees. The kubelet mounts the current Secrets and ConfigMaps when it creates
//! the pod, and delivers a change to each volume after a delay of its own.

use k8s_openapi::api::core::v1::{Container, KeyToPath, PodSpec, Volume};
use quorate_plan::Object;

use crate::operator::cluster::Cluster;
use crate::operator::secrets::Files;

#[derive(Clone, Debug)]
struct Mount {
    path: String,
    source: Volume,
    files: Files,
    /// When the kubelet delivers a change.
    refresh_at: Option<i64>,
}

/// A pod's container, with its mounted files.
#[derive(Clone, Debug)]
pub(super) struct Mounts {
    pub pod_uid: String,
    container: Container,
    mounts: Vec<Mount>,
    /// The version of the Secrets and ConfigMaps that was last compared with the files.
    version: u64,
}

impl Mounts {
    /// Mounts a pod's volumes. `None` while an object that it requires is missing.
    pub fn new(cluster: &Cluster, pod: &str) -> Option<Self> {
        let spec = cluster.api.pods[pod].spec.as_ref()?;
        let container = spec.containers[0].clone();
        let mut mounts = Vec::new();
        for mount in container.volume_mounts.iter().flatten() {
            let mut volumes = spec.volumes.iter().flatten();
            if let Some(source) = volumes.find(|it| it.name == mount.name) {
                mounts.push(Mount {
                    path: mount.mount_path.clone(),
                    source: source.clone(),
                    files: read(cluster, source)?,
                    refresh_at: None,
                });
            }
        }
        Some(Mounts {
            pod_uid: cluster.processes[pod].pod_uid.clone(),
            container,
            mounts,
            version: cluster.secrets.version,
        })
    }

    /// Delivers the changes that are due, and returns whether there were any.
    pub fn step(&mut self, cluster: &mut Cluster, pod: &str) -> bool {
        let is_outdated = self.version != cluster.secrets.version;
        self.version = cluster.secrets.version;
        let mut is_refreshed = false;
        for mount in &mut self.mounts {
            if is_outdated
                && mount.refresh_at.is_none()
                && read(cluster, &mount.source).is_some_and(|it| it != mount.files)
            {
                let delay = cluster.rng.i64(0..cluster.parameters.max_mount_delay);
                mount.refresh_at = Some(cluster.now + delay);
            }
            // A volume keeps its files if their object is gone.
            if mount.refresh_at.take_if(|at| *at <= cluster.now).is_some()
                && let Some(files) = read(cluster, &mount.source)
            {
                cluster.record("volume refreshed", &format!("{pod}, {}", mount.source.name));
                mount.files = files;
                is_refreshed = true;
            }
        }
        is_refreshed
    }

    /// Whether a change is yet to be delivered.
    pub fn is_stale(&self) -> bool {
        self.mounts.iter().any(|it| it.refresh_at.is_some())
    }

    pub fn variable(&self, name: &str) -> Option<&str> {
        let mut variables = self.container.env.iter().flatten();
        variables.find(|it| it.name == name)?.value.as_deref()
    }

    pub fn has_flag(&self, flag: &str) -> bool {
        self.container.args.iter().flatten().any(|it| it == flag)
    }

    pub fn has_port(&self, name: &str) -> bool {
        let mut ports = self.container.ports.iter().flatten();
        ports.any(|it| it.name.as_deref() == Some(name))
    }

    /// The files of the volume that is mounted at this path.
    pub fn folder(&self, path: &str) -> Option<&Files> {
        Some(&self.mounts.iter().find(|it| it.path == path)?.files)
    }

    /// The files of the volume with this name.
    pub fn volume(&self, name: &str) -> Option<&Files> {
        Some(&self.mounts.iter().find(|it| it.source.name == name)?.files)
    }

    /// The file whose path is in this variable.
    pub fn file(&self, variable: &str) -> Option<&str> {
        let (folder, name) = self.variable(variable)?.rsplit_once('/')?;
        self.folder(folder)?.get(name).map(String::as_str)
    }
}

/// Whether a pod cannot be created without this Secret.
pub(super) fn requires_secret(pod: &PodSpec, name: &str) -> bool {
    let mut sources = pod.volumes.iter().flatten().flat_map(secret_sources);
    sources.any(|it| it.name == name && !it.is_optional)
}

struct SecretSource<'a> {
    name: &'a str,
    /// `None` selects all keys.
    items: Option<&'a Vec<KeyToPath>>,
    is_optional: bool,
}

fn secret_sources(volume: &Volume) -> impl Iterator<Item = SecretSource<'_>> {
    let whole = volume.secret.iter().map(|it| SecretSource {
        name: it.secret_name.as_deref().unwrap_or_default(),
        items: it.items.as_ref(),
        is_optional: it.optional == Some(true),
    });
    let projections = volume.projected.iter();
    let projections = projections.flat_map(|it| it.sources.iter().flatten());
    let projected = projections.filter_map(|it| it.secret.as_ref());
    whole.chain(projected.map(|it| SecretSource {
        name: &it.name,
        items: it.items.as_ref(),
        is_optional: it.optional == Some(true),
    }))
}

/// The current content of a volume. `None` if a required object or key is missing.
fn read(cluster: &Cluster, volume: &Volume) -> Option<Files> {
    if let Some(source) = &volume.config_map {
        let key = ("ConfigMap", source.name.clone());
        return match cluster.api.objects.get(&key)? {
            Object::ConfigMap(map) => map.data.clone(),
            _ => None,
        };
    }
    let mut files = Files::new();
    for source in secret_sources(volume) {
        match (cluster.secrets.files(source.name), source.items) {
            (None, _) if source.is_optional => {}
            (data, None) => files.extend(data?),
            (data, Some(items)) => {
                for item in items {
                    files.insert(item.path.clone(), data.as_ref()?.get(&item.key)?.clone());
                }
            }
        }
    }
    Some(files)
}

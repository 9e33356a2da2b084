//! Translates a pod spec into a local process: program, environment, directories, ports and probes. Part of `quorate up`, which
//! runs pods as local processes.
//!
//! There is no mount namespace, so a volume is not at its `mountPath`. Mount paths in arguments and environment variables are
//! rewritten to the real directories. File contents are not rewritten: the builders put no paths into ConfigMaps.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use k8s_openapi::api::core::v1::{
    ConfigMap, Container, KeyToPath, Pod, Secret, SecretVolumeSource, Volume,
};

use crate::application::is_application;
use crate::env_sources::EnvSources;
use crate::launch::{Launch, PodFiles, write_mounted};
use crate::probe::ProbeSpec;
use crate::state_dir::{StateDir, make_dir};
use crate::store::Store;

/// Environment variables that a member inherits from `up`.
const INHERITED: [&str; 4] = ["PATH", "LANG", "TZ", "RUST_BACKTRACE"];
/// Those that an application inherits as well. Language toolchains need them.
const INHERITED_BY_APPLICATIONS: [&str; 2] = ["HOME", "USER"];

/// Everything needed to run a pod's one container.
#[derive(Clone, Debug)]
pub(crate) struct ProcessSpec {
    pub launch: Launch,
    pub address: Ipv4Addr,
    /// Every port that it will listen on, with its name.
    pub ports: Vec<(String, u16)>,
    pub startup: Option<ProbeSpec>,
    pub liveness: Option<ProbeSpec>,
    pub readiness: Option<ProbeSpec>,
}

/// How long a pod has to end after SIGTERM.
pub(crate) fn grace_period(pod: &Pod) -> Duration {
    let seconds = pod
        .spec
        .as_ref()
        .and_then(|spec| spec.termination_grace_period_seconds)
        .unwrap_or(30);
    Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
}

/// A pod's own address.
pub(crate) fn address(pod: &Pod) -> Option<Ipv4Addr> {
    pod.status.as_ref()?.pod_ip.as_deref()?.parse().ok()
}

/// Reads a pod's spec and writes the files that it mounts.
pub(crate) fn prepare_process(
    pod: &Pod,
    program: PathBuf,
    dir: &StateDir,
    files: &PodFiles,
    store: &Store,
) -> anyhow::Result<ProcessSpec> {
    let spec = pod.spec.as_ref().context("the pod has no spec")?;
    let [container] = spec.containers.as_slice() else {
        anyhow::bail!(
            "`quorate up` runs one container per pod, and the pod has {}; remove the others from podOverrides",
            spec.containers.len()
        );
    };
    let address = address(pod).context("the pod has no address")?;
    let mounts = Mounts::prepare(pod, container, dir, files, store)?;
    let is_application = is_application(container);
    let mut env: BTreeMap<String, String> = INHERITED
        .iter()
        .chain(INHERITED_BY_APPLICATIONS.iter().filter(|_| is_application))
        .filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?)))
        .collect();
    // Replaces DNS: a hosts file that the member reloads when it changes.
    if let Some(temporary) = mounts.host_path("/tmp") {
        env.insert("TMPDIR".to_owned(), temporary.to_owned());
    }
    env.insert(
        "QUORATE_HOSTS_FILE".to_owned(),
        dir.hosts_file().display().to_string(),
    );
    env.extend(inherited_otel_variables(container));
    let namespace = pod.metadata.namespace.as_deref().unwrap_or("default");
    let sources = EnvSources { store, namespace };
    for source in container.env_from.iter().flatten() {
        env.extend(sources.all(source)?);
    }
    for variable in container.env.iter().flatten() {
        if let Some(source) = &variable.value_from
            && source.field_ref.is_none()
        {
            env.extend(
                sources
                    .value(source)?
                    .map(|value| (variable.name.clone(), value)),
            );
            continue;
        }
        let value = match (
            &variable.value,
            variable
                .value_from
                .as_ref()
                .and_then(|from| from.field_ref.as_ref()),
        ) {
            (Some(value), _) => expand(value, &env),
            (None, Some(field)) => downward_api_field(pod, &field.field_path)?,
            (None, None) => String::new(),
        };
        env.insert(variable.name.clone(), mounts.rewrite(&value));
    }
    let command = container.command.iter().flatten();
    let args = command
        .skip(1)
        .chain(container.args.iter().flatten())
        .map(|arg| mounts.rewrite(&expand(arg, &env)))
        .collect();
    let probe = |probe: &Option<_>| {
        probe
            .as_ref()
            .map(|probe| {
                ProbeSpec::read(probe, container, &env, &|arg| {
                    mounts.rewrite(&expand(arg, &env))
                })
            })
            .transpose()
            .map_err(anyhow::Error::msg)
    };
    let ports = container.ports.iter().flatten();
    Ok(ProcessSpec {
        launch: Launch {
            pod_uid: pod.metadata.uid.clone().unwrap_or_default(),
            address,
            program,
            args,
            env: env.clone(),
            kill_group: is_application,
        },
        address,
        ports: ports
            .filter_map(|port| {
                Some((
                    port.name.clone().unwrap_or_default(),
                    u16::try_from(port.container_port).ok()?,
                ))
            })
            .collect(),
        startup: probe(&container.startup_probe)?,
        liveness: probe(&container.liveness_probe)?,
        readiness: probe(&container.readiness_probe)?,
    })
}

/// Updates a pod's mounted ConfigMaps and Secrets. It leaves claims alone: they may be on a FUSE
/// mount of this process, which hangs if it is killed during a call into that mount.
pub(crate) fn refresh_volumes(
    pod: &Pod,
    dir: &StateDir,
    files: &PodFiles,
    store: &Store,
) -> anyhow::Result<()> {
    let spec = pod.spec.as_ref().context("the pod has no spec")?;
    let namespace = pod.metadata.namespace.as_deref().unwrap_or("default");
    for volume in spec.volumes.iter().flatten() {
        let mut mounts = spec
            .containers
            .iter()
            .flat_map(|it| it.volume_mounts.iter().flatten());
        if volume.persistent_volume_claim.is_none() && mounts.any(|it| it.name == volume.name) {
            write_volume(
                volume,
                &volume_dir(volume, namespace, dir, files)?,
                namespace,
                store,
            )?;
        }
    }
    Ok(())
}

fn write_volume(
    volume: &Volume,
    folder: &Path,
    namespace: &str,
    store: &Store,
) -> anyhow::Result<()> {
    make_dir(folder)?;
    let mut written = Vec::new();
    for (name, content) in contents(volume, namespace, store)? {
        let file = folder.join(name);
        write_mounted(&file, &content)?;
        written.push(file);
    }
    if volume.persistent_volume_claim.is_none() && volume.empty_dir.is_none() {
        remove_other_files(folder, &written)?;
    }
    Ok(())
}

/// The `OTEL_*` variables of `up`, without its service name. A container with its own endpoint
/// inherits none, so that one collector never gets the credentials of another.
fn inherited_otel_variables(container: &Container) -> impl Iterator<Item = (String, String)> {
    let mut own = container.env.iter().flatten();
    let inherits = !own.any(|it| it.name.starts_with("OTEL_") && it.name.ends_with("_ENDPOINT"));
    std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
        .filter(move |(name, _)| {
            inherits && name.starts_with("OTEL_") && name != "OTEL_SERVICE_NAME"
        })
}

/// `$(NAME)` as Kubernetes expands it: `$$` is one `$`, an unknown name stays as it is written.
fn expand(text: &str, env: &BTreeMap<String, String>) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        out.push_str(&rest[..at]);
        let after = &rest[at + 1..];
        if let Some(after) = after.strip_prefix('$') {
            out.push('$');
            rest = after;
        } else if let Some((name, after)) = after
            .strip_prefix('(')
            .and_then(|inner| inner.split_once(')'))
        {
            match env.get(name) {
                Some(value) => out.push_str(value),
                None => out.push_str(&format!("$({name})")),
            }
            rest = after;
        } else {
            out.push('$');
            rest = after;
        }
    }
    out + rest
}

fn downward_api_field(pod: &Pod, path: &str) -> anyhow::Result<String> {
    let meta = &pod.metadata;
    let keyed = |prefix: &str| path.strip_prefix(prefix)?.strip_suffix("']");
    let entry = |map: Option<&BTreeMap<String, String>>, key: &str| {
        map.and_then(|map| map.get(key))
            .cloned()
            .unwrap_or_default()
    };
    let value = match path {
        "metadata.name" => meta.name.clone(),
        "metadata.namespace" => meta.namespace.clone(),
        "metadata.uid" => meta.uid.clone(),
        "status.podIP" | "status.hostIP" => address(pod).map(|address| address.to_string()),
        "spec.serviceAccountName" => pod
            .spec
            .as_ref()
            .and_then(|spec| spec.service_account_name.clone()),
        "spec.nodeName" => Some("localhost".to_owned()),
        _ => match (keyed("metadata.labels['"), keyed("metadata.annotations['")) {
            (Some(key), _) => Some(entry(meta.labels.as_ref(), key)),
            (_, Some(key)) => Some(entry(meta.annotations.as_ref(), key)),
            _ => None,
        },
    };
    value
        .ok_or_else(|| anyhow::anyhow!("fieldRef {path}: `quorate up` does not support that field"))
}

/// Where each `mountPath` really is, longest first.
struct Mounts(Vec<(String, String)>);

impl Mounts {
    fn prepare(
        pod: &Pod,
        container: &Container,
        dir: &StateDir,
        files: &PodFiles,
        store: &Store,
    ) -> anyhow::Result<Self> {
        let namespace = pod.metadata.namespace.as_deref().unwrap_or("default");
        let volumes = pod
            .spec
            .as_ref()
            .and_then(|spec| spec.volumes.as_deref())
            .unwrap_or_default();
        let mut mounts = Self(Vec::new());
        for mount in container.volume_mounts.iter().flatten() {
            let volume = volumes
                .iter()
                .find(|volume| volume.name == mount.name)
                .ok_or_else(|| {
                    anyhow::anyhow!("volumeMounts: there is no volume `{}`", mount.name)
                })?;
            let folder = volume_dir(volume, namespace, dir, files)?;
            write_volume(volume, &folder, namespace, store)?;
            mounts.0.push((
                mount.mount_path.trim_end_matches('/').to_owned(),
                folder.display().to_string(),
            ));
        }
        mounts
            .0
            .sort_by_key(|(path, _)| std::cmp::Reverse(path.len()));
        mounts.link_nested()?;
        Ok(mounts)
    }

    /// Makes a mount that lies directly within another one visible there, as a symbolic link.
    fn link_nested(&self) -> anyhow::Result<()> {
        for (path, folder) in &self.0 {
            let link = path
                .rsplit_once('/')
                .and_then(|(parent, name)| Some(Path::new(self.host_path(parent)?).join(name)));
            let Some(link) = link else { continue };
            match std::fs::read_link(&link) {
                Ok(target) if target == Path::new(folder) => continue,
                // The state folder has moved.
                Ok(_) => std::fs::remove_file(&link)?,
                Err(_) if link.exists() => continue,
                Err(_) => {}
            }
            std::os::unix::fs::symlink(folder, &link)
                .with_context(|| format!("cannot create {}", link.display()))?;
        }
        Ok(())
    }

    /// The directory mounted at exactly this path.
    fn host_path(&self, path: &str) -> Option<&str> {
        self.0
            .iter()
            .find(|(mounted, _)| mounted == path)
            .map(|(_, folder)| folder.as_str())
    }

    /// Replaces each mount path where it appears as a whole path or a path prefix.
    fn rewrite(&self, text: &str) -> String {
        let mut out = String::with_capacity(text.len());
        let mut rest = text;
        let begins_path = |before: &str| {
            !before.ends_with(|c: char| c.is_alphanumeric() || matches!(c, '/' | '.' | '-' | '_'))
        };
        let ends_step = |after: &str| {
            !after.starts_with(|c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_'))
        };
        'text: while let Some(next) = rest.chars().next() {
            if next == '/' && begins_path(&out) {
                for (path, folder) in &self.0 {
                    if let Some(after) = rest
                        .strip_prefix(path.as_str())
                        .filter(|after| ends_step(after))
                    {
                        out.push_str(folder);
                        rest = after;
                        continue 'text;
                    }
                }
            }
            out.push(next);
            rest = &rest[next.len_utf8()..];
        }
        out
    }
}

/// Deletes the files of keys that were removed from a Secret or ConfigMap, such as a revoked password.
fn remove_other_files(folder: &Path, kept: &[PathBuf]) -> std::io::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_file() && !kept.contains(&path) {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn volume_dir(
    volume: &Volume,
    namespace: &str,
    dir: &StateDir,
    files: &PodFiles,
) -> anyhow::Result<PathBuf> {
    if let Some(claim) = &volume.persistent_volume_claim {
        return Ok(dir.volume(namespace, &claim.claim_name));
    }
    if volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.projected.is_some()
        || volume.empty_dir.is_some()
    {
        return Ok(files.folder().join("mounts").join(&volume.name));
    }
    anyhow::bail!(
        "volume `{}`: `quorate up` supports only claims, ConfigMaps, Secrets and emptyDir",
        volume.name
    )
}

fn contents(
    volume: &Volume,
    namespace: &str,
    store: &Store,
) -> anyhow::Result<Vec<(PathBuf, Vec<u8>)>> {
    if let Some(projected) = &volume.projected {
        let mut files = Vec::new();
        for source in projected
            .sources
            .iter()
            .flatten()
            .filter_map(|source| source.secret.clone())
        {
            let secret = SecretVolumeSource {
                secret_name: Some(source.name),
                items: source.items,
                optional: source.optional,
                ..SecretVolumeSource::default()
            };
            let part = Volume {
                name: volume.name.clone(),
                secret: Some(secret),
                ..Volume::default()
            };
            files.extend(contents(&part, namespace, store)?);
        }
        return Ok(files);
    }
    let missing = |kind: &str, name: &str| {
        anyhow::anyhow!(
            "volume `{}`: there is no {kind} `{name}` in namespace {namespace}; add it with `quorate apply -f FILE`",
            volume.name
        )
    };
    let mut found: BTreeMap<String, Vec<u8>> = BTreeMap::new();
    let mut items: Option<&Vec<KeyToPath>> = None;
    if let Some(source) = &volume.config_map {
        let map: ConfigMap = store
            .get_as("configmaps", namespace, &source.name)
            .ok_or_else(|| missing("ConfigMap", &source.name))?;
        found.extend(
            map.data
                .into_iter()
                .flatten()
                .map(|(key, text)| (key, text.into_bytes())),
        );
        found.extend(
            map.binary_data
                .into_iter()
                .flatten()
                .map(|(key, bytes)| (key, bytes.0)),
        );
        items = source.items.as_ref();
    }
    if let Some(source) = &volume.secret {
        let name = source.secret_name.as_deref().unwrap_or_default();
        let secret: Secret = match store.get_as("secrets", namespace, name) {
            Some(secret) => secret,
            None if source.optional == Some(true) => return Ok(Vec::new()),
            None => return Err(missing("Secret", name)),
        };
        found.extend(
            secret
                .data
                .into_iter()
                .flatten()
                .map(|(key, bytes)| (key, bytes.0)),
        );
        items = source.items.as_ref();
    }
    let Some(items) = items else {
        return found
            .into_iter()
            .map(|(key, content)| Ok((relative(&key)?, content)))
            .collect();
    };
    let item = |item: &KeyToPath| {
        let content = found
            .remove(&item.key)
            .ok_or_else(|| missing("key", &item.key))?;
        Ok((relative(&item.path)?, content))
    };
    items.iter().map(item).collect()
}

/// Checks that a path is relative and cannot escape its directory.
fn relative(path: &str) -> anyhow::Result<PathBuf> {
    let path = Path::new(path);
    let plain = path
        .components()
        .all(|part| matches!(part, std::path::Component::Normal(_)));
    anyhow::ensure!(
        plain && path.components().next().is_some(),
        "`{}` is not a path within a volume",
        path.display()
    );
    Ok(path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn names_expand_as_in_kubernetes() {
        let env = BTreeMap::from([("A".to_owned(), "x".to_owned())]);
        for (text, expanded) in [
            ("$(A)-$(B)", "x-$(B)"),
            ("$$(A) $ $", "$(A) $ $"),
            ("$(A", "$(A"),
            ("plain", "plain"),
        ] {
            assert_eq!(expand(text, &env), expanded);
        }
    }

    #[test]
    fn paths_into_mounts_are_rewritten_and_no_others() {
        let mounts = Mounts(vec![
            ("/data/sub".into(), "/S".into()),
            ("/data".into(), "/D".into()),
        ]);
        for (text, rewritten) in [
            ("/data", "/D"),
            ("--dir=/data/x", "--dir=/D/x"),
            ("dataDir: /data/sub/y\n", "dataDir: /S/y\n"),
            (
                "/database /x/data ./data /data-2",
                "/database /x/data ./data /data-2",
            ),
            ("http://host/data", "http://host/data"),
        ] {
            assert_eq!(mounts.rewrite(text), rewritten);
        }
    }

    #[test]
    fn a_pod_becomes_a_program_with_its_environment_and_files() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::create(temp.path()).unwrap();
        let store = Store::open(&dir.objects(), crate::resources::resource_types()).unwrap();
        let config = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "c" }, "data": { "f.yaml": "x: 1" } });
        store.create("configmaps", config).unwrap();
        let pod: Pod = serde_json::from_value(json!({
            "metadata": { "name": "p-0", "namespace": "default", "uid": "u", "labels": { "l": "v" } },
            "spec": {
                "terminationGracePeriodSeconds": 7,
                "volumes": [
                    { "name": "d", "persistentVolumeClaim": { "claimName": "d-p-0" } },
                    { "name": "c", "configMap": { "name": "c" } },
                ],
                "containers": [{
                    "name": "m",
                    "args": ["--config=/etc/c/f.yaml", "$(ME)"],
                    "env": [
                        { "name": "ME", "valueFrom": { "fieldRef": { "fieldPath": "metadata.name" } } },
                        { "name": "AT", "valueFrom": { "fieldRef": { "fieldPath": "status.podIP" } } },
                        { "name": "L", "valueFrom": { "fieldRef": { "fieldPath": "metadata.labels['l']" } } },
                        { "name": "WHO", "value": "$(ME).svc" },
                        { "name": "DIR", "value": "/data/z" },
                    ],
                    "ports": [{ "name": "client", "containerPort": 7070 }],
                    "volumeMounts": [{ "name": "d", "mountPath": "/data" }, { "name": "c", "mountPath": "/etc/c" }],
                    "readinessProbe": { "httpGet": { "path": "/readyz", "port": "client" }, "periodSeconds": 2 },
                }],
            },
            "status": { "podIP": "127.1.2.3" },
        }))
        .unwrap();
        let files = PodFiles::new(dir.pod("default", "p-0"), dir.log("default", "p-0"));
        let process_spec = prepare_process(&pod, "/bin/m".into(), &dir, &files, &store).unwrap();
        let mounted = files.folder().join("mounts/c/f.yaml");
        assert_eq!(
            process_spec.launch.args,
            [format!("--config={}", mounted.display()), "p-0".to_owned()]
        );
        let volume = dir.volume("default", "d-p-0");
        assert!(volume.is_dir());
        assert_eq!(std::fs::read_to_string(mounted).unwrap(), "x: 1");
        let env = |name: &str| process_spec.launch.env[name].as_str();
        assert_eq!(
            (env("ME"), env("AT"), env("L"), env("WHO")),
            ("p-0", "127.1.2.3", "v", "p-0.svc")
        );
        assert_eq!(env("DIR"), format!("{}/z", volume.display()));
        assert_eq!(process_spec.ports, [("client".to_owned(), 7070)]);
        assert_eq!(
            process_spec.readiness.unwrap().period,
            Duration::from_secs(2)
        );
        assert_eq!(grace_period(&pod), Duration::from_secs(7));
    }
}

//! Adds a pool's kind-specific Secrets and claims to a pod.

use k8s_openapi::api::core::v1::{
    EmptyDirVolumeSource, KeyToPath, PersistentVolumeClaimVolumeSource, PodSpec,
    ProjectedVolumeSource, SecretProjection, SecretVolumeSource, Volume, VolumeMount,
    VolumeProjection,
};

use crate::pool::{Mount, MountSource};

/// Mounts them in the member's container, which is the first.
pub(super) fn add_to(pod: &mut PodSpec, mounts: &[Mount]) {
    let volumes = pod.volumes.get_or_insert_default();
    let volume_mounts = pod.containers[0].volume_mounts.get_or_insert_default();
    for (index, mount) in mounts.iter().enumerate() {
        let volume = volume(format!("quorate-mount-{index}"), &mount.source);
        // The kubelet cannot mount one claim as two volumes, and backups may use this one.
        let claim = &volume.persistent_volume_claim;
        let shared = volumes
            .iter()
            .find(|other| claim.is_some() && other.persistent_volume_claim == *claim);
        volume_mounts.push(VolumeMount {
            name: shared.unwrap_or(&volume).name.clone(),
            mount_path: mount.path.clone(),
            read_only: (volume.secret.is_some() || volume.projected.is_some()).then_some(true),
            ..VolumeMount::default()
        });
        if shared.is_none() {
            volumes.push(volume);
        }
    }
}

fn volume(name: String, source: &MountSource) -> Volume {
    let mut volume = Volume {
        name,
        ..Volume::default()
    };
    let secret = |name: &String, optional| SecretVolumeSource {
        secret_name: Some(name.clone()),
        default_mode: Some(0o440),
        optional,
        items: None,
    };
    match source {
        MountSource::OptionalSecret(name) => volume.secret = Some(secret(name, Some(true))),
        MountSource::Secret(name) => volume.secret = Some(secret(name, None)),
        MountSource::SecretKeys(keys) => {
            volume.projected = Some(projection(
                keys.iter().map(|it| (it.secret.clone(), &*it.key, it.file)),
            ));
        }
        MountSource::Claim(name) => {
            volume.persistent_volume_claim = Some(PersistentVolumeClaimVolumeSource {
                claim_name: name.clone(),
                read_only: None,
            });
        }
        MountSource::EmptyDir => volume.empty_dir = Some(EmptyDirVolumeSource::default()),
    }
    volume
}

/// A volume with single keys of Secrets. Each item is a Secret's name, a key and a file name.
pub(crate) fn projection<'a>(
    items: impl Iterator<Item = (String, &'a str, &'a str)>,
) -> ProjectedVolumeSource {
    let sources = items.map(|(name, key, file)| VolumeProjection {
        secret: Some(SecretProjection {
            name,
            items: Some(vec![KeyToPath {
                key: key.into(),
                path: file.into(),
                mode: None,
            }]),
            optional: None,
        }),
        ..VolumeProjection::default()
    });
    ProjectedVolumeSource {
        default_mode: Some(0o440),
        sources: Some(sources.collect()),
    }
}

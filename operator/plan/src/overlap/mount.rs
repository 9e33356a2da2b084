//! Which pods check passwords, and how they mount the overlap Secret.

use k8s_openapi::api::core::v1::{
    EnvVar, PodSpec, SecretProjection, SecretVolumeSource, Volume, VolumeMount,
};

use super::state::FILE;
use crate::common::auth::{ACL_VOLUME, CLIENT_CA_VOLUME, PASSWORD_VOLUME, USERS_VOLUME};
use crate::pool::build::mounted_tokens;
use crate::{Owner, Pool};

const VOLUME: &str = "quorate-overlap";
const DIR: &str = "/etc/quorate-overlap";
const VARIABLE: &str = "QUORATE_OVERLAP_FILE";
const PASSWORD_VOLUMES: [&str; 3] = [PASSWORD_VOLUME, ACL_VOLUME, USERS_VOLUME];

pub(crate) fn secret_name(owner: &Owner) -> String {
    owner.base_name() + "-overlap"
}

/// Mounts the Secret in a pod that checks or sends a password.
pub(crate) fn add_to(pod: &mut PodSpec, owner: &Owner) {
    if !serves_clients(pod) || !checks_passwords(pod) && !sends_password(pod) {
        return;
    }
    pod.volumes.get_or_insert_default().push(Volume {
        name: VOLUME.into(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(secret_name(owner)),
            default_mode: Some(0o440),
            optional: Some(true),
            items: None,
        }),
        ..Volume::default()
    });
    let member = &mut pod.containers[0];
    member
        .volume_mounts
        .get_or_insert_default()
        .push(VolumeMount {
            name: VOLUME.into(),
            mount_path: DIR.into(),
            read_only: Some(true),
            ..VolumeMount::default()
        });
    member.env.get_or_insert_default().push(EnvVar {
        name: VARIABLE.into(),
        value: Some(format!("{DIR}/{FILE}")),
        value_from: None,
    });
}

pub(super) fn is_mounted(pod: &PodSpec) -> bool {
    has_volume(pod, &[VOLUME])
}

pub(super) fn serves_clients(pod: &PodSpec) -> bool {
    let mut ports = pod
        .containers
        .iter()
        .flat_map(|it| it.ports.iter().flatten());
    ports.any(|port| port.name.as_deref() == Some("client"))
}

/// Whether a pod asks clients for no credentials at all.
pub(super) fn is_open(pod: &PodSpec) -> bool {
    !checks_passwords(pod) && !has_volume(pod, &[CLIENT_CA_VOLUME])
}

pub(super) fn wants_passwords(pool: &Pool) -> bool {
    PASSWORD_VOLUMES
        .iter()
        .any(|volume| pool.secret(volume).is_some())
        || !pool.credentials.tokens.is_empty()
}

fn checks_passwords(pod: &PodSpec) -> bool {
    has_volume(pod, &PASSWORD_VOLUMES) || mounted_tokens(pod).next().is_some()
}

fn sends_password(pod: &PodSpec) -> bool {
    let mut items = projected_secrets(pod).flat_map(|it| it.items.iter().flatten());
    items.any(|item| item.path == "password")
}

pub(super) fn projected_secrets(pod: &PodSpec) -> impl Iterator<Item = &SecretProjection> {
    let volumes = pod.volumes.iter().flatten();
    volumes
        .filter(|volume| volume.name.starts_with("quorate-"))
        .filter_map(|volume| volume.projected.as_ref()?.sources.as_ref())
        .flatten()
        .filter_map(|source| source.secret.as_ref())
}

fn has_volume(pod: &PodSpec, names: &[&str]) -> bool {
    pod.volumes
        .iter()
        .flatten()
        .any(|it| names.contains(&it.name.as_str()))
}

//! Which pods check passwords, and how they mount the overlap Secret.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    EnvVar, PodSpec, SecretProjection, SecretVolumeSource, Volume, VolumeMount,
};
use serde_json::{Value, json};

use super::state::FILE;
use crate::common::auth::{ACL_VOLUME, CLIENT_CA_VOLUME, PASSWORD_VOLUME, USERS_VOLUME};
use crate::common::owner::IMAGE;
use crate::pool::build::mounted_tokens;
use crate::{Owner, Pool};

const VOLUME: &str = "quorate-overlap";
const DIR: &str = "/etc/quorate-overlap";
const VARIABLE: &str = "QUORATE_OVERLAP_FILE";
const PASSWORD_VOLUMES: [&str; 3] = [PASSWORD_VOLUME, ACL_VOLUME, USERS_VOLUME];

pub(crate) fn secret_name(owner: &Owner) -> String {
    owner.base_name() + "-overlap"
}

/// The path is a variable, which an older image ignores. It then accepts less, not more.
pub(crate) fn add_to(pod: &mut PodSpec, owner: &Owner, image: &str) {
    if !is_lacking(pod) || owner.images_without_overlap.iter().any(|it| it == image) {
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

/// Sets `status.imagesWithoutOverlap` from the StatefulSets of an earlier operator.
pub(crate) fn migrate<'a>(resource: &mut Value, sets: impl Iterator<Item = &'a StatefulSet>) {
    let images = sets.filter_map(|set| {
        let template = &set.spec.as_ref()?.template;
        let pod = template.spec.as_ref().filter(|pod| is_lacking(pod))?;
        // With the variable, this operator wrote the template: the missing volume is drift.
        let mut variables = pod.containers.first()?.env.iter().flatten();
        if variables.any(|it| it.name == VARIABLE) {
            return None;
        }
        let annotations = template.metadata.as_ref()?.annotations.as_ref();
        let annotated = annotations.and_then(|it| it.get(IMAGE));
        annotated
            .or(pod.containers.first()?.image.as_ref())
            .cloned()
    });
    let mut images: Vec<_> = images.collect();
    if !images.is_empty() && resource["status"]["imagesWithoutOverlap"].is_null() {
        // A rollout that is under way may return to it.
        images.extend(
            resource["status"]["stable"]["image"]
                .as_str()
                .map(str::to_owned),
        );
        images.dedup();
        resource["status"]["imagesWithoutOverlap"] = json!(images);
    }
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

/// Whether a pod checks or sends a password, and does not mount the Secret.
pub(super) fn is_lacking(pod: &PodSpec) -> bool {
    serves_clients(pod) && (checks_passwords(pod) || sends_password(pod)) && !is_mounted(pod)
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

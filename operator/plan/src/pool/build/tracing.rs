//! Turns `spec.tracing` into the standard `OTEL_*` variables.

use k8s_openapi::api::core::v1::{
    EnvVar, EnvVarSource, KeyToPath, PodSpec, SecretKeySelector, SecretVolumeSource, Volume,
    VolumeMount,
};

use crate::common::tracing::Tracing;
use crate::pool::Pool;

const CA_VOLUME: &str = "quorate-tracing-ca";
const CA_DIR: &str = "/etc/quorate-tracing-ca";
const CA_FILE: &str = "ca.crt";

/// The pool's settings. Pods that run users' code get neither the collector's credentials nor a
/// route to it.
pub(super) fn of(pool: &Pool) -> Option<&Tracing> {
    pool.tracing
        .as_ref()
        .filter(|_| !pool.credentials.runs_user_code)
}

/// Configures the member's container, which is the first.
pub(super) fn add_to(pod: &mut PodSpec, pool: &Pool) {
    if let Some(tracing) = of(pool) {
        configure(pod, tracing, &pool.set, pool.owner.namespace());
    }
}

/// Configures the first container, which must have its pod's name in `QUORATE_NAME`.
pub(crate) fn configure(pod: &mut PodSpec, tracing: &Tracing, service: &str, namespace: &str) {
    let spec = &tracing.spec;
    let member = &mut pod.containers[0];
    let env = member.env.get_or_insert_default();
    let mut set = |name: &str, value: String| {
        env.push(EnvVar {
            name: name.into(),
            value: Some(value),
            value_from: None,
        })
    };
    set("OTEL_EXPORTER_OTLP_ENDPOINT", spec.endpoint.clone());
    set("OTEL_SERVICE_NAME", service.into());
    set(
        "OTEL_RESOURCE_ATTRIBUTES",
        format!("k8s.namespace.name={namespace},k8s.pod.name=$(QUORATE_NAME)"),
    );
    if let Some(percent) = &spec.sampling {
        set("OTEL_TRACES_SAMPLER", "parentbased_traceidratio".into());
        set("OTEL_TRACES_SAMPLER_ARG", percent.replace('%', "e-2"));
    }
    if let Some(name) = &spec.ca_secret_name {
        set(
            "OTEL_EXPORTER_OTLP_CERTIFICATE",
            format!("{CA_DIR}/{CA_FILE}"),
        );
        member
            .volume_mounts
            .get_or_insert_default()
            .push(VolumeMount {
                name: CA_VOLUME.into(),
                mount_path: CA_DIR.into(),
                read_only: Some(true),
                ..VolumeMount::default()
            });
        pod.volumes.get_or_insert_default().push(ca_volume(name));
    }
    env.extend(spec.headers_secret_name.as_deref().map(headers));
}

fn headers(secret: &str) -> EnvVar {
    EnvVar {
        name: "OTEL_EXPORTER_OTLP_HEADERS".into(),
        value: None,
        value_from: Some(EnvVarSource {
            secret_key_ref: Some(SecretKeySelector {
                name: secret.into(),
                key: "headers".into(),
                optional: None,
            }),
            ..EnvVarSource::default()
        }),
    }
}

/// Mounts only the CA, because the Secret may also hold the collector's private key.
fn ca_volume(secret: &str) -> Volume {
    Volume {
        name: CA_VOLUME.into(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(secret.into()),
            items: Some(vec![KeyToPath {
                key: CA_FILE.into(),
                path: CA_FILE.into(),
                mode: None,
            }]),
            ..SecretVolumeSource::default()
        }),
        ..Volume::default()
    }
}

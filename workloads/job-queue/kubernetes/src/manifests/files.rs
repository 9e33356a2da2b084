//! The volumes of a job's Pod, and the staging containers that fill and store them.

use std::collections::BTreeSet;

use quorate_job_queue_core::files::output_as_file;
use quorate_wire::job_queue::{Amounts, CPU, MEMORY};
use serde_json::{Value, json};

use super::template::{PodTemplate, literal, push, variable};
use crate::names::{
    EXIT_CODE_FILE, EXIT_CODE_LABEL, INPUTS_DIR, JOB_DIR, OUTPUT_DIR, SECRETS_DIR,
    SMALL_INPUTS_DIR, STAGE_IN, STAGE_OUT, STATUS_DIR, TLS_DIR, VOLUMES_DIR,
};
use crate::staging::{StageInRequest, StageOutRequest};

const MIN_STAGING_MEMORY: u64 = 64 << 20;

fn job_container(pod: &mut Value) -> &mut Value {
    &mut pod["spec"]["containers"][0]
}

fn set_variable(pod: &mut Value, name: &str, value: &str) {
    push(&mut job_container(pod)["env"], variable(name, value));
}

/// Adds a volume, and returns its mount.
fn add_volume(pod: &mut Value, name: &str, path: &str, mut volume: Value) -> Value {
    volume["name"] = json!(name);
    push(&mut pod["spec"]["volumes"], volume);
    json!({ "name": name, "mountPath": path })
}

/// Like [`add_volume`], and mounts it in the job's container.
fn mount(pod: &mut Value, name: &str, path: &str, volume: Value) -> Value {
    let mount = add_volume(pod, name, path, volume);
    push(&mut job_container(pod)["volumeMounts"], mount.clone());
    mount
}

/// Sets an annotation, and returns the item of a downward API volume that shows it as a file.
fn annotation_file(pod: &mut Value, key: &str, path: &str, text: &str) -> Value {
    pod["metadata"]["annotations"][key] = json!(text);
    json!({ "path": path, "fieldRef": { "fieldPath": format!("metadata.annotations['{key}']") } })
}

fn empty_dir() -> Value {
    json!({ "emptyDir": {} })
}

pub(super) fn add_claims(pod: &mut Value, template: &PodTemplate<'_>) {
    let claims = BTreeSet::from_iter(&template.launch.spec.volumes);
    for (at, claim) in claims.iter().enumerate() {
        let volume = json!({ "persistentVolumeClaim": { "claimName": claim } });
        mount(
            pod,
            &format!("volume-{at}"),
            &format!("{VOLUMES_DIR}/{claim}"),
            volume,
        );
    }
    if !claims.is_empty() {
        set_variable(pod, "QUORATE_VOLUMES_DIR", VOLUMES_DIR);
    }
}

pub(super) fn add_files(pod: &mut Value, template: &PodTemplate<'_>) {
    let mut shared = Vec::from_iter(add_job_folder(pod, template));
    if let Some(ca) = template.config.ca() {
        let item = annotation_file(pod, "quorate.dev/ca", "ca.crt", &ca);
        shared.push(mount(
            pod,
            "tls",
            TLS_DIR,
            json!({ "downwardAPI": { "items": [item] } }),
        ));
    }
    let mut mounts = shared.clone();
    mounts.extend(add_secrets(pod, template));
    mounts.extend(add_text_inputs(pod, template));
    if template.needs_stage_in() {
        let request = StageInRequest {
            has_inputs: template.launch.has_inputs,
            small_inputs: template.launch.text_inputs.keys().cloned().collect(),
            secrets: template.launch.spec.secrets.clone(),
            working_dir: template.relative_working_dir().map(String::from),
        };
        let container = staging_container(pod, template, STAGE_IN, &json!(request), mounts);
        pod["spec"]["initContainers"] = json!([container]);
    }
    if template.needs_stage_out() {
        add_stage_out(pod, template, shared);
    }
}

/// A job without files keeps the working directory and the home of its image.
fn add_job_folder(pod: &mut Value, template: &PodTemplate<'_>) -> Option<Value> {
    let (spec, relative) = (&template.launch.spec, template.relative_working_dir());
    let has_folder =
        template.launch.has_inputs || !template.output_globs().is_empty() || relative.is_some();
    job_container(pod)["workingDir"] = match (relative, &spec.working_dir) {
        (Some(dir), _) => json!(format!("{JOB_DIR}/{dir}")),
        (None, Some(absolute)) => json!(absolute),
        (None, None) => json!(has_folder.then_some(JOB_DIR)),
    };
    if has_folder && !spec.env.contains_key("HOME") && !spec.secret_env.contains_key("HOME") {
        set_variable(pod, "HOME", JOB_DIR);
    }
    has_folder.then(|| mount(pod, "job", JOB_DIR, empty_dir()))
}

fn add_secrets(pod: &mut Value, template: &PodTemplate<'_>) -> Vec<Value> {
    let secrets = template.launch.spec.secret_names();
    if !secrets.is_empty() {
        set_variable(pod, "QUORATE_SECRETS_DIR", SECRETS_DIR);
    }
    let mounts = secrets.iter().enumerate().map(|(at, secret)| {
        // The kubelet would wait for a missing Secret, with no cause in the Pod's status.
        // Stage-in reports it instead.
        let volume = json!({ "secret": { "secretName": secret, "optional": true } });
        mount(
            pod,
            &format!("secret-{at}"),
            &format!("{SECRETS_DIR}/{secret}"),
            volume,
        )
    });
    mounts.collect()
}

/// Small inputs become files through the downward API, so they need no staging container.
fn add_text_inputs(pod: &mut Value, template: &PodTemplate<'_>) -> Vec<Value> {
    let launch = template.launch;
    if launch.text_inputs.is_empty() && !launch.has_inputs {
        return Vec::new();
    }
    set_variable(pod, "QUORATE_INPUTS_DIR", INPUTS_DIR);
    let items = launch
        .text_inputs
        .iter()
        .enumerate()
        .map(|(at, (task, text))| {
            annotation_file(
                pod,
                &format!("quorate.dev/input-{at}"),
                task,
                &output_as_file(text),
            )
        });
    let small = json!({ "downwardAPI": { "items": Value::from_iter(items) } });
    if !launch.has_inputs {
        return vec![mount(pod, "inputs", INPUTS_DIR, small)];
    }
    vec![
        mount(pod, "inputs", INPUTS_DIR, empty_dir()),
        add_volume(pod, "small-inputs", SMALL_INPUTS_DIR, small),
    ]
}

fn add_stage_out(pod: &mut Value, template: &PodTemplate<'_>, mut mounts: Vec<Value>) {
    let field = format!("metadata.labels['{EXIT_CODE_LABEL}']");
    let item = json!({ "path": EXIT_CODE_FILE, "fieldRef": { "fieldPath": field } });
    mounts.push(add_volume(
        pod,
        "status",
        STATUS_DIR,
        json!({ "downwardAPI": { "items": [item] } }),
    ));
    if template.has_large_output() {
        mounts.push(mount(pod, "output", OUTPUT_DIR, empty_dir()));
    }
    let request = StageOutRequest {
        outputs: template.output_globs().to_vec(),
        max_output_bytes: template
            .has_large_output()
            .then_some(template.launch.max_output_bytes),
    };
    let mut container = staging_container(pod, template, STAGE_OUT, &json!(request), mounts);
    // It works only after the command has ended, so it uses the command's share of the node.
    if template.allows_zero_requests {
        container["resources"]["requests"] = json!({ CPU: "0", MEMORY: "0" });
    } else {
        container["resources"] = json!({});
    }
    push(&mut pod["spec"]["containers"], container);
}

fn staging_container(
    pod: &Value,
    template: &PodTemplate<'_>,
    name: &str,
    request: &Value,
    mounts: Vec<Value>,
) -> Value {
    let mut resources = json!({});
    for (resource, min_limit) in [(CPU, 0), (MEMORY, MIN_STAGING_MEMORY)] {
        let amount = template.launch.spec.resources.get(resource);
        if amount > 0 {
            resources["requests"][resource] = json!(Amounts::format(resource, amount));
            resources["limits"][resource] = json!(Amounts::format(resource, amount.max(min_limit)));
        }
    }
    json!({
        "name": name,
        "image": template.config.staging_image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["quorate-job-queue", name, literal(&request.to_string())],
        "env": template.api_variables(),
        "resources": resources,
        "securityContext": pod["spec"]["containers"][0]["securityContext"],
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": mounts,
    })
}

//! The inputs of a Pod's manifest.

use quorate_job_queue_core::pods::PodLaunch;
use quorate_job_queue_core::proto::ProcessId;
use quorate_job_queue_core::spec::MAX_OUTPUT_BYTES;
use serde_json::{Value, json};

use crate::config::Config;
use crate::names::TLS_DIR;

/// How a Pod gets its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Binding {
    /// The backend binds it.
    Direct,
    /// kube-scheduler binds it once the backend has removed its gate.
    Delegated,
    /// It is never bound.
    Placeholder,
}

pub(crate) struct PodTemplate<'a> {
    pub config: &'a Config,
    pub id: ProcessId,
    pub namespace: &'a str,
    pub launch: &'a PodLaunch,
    pub binding: Binding,
    /// The Kubernetes node on which the scheduler holds room.
    pub node: Option<&'a str>,
    pub token: Option<&'a str>,
    /// The UID of the NetworkPolicy.
    pub owner_uid: String,
    pub grace_period_seconds: u64,
    /// Whether the headless Service exists.
    pub has_service: bool,
    /// Whether the backend can tell a stage-out container that the command has ended.
    pub may_patch: bool,
    /// False if admission control assigns user IDs, as OpenShift does.
    pub sets_user: bool,
    /// False if a LimitRange demands a minimum for each container.
    pub allows_zero_requests: bool,
}

impl<'a> PodTemplate<'a> {
    pub fn new(
        config: &'a Config,
        id: ProcessId,
        namespace: &'a str,
        launch: &'a PodLaunch,
        binding: Binding,
    ) -> Self {
        Self {
            config,
            id,
            namespace,
            launch,
            binding,
            node: None,
            token: None,
            owner_uid: String::new(),
            grace_period_seconds: 1,
            has_service: false,
            may_patch: false,
            sets_user: true,
            allows_zero_requests: true,
        }
    }

    pub fn output_globs(&self) -> &[String] {
        self.launch.spec.outputs.as_deref().unwrap_or_default()
    }

    pub fn relative_working_dir(&self) -> Option<&str> {
        self.launch
            .spec
            .working_dir
            .as_deref()
            .filter(|dir| !dir.starts_with('/'))
    }

    pub fn can_stage(&self) -> bool {
        self.config.staging_image.is_some()
            && self.config.client_url.is_some()
            && self.token.is_some()
    }

    /// Whether the output goes through stage-out instead of the termination message.
    pub fn has_large_output(&self) -> bool {
        self.launch.max_output_bytes > MAX_OUTPUT_BYTES && self.may_patch && self.can_stage()
    }

    pub fn needs_stage_in(&self) -> bool {
        self.launch.has_inputs
            || !self.launch.spec.secrets.is_empty()
            || self.relative_working_dir().is_some()
    }

    pub fn needs_stage_out(&self) -> bool {
        !self.output_globs().is_empty() || self.has_large_output()
    }

    /// The variables with which a container calls the HTTP API.
    pub(super) fn api_variables(&self) -> Vec<Value> {
        let Some((url, token)) = self.config.client_url.as_ref().zip(self.token) else {
            return Vec::new();
        };
        let mut env = vec![
            variable("QUORATE_JOBS_URL", url),
            variable("QUORATE_TOKEN", token),
        ];
        if self.config.ca_file.is_some() {
            env.push(variable("QUORATE_JOBS_CA", &format!("{TLS_DIR}/ca.crt")));
        }
        env
    }
}

/// Keeps Kubernetes from expanding `$(NAME)`.
pub(super) fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

pub(super) fn variable(name: &str, value: &str) -> Value {
    json!({ "name": name, "value": literal(value) })
}

/// Appends to a list that may not exist yet.
pub(super) fn push(list: &mut Value, item: Value) {
    match list {
        Value::Array(items) => items.push(item),
        _ => *list = json!([item]),
    }
}

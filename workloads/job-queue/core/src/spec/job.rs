//! The spec of a job.

use std::collections::BTreeMap;

use quorate_wire::job_queue::{CPU, MEMORY, Policy, Tenant};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::schema::{Object, SchemaType, Type};

use super::dependency::Predecessor;
use super::webhook::WebhookSpec;
use crate::error::{Result, require};
use crate::resources::{Resources, WHOLE_GPU};
use crate::scheduler::{Backend, Expression, Operator, Requirements, Toleration};

/// The largest gang.
pub const MAX_REPLICAS: u32 = 256;
/// The limit on an output, a checkpoint token and a fan-out item.
pub const MAX_OUTPUT_BYTES: usize = 4096;
/// The resource of a Kubernetes node of which each Pod takes one.
pub const POD_COUNT: &str = "pods";
const MAX_SPEC_BYTES: usize = 32 << 10;
const MAX_CONSTRAINTS: usize = 16;
const MAX_SECONDS: u64 = 365 * 86_400;
/// Bounds the number of processes on a worker.
const MIN_CPU_MILLIS: u64 = 10;

/// What to run, and under which conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct JobSpec {
    /// A name for display. It need not be unique, except within a workflow.
    #[serde(skip_serializing_if = "is_default")]
    #[schema(example = "build")]
    pub name: String,
    /// The program and its arguments. No shell is involved.
    #[serde(skip_serializing_if = "is_default")]
    #[schema(example = json!(["echo", "hello"]))]
    pub command: Vec<String>,
    /// If set, the job runs as a Pod.
    #[serde(skip_serializing_if = "is_default")]
    pub image: Option<String>,
    /// Environment variables.
    #[serde(skip_serializing_if = "is_default")]
    pub env: BTreeMap<String, String>,
    /// The request of each replica. The default is one CPU.
    #[schema(schema_with = resources_schema)]
    pub resources: Resources,
    /// The size of the gang.
    #[serde(skip_serializing_if = "is_default")]
    pub replicas: Option<u32>,
    /// Defaults to the tenant's first queue.
    pub queue: String,
    /// One of the policy's priority classes.
    #[serde(skip_serializing_if = "is_default")]
    pub priority_class: Option<String>,
    /// Labels that the node must have.
    #[serde(skip_serializing_if = "is_default")]
    pub node_selector: BTreeMap<String, String>,
    /// Expressions that the node's labels must all match.
    #[serde(skip_serializing_if = "is_default")]
    pub node_affinity: Vec<Expression>,
    /// The tolerated taints.
    #[serde(skip_serializing_if = "is_default")]
    pub tolerations: Vec<Toleration>,
    /// The tenant's running jobs with this group name share a node.
    #[serde(skip_serializing_if = "is_default")]
    pub affinity: Option<String>,
    /// The tenant's running jobs and replicas with this group name are on different nodes.
    #[serde(skip_serializing_if = "is_default")]
    pub anti_affinity: Option<String>,
    /// How often a failed attempt is repeated. Preemptions and lost nodes do not count.
    #[serde(skip_serializing_if = "is_default")]
    pub retries: u32,
    /// The delay before the first retry. It doubles with each further one.
    #[serde(skip_serializing_if = "is_default")]
    pub backoff_seconds: Option<u64>,
    /// The limit on each attempt.
    #[serde(skip_serializing_if = "is_default")]
    pub timeout_seconds: Option<u64>,
    /// The limit on the whole job, from its submission.
    #[serde(skip_serializing_if = "is_default")]
    pub deadline_seconds: Option<u64>,
    /// Where the command starts: an absolute path, or one below the job's folder.
    #[serde(skip_serializing_if = "is_default")]
    pub working_dir: Option<String>,
    /// The SHA-256 of an uploaded tar archive, which is unpacked into the job's folder.
    #[serde(skip_serializing_if = "is_default")]
    pub input_archive: Option<String>,
    /// Glob patterns of the files that are stored and passed to dependent tasks.
    #[serde(skip_serializing_if = "is_default")]
    pub outputs: Option<Vec<String>>,
    /// Environment variables with values from the tenant's Secrets.
    #[serde(skip_serializing_if = "is_default")]
    pub secret_env: BTreeMap<String, SecretKeyRef>,
    /// The tenant's Secrets that it reads at `$QUORATE_SECRETS_DIR/NAME/KEY`.
    #[serde(skip_serializing_if = "is_default")]
    pub secrets: Vec<String>,
    /// The tenant's volumes that it uses at `$QUORATE_VOLUMES_DIR/NAME`.
    #[serde(skip_serializing_if = "is_default")]
    pub volumes: Vec<String>,
    /// The webhooks that are called when it has finished.
    #[serde(skip_serializing_if = "is_default")]
    pub webhooks: Vec<WebhookSpec>,
    /// Earlier jobs and workflows that must finish first. A task has `dependsOn` instead.
    #[serde(skip_serializing_if = "is_default")]
    pub after: Vec<Predecessor>,
}

/// One key of a Secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SecretKeyRef {
    /// A name in the tenant's `secrets`.
    pub secret: String,
    /// The key within the Secret.
    pub key: String,
}

fn resources_schema() -> Object {
    let types = SchemaType::from_iter([Type::String, Type::Number]);
    Object::builder()
        .description(Some("The request of each replica. The default is one CPU."))
        .additional_properties(Some(Object::builder().schema_type(types)))
        .build()
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Names are safe in URLs, CSV and terminals without escaping.
pub(crate) fn check_name(field: &str, name: &str) -> Result<()> {
    let is_valid = name.len() <= 63
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    require(
        is_valid,
        field,
        "must be 1 to 63 letters, digits, '-', '_' and '.', and begin with a letter or digit",
    )
}

pub(super) fn check_variable(field: &str, name: &str) -> Result<()> {
    let is_name = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    require(
        is_name,
        field,
        format_args!("{name:?} is not a variable name"),
    )?;
    require(
        !name.starts_with("QUORATE_") && name != "CUDA_VISIBLE_DEVICES",
        field,
        format_args!("{name} is reserved for the scheduler"),
    )
}

impl JobSpec {
    /// Fills in the defaults and validates the result.
    pub(crate) fn complete(&mut self, policy: &Policy, tenant: &Tenant) -> Result<()> {
        if self.queue.is_empty() {
            self.queue = tenant
                .queues
                .first()
                .map(|queue| queue.name.clone())
                .unwrap_or_default();
        }
        if self.resources.get(CPU) == 0 {
            self.resources.set(CPU, 1000);
        }
        self.timeout_seconds = self.timeout_seconds.or(policy.max_timeout_seconds);
        require(
            self.size() <= MAX_SPEC_BYTES,
            "command",
            format_args!("the job is larger than {MAX_SPEC_BYTES} bytes as JSON"),
        )?;
        self.check_process(tenant)?;
        self.check_files()?;
        self.check_secret_env()?;
        self.check_grants(tenant)?;
        self.check_placement()?;
        self.check_policy(policy, tenant)
    }

    fn check_process(&self, tenant: &Tenant) -> Result<()> {
        let has_program = self
            .command
            .first()
            .map_or(self.image.is_some(), |program| !program.is_empty());
        require(
            has_program,
            "command",
            r#"must name a program and its arguments, as in ["sh", "-c", "echo hi"]"#,
        )?;
        require(
            !self.command.iter().any(|word| word.contains('\0')),
            "command",
            "must not contain NUL",
        )?;
        for (name, value) in &self.env {
            check_variable("env", name)?;
            require(
                !value.contains('\0'),
                "env",
                format_args!("{name} must not contain NUL"),
            )?;
        }
        if let Some(image) = &self.image {
            let is_reference = (1..=512).contains(&image.len())
                && image
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-._/:@".contains(c));
            require(is_reference, "image", "is not an image reference")?;
            require(
                tenant.namespace.is_some(),
                "image",
                "needs Kubernetes, and a namespace for the tenant in spec.tenants",
            )?;
            require(
                self.resources.gpu().is_multiple_of(WHOLE_GPU),
                "resources",
                "a Pod takes only whole GPUs",
            )?;
        }
        Ok(())
    }

    fn check_placement(&self) -> Result<()> {
        require(
            !(1..1 << 20).contains(&self.resources.get(MEMORY)),
            "resources",
            "memory must be at least 1Mi; write 512Mi, not 512m",
        )?;
        require(
            self.tolerations
                .iter()
                .all(|it| it.key.as_ref().is_some_and(|key| !key.is_empty())),
            "tolerations",
            "each needs a key",
        )?;
        let gpu = self.resources.gpu();
        require(
            gpu < WHOLE_GPU || gpu.is_multiple_of(WHOLE_GPU),
            "resources",
            "gpu must be a fraction of one device, or a whole number",
        )?;
        require(
            self.resources.get(CPU) >= MIN_CPU_MILLIS,
            "resources",
            format_args!("cpu must be at least {MIN_CPU_MILLIS}m"),
        )?;
        require(
            (1..=MAX_REPLICAS).contains(&self.replicas()),
            "replicas",
            format_args!("must be 1 to {MAX_REPLICAS}"),
        )?;
        for (field, count) in [
            ("resources", self.resources.iter().count()),
            ("nodeSelector", self.node_selector.len()),
            ("nodeAffinity", self.node_affinity.len()),
            ("tolerations", self.tolerations.len()),
        ] {
            require(
                count <= MAX_CONSTRAINTS,
                field,
                format_args!("may have at most {MAX_CONSTRAINTS} entries"),
            )?;
        }
        for expression in &self.node_affinity {
            let values = if matches!(expression.operator, Operator::In | Operator::NotIn) {
                1..=MAX_CONSTRAINTS
            } else {
                0..=0
            };
            require(
                values.contains(&expression.values.len()),
                "nodeAffinity",
                format_args!(
                    "In and NotIn take 1 to {MAX_CONSTRAINTS} values, and other operators none"
                ),
            )?;
        }
        let name = Some(&self.name).filter(|name| !name.is_empty());
        let names = [
            ("name", name),
            ("affinity", self.affinity.as_ref()),
            ("antiAffinity", self.anti_affinity.as_ref()),
        ];
        names
            .into_iter()
            .try_for_each(|(field, name)| name.map_or(Ok(()), |name| check_name(field, name)))
    }

    fn check_policy(&self, policy: &Policy, tenant: &Tenant) -> Result<()> {
        let queues: Vec<_> = tenant.queues.iter().map(|queue| &queue.name).collect();
        require(
            queues.contains(&&self.queue),
            "queue",
            format_args!("must be one of {queues:?}"),
        )?;
        let classes = &policy.priority_classes;
        let is_known = self
            .priority_class
            .as_ref()
            .is_none_or(|name| classes.contains_key(name));
        require(
            is_known,
            "priorityClass",
            format_args!("must be one of {:?}", classes.keys()),
        )?;
        for (field, value, min, max) in [
            ("retries", Some(self.retries.into()), 0, 1000),
            ("backoffSeconds", self.backoff_seconds, 0, 86_400),
            (
                "timeoutSeconds",
                self.timeout_seconds,
                1,
                policy.max_timeout_seconds.unwrap_or(MAX_SECONDS),
            ),
            ("deadlineSeconds", self.deadline_seconds, 1, MAX_SECONDS),
        ] {
            require(
                value.is_none_or(|value| (min..=max).contains(&value)),
                field,
                format_args!("must be {min} to {max}"),
            )?;
        }
        Ok(())
    }

    /// The length of its JSON.
    pub(crate) fn size(&self) -> usize {
        serde_json::to_vec(self).map_or(0, |json| json.len())
    }

    /// The number of ranks.
    pub fn replicas(&self) -> u32 {
        self.replicas.unwrap_or(1)
    }

    /// What each rank needs.
    pub fn requirements(&self, tenant: &str) -> Requirements {
        let term: Vec<_> = self
            .node_selector
            .iter()
            .map(Expression::equals)
            .chain(self.node_affinity.clone())
            .collect();
        let scoped =
            |group: &Option<String>| group.as_ref().map(|group| format!("{tenant}/{group}"));
        let mut resources = self.resources.clone();
        if self.image.is_some() {
            resources.set(POD_COUNT, 1);
        }
        Requirements {
            backend: if self.image.is_some() {
                Backend::Kubernetes
            } else {
                Backend::Worker
            },
            resources,
            selector_terms: Vec::from_iter((!term.is_empty()).then_some(term)),
            tolerations: self.tolerations.clone(),
            affinity: scoped(&self.affinity),
            anti_affinity: scoped(&self.anti_affinity),
            mounts: self.worker_mounts(),
            ..Requirements::default()
        }
    }
}

//! The names, labels and paths that appear in Kubernetes objects.

use quorate_job_queue_core::proto::ProcessId;

pub(crate) const SCHEDULER_NAME: &str = "quorate";
/// The NetworkPolicy and the headless Service. Fixed, so that a Role can be limited to it.
pub(crate) const SHARED_NAME: &str = "quorate-jobs";
/// The scheduling gate that holds a Pod back until its queue admits it.
pub(crate) const GATE: &str = "quorate.dev/queue";

/// Has the cluster ID of the JobQueue that created the Pod.
pub(crate) const OWNER_LABEL: &str = "quorate.dev/job-queue";
pub(crate) const QUEUE_LABEL: &str = "quorate.dev/queue";
pub(crate) const AFFINITY_LABEL: &str = "quorate.dev/affinity";
pub(crate) const ANTI_AFFINITY_LABEL: &str = "quorate.dev/anti-affinity";
/// Selects the Pods that the headless Service gives a DNS name.
pub(crate) const SUBDOMAIN_LABEL: &str = "quorate.dev/subdomain";
/// Set when the command has ended. The downward API passes it to the stage-out container.
pub(crate) const EXIT_CODE_LABEL: &str = "quorate.dev/exit-code";

pub(crate) const CONTAINER: &str = "job";
/// Each staging container is named after its subcommand.
pub(crate) const STAGE_IN: &str = "stage-in";
pub(crate) const STAGE_OUT: &str = "stage-out";

pub(crate) const JOB_DIR: &str = "/quorate/job";
pub(crate) const INPUTS_DIR: &str = "/quorate/inputs";
/// Where stage-in finds the text inputs that are small enough for annotations.
pub(crate) const SMALL_INPUTS_DIR: &str = "/quorate/small-inputs";
pub(crate) const OUTPUT_DIR: &str = "/quorate/output";
pub(crate) const OUTPUT_FILE: &str = "/quorate/output/text";
pub(crate) const STATUS_DIR: &str = "/quorate/status";
pub(crate) const EXIT_CODE_FILE: &str = "exit-code";
pub(crate) const TLS_DIR: &str = "/quorate/tls";
pub(crate) const SECRETS_DIR: &str = "/quorate/secrets";
pub(crate) const VOLUMES_DIR: &str = "/quorate/volumes";

pub(crate) fn pod_name(cluster: &str, id: ProcessId) -> String {
    let cluster = cluster.get(..8).unwrap_or(cluster);
    format!("job-{}-{}-{}-{cluster}", id.job, id.attempt, id.rank)
}

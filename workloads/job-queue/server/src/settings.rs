//! The settings of a scheduler or a worker.

use std::path::PathBuf;

use quorate_member_runtime::backup::BackupSettings;
use quorate_member_runtime::{CommonSettings, RaftSettings};
use quorate_server_base::config::{ConfigErrors, Settings};
use quorate_server_base::resolve::split;
use quorate_wire::job_queue::Amounts;

/// The flags, variables and file keys.
#[derive(Clone, Debug, clap::Args, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSettings {
    #[command(flatten)]
    #[serde(flatten)]
    pub(crate) common: CommonSettings,
    #[command(flatten)]
    #[serde(flatten)]
    pub(crate) raft: RaftSettings,
    #[command(flatten)]
    #[serde(flatten)]
    pub(crate) backup: BackupSettings,
    /// Directory with the token files admin, tenant-NAME and pool-NAME; reloaded when they change
    #[arg(long)]
    pub(crate) token_dir: PathBuf,
    /// Directory with a file NAME/KEY for each key of the Secrets that jobs or webhooks use
    #[arg(long)]
    pub(crate) secrets_dir: Option<PathBuf>,

    /// Scheduler: directory for the Raft log and the state
    #[arg(long)]
    pub(crate) data_dir: Option<PathBuf>,
    /// Scheduler: JSON file with tenants, pools and scheduling settings; reloaded when it changes
    #[arg(long)]
    pub(crate) policy_file: Option<PathBuf>,
    /// Scheduler: whether to create and bind Pods with the pod's service account
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    pub(crate) kubernetes: bool,
    /// Scheduler: image of the containers that transfer the files of Pods
    #[arg(long)]
    pub(crate) staging_image: Option<String>,
    /// Scheduler: labels and annotations of the Kubernetes objects that it creates, as JSON
    #[arg(long)]
    pub(crate) inherited_metadata: Option<String>,
    /// Scheduler: URL at which Pods reach the HTTP API
    #[arg(long)]
    pub(crate) client_url: Option<String>,
    /// Scheduler: where the files of jobs are stored, as JSON; by default in the data directory
    #[arg(long)]
    pub(crate) files_location: Option<String>,
    /// Scheduler: mount point of the shared volume for the files of jobs
    #[arg(long)]
    pub(crate) files_dir: Option<PathBuf>,
    /// Scheduler: directory with the object store's credentials for the files of jobs
    #[arg(long)]
    pub(crate) files_credentials_dir: Option<PathBuf>,
    /// Scheduler: port of the HTTP API
    #[arg(long, default_value_t = 8083)]
    pub(crate) client_port: u16,
    /// Scheduler: port for requests that followers forward
    #[arg(long, default_value_t = 7074)]
    pub(crate) bus_port: u16,
    /// Scheduler: gRPC port for workers
    #[arg(long, default_value_t = 7075)]
    pub(crate) agent_port: u16,

    /// Runs a worker of this pool instead of a scheduler; the name must end in its ordinal
    #[arg(long)]
    pub(crate) pool: Option<String>,
    /// Worker: HOST:PORT of each scheduler's agent port, separated by commas
    #[arg(long)]
    pub(crate) schedulers: Option<String>,
    /// Worker: resources for jobs, such as cpu=2,memory=2Gi
    #[arg(long, default_value = "")]
    pub(crate) capacity: String,
    /// Worker: CA certificate of the schedulers; enables TLS
    #[arg(long)]
    pub(crate) ca_file: Option<PathBuf>,
    /// Worker: port at which jobs call the schedulers without TLS; by default they use the agent port
    #[arg(long)]
    pub(crate) plaintext_api_port: Option<u16>,
    /// Worker: directory with a subdirectory for each volume that jobs use
    #[arg(long)]
    pub(crate) volumes_dir: Option<PathBuf>,
}

impl MemberSettings {
    pub(crate) fn ordinal(&self) -> Option<u32> {
        self.common.name.rsplit('-').next()?.parse().ok()
    }

    pub(crate) fn scheduler_addresses(&self) -> impl Iterator<Item = &str> {
        self.schedulers.as_deref().unwrap_or_default().split(',')
    }

    fn check_worker(&self, errors: &mut ConfigErrors) {
        self.common.check(&[], errors);
        if self.ordinal().is_none() {
            errors.add("name", "must end in the worker's ordinal, such as worker-0");
        }
        if self
            .scheduler_addresses()
            .any(|address| split(address).is_err())
        {
            errors.add(
                "schedulers",
                "must list HOST:PORT pairs, separated by commas",
            );
        }
        if let Err(error) = self.capacity.parse::<Amounts>() {
            errors.add("capacity", error);
        }
        let unused = [
            ("data_dir", self.data_dir.is_some()),
            ("policy_file", self.policy_file.is_some()),
            ("tls_dir", self.common.tls_dir.is_some()),
            ("allowed_hosts", !self.common.allowed_hosts.is_empty()),
            ("allowed_origins", !self.common.allowed_origins.is_empty()),
            ("kubernetes", self.kubernetes),
            ("staging_image", self.staging_image.is_some()),
            ("inherited_metadata", self.inherited_metadata.is_some()),
            ("client_url", self.client_url.is_some()),
            ("files_location", self.files_location.is_some()),
            ("files_dir", self.files_dir.is_some()),
            (
                "files_credentials_dir",
                self.files_credentials_dir.is_some(),
            ),
            ("backup_file", self.backup != BackupSettings::default()),
        ];
        reject(&unused, "is not a setting of a worker", errors);
    }

    pub(crate) fn inherited_metadata(
        &self,
    ) -> serde_json::Result<quorate_job_queue_kubernetes::InheritedMetadata> {
        serde_json::from_str(self.inherited_metadata.as_deref().unwrap_or("{}"))
    }

    fn check_scheduler(&self, errors: &mut ConfigErrors) {
        if let Err(error) = self.inherited_metadata() {
            errors.add("inherited_metadata", error.to_string());
        }
        let ports = [
            ("client_port", self.client_port),
            ("peer_port", self.raft.peer_port),
            ("admin_port", self.raft.admin_port),
            ("bus_port", self.bus_port),
            ("agent_port", self.agent_port),
        ];
        self.common.check(&ports, errors);
        self.common.check_peer_address(errors);
        reject(
            &[
                ("data_dir", self.data_dir.is_none()),
                ("policy_file", self.policy_file.is_none()),
            ],
            "is required for a scheduler",
            errors,
        );
        let unused = [
            ("schedulers", self.schedulers.is_some()),
            ("capacity", !self.capacity.is_empty()),
            ("ca_file", self.ca_file.is_some()),
            ("plaintext_api_port", self.plaintext_api_port.is_some()),
            ("volumes_dir", self.volumes_dir.is_some()),
        ];
        reject(
            &unused,
            "is a setting of a worker, and needs --pool",
            errors,
        );
    }
}

fn reject(settings: &[(&str, bool)], message: &str, errors: &mut ConfigErrors) {
    settings
        .iter()
        .filter(|(_, is_wrong)| *is_wrong)
        .for_each(|(id, _)| errors.add(id, message));
}

impl Settings for MemberSettings {
    fn check(&self, errors: &mut ConfigErrors) {
        match self.pool {
            Some(_) => self.check_worker(errors),
            None => self.check_scheduler(errors),
        }
    }
}

//! The operator's clients for the status and admin endpoints of cluster members on Kubernetes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;
use quorate_client::{Client, ClientCertificate, Error, Resolver, StatusConnection, Timeouts};
use quorate_engine::HostError;
use quorate_plan::{StatusResponse, admin_address, health_address};
use quorate_wire::MemberRequest;

/// As long as the readiness probe waits, so that every member that passes it can respond.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);
/// For a member that keeps missing polls, so that a dead node does not delay every reconcile.
const SHORT_TIMEOUT: Duration = Duration::from_millis(500);
/// Such a member still gets [`TIMEOUT`] in one of this many polls, because it may only be slow.
const FULL_POLL_PERIOD: u64 = 4;

/// Polls the status of one resource's members, over one connection each.
#[derive(Debug, Default)]
pub(crate) struct StatusPoller(Vec<Target>);

#[derive(Debug)]
struct Target {
    pod: String,
    pod_uid: String,
    connection: StatusConnection,
    /// Consecutive polls that timed out.
    missed: u64,
    /// When the last poll ended.
    polled: Timestamp,
}

impl Target {
    async fn poll(&mut self) -> StatusResponse {
        let is_full = self.missed == 1 || self.missed.is_multiple_of(FULL_POLL_PERIOD);
        let timeout = if is_full { TIMEOUT } else { SHORT_TIMEOUT };
        let at = Timestamp::now();
        let (status, missed) = match self.connection.status(timeout).await {
            Err(Error::TimedOut { .. }) => (Err(StatusResponse::TIMED_OUT.into()), self.missed + 1),
            Err(error) if error.is_disk_full() => (Err(StatusResponse::DISK_FULL.into()), 0),
            result => (result.map_err(|error| error.to_string()), 0),
        };
        self.missed = missed;
        self.polled = Timestamp::now();
        StatusResponse {
            pod_uid: self.pod_uid.clone(),
            at,
            status,
        }
    }
}

impl StatusPoller {
    /// Targets the pods that have an address. A connection is kept only for the same pod at the same address.
    pub fn set_pods(&mut self, pods: &BTreeMap<String, Pod>) {
        let mut old = std::mem::take(&mut self.0);
        for (name, pod) in pods {
            let (Some(uid), Some(address)) = (&pod.metadata.uid, health_address(pod)) else {
                continue;
            };
            let is_same =
                |target: &Target| target.pod_uid == *uid && target.connection.address() == address;
            self.0.push(match old.iter().position(is_same) {
                Some(index) => old.swap_remove(index),
                None => Target {
                    pod: name.clone(),
                    pod_uid: uid.clone(),
                    connection: StatusConnection::new(address),
                    missed: 0,
                    polled: Timestamp::UNIX_EPOCH,
                },
            });
        }
    }

    /// Queries all members concurrently.
    pub async fn poll(&mut self) -> BTreeMap<String, StatusResponse> {
        let polls: Vec<_> = self.0.iter_mut().map(Target::poll).collect();
        let mut responses = join_all(polls).await;
        // A member may have failed while a slow one was awaited, and its earlier response must not
        // permit a restart.
        let outdated = Timestamp::now() - 2 * SHORT_TIMEOUT;
        let mut polls = Vec::new();
        for (target, response) in self.0.iter_mut().zip(&mut responses) {
            if response.status.is_ok() && target.polled < outdated {
                polls.push(async move { *response = target.poll().await });
            }
        }
        join_all(polls).await;
        let pods = self.0.iter().map(|target| target.pod.clone());
        pods.zip(responses).collect()
    }
}

/// Sends an admin request to a pod's member. These requests are rare, so each has its own client and connection.
pub(crate) async fn admin_request(
    pod: &Pod,
    cluster_domain: &str,
    identity: Option<&ClientCertificate>,
    request: &MemberRequest,
) -> Result<(), HostError> {
    let name = pod.metadata.name.as_deref().unwrap_or_default();
    let (Some(admin), Some(health)) = (admin_address(pod, cluster_domain), health_address(pod))
    else {
        return Err(HostError::Unavailable(format!(
            "pod {name} has no address or no port `admin` yet"
        )));
    };
    // The certificate needs the pod's DNS name, but cluster DNS may lag or be unreachable.
    let resolver = Resolver::table(move |_| Some(health.ip()));
    let client = Client::new(resolver, identity, Timeouts::default())
        .map_err(|error| HostError::Unavailable(format!("the certificates: {error}")))?;
    let response = client.admin_request(&admin, request).await;
    response
        .map(drop)
        .map_err(|error| HostError::of_member(name, error.problem(), &error))
}

/// Reads the certificates from a Secret, or describes what is missing.
pub(crate) async fn client_certificate(
    secrets: &Api<Secret>,
    name: &str,
) -> Result<Result<ClientCertificate, String>, HostError> {
    let secret = secrets.get_opt(name).await;
    let secret =
        secret.map_err(|error| HostError::Unavailable(format!("Secret `{name}`: {error}")))?;
    let Some(secret) = secret else {
        return Ok(Err(format!(
            "there is no Secret `{name}` with the certificates; apply it"
        )));
    };
    let mut data = secret.data.unwrap_or_default();
    let identity = ClientCertificate::from_secret_data(|key| data.remove(key).map(|bytes| bytes.0));
    Ok(identity.map_err(|key| format!("Secret `{name}` has no {key}; add it")))
}

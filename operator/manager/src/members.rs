//! Clients for the members' status and admin endpoints.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;
use quorate_client::{Client, ClientCertificate, Resolver, Timeouts, TlsError};
use quorate_engine::HostError;
use quorate_plan::{StatusResponse, admin_address, health_address};
use quorate_wire::MemberRequest;

/// Short, so that an unreachable member does not delay the reconcile.
const TIMEOUT: Duration = Duration::from_millis(500);

/// The client for the members' health listeners, which never use TLS. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct StatusClient(Client);

impl StatusClient {
    pub fn new() -> Result<Self, TlsError> {
        let timeouts = Timeouts {
            connect: TIMEOUT,
            read: TIMEOUT,
            change: TIMEOUT,
        };
        Client::new(Resolver::System, None, timeouts).map(Self)
    }

    /// Scrapes the metrics of these pods' members.
    pub async fn metrics(&self, pods: &BTreeMap<String, Pod>) -> BTreeMap<String, String> {
        let members = pods.iter().filter_map(|(name, pod)| {
            let health = health_address(pod)?;
            Some((name.clone(), health.to_string()))
        });
        let members: Vec<_> = members.collect();
        self.0.metrics(members).await
    }

    /// Queries all targets concurrently.
    pub async fn poll(&self, targets: &[Target]) -> BTreeMap<String, StatusResponse> {
        let polls = targets.iter().map(|target| async move {
            let status = self.0.status(&target.health).await;
            let response = StatusResponse {
                pod_uid: target.pod_uid.clone(),
                at: Timestamp::now(),
                status: status.map_err(|error| error.to_string()),
            };
            (target.pod.clone(), response)
        });
        join_all(polls).await.into_iter().collect()
    }
}

/// A member's health listener.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub pod: String,
    pub pod_uid: String,
    /// `HOST:PORT`.
    pub health: String,
}

/// The targets of the pods that have an address.
pub(crate) fn targets(pods: &BTreeMap<String, Pod>) -> Vec<Target> {
    let targets = pods.iter().filter_map(|(name, pod)| {
        Some(Target {
            pod: name.clone(),
            pod_uid: pod.metadata.uid.clone()?,
            health: health_address(pod)?.to_string(),
        })
    });
    targets.collect()
}

/// The members' admin listeners of one resource.
#[derive(Default)]
pub(crate) struct AdminClient {
    /// Pod addresses by DNS name. Certificates need the name, but cluster DNS may lag or be unreachable.
    addresses: Arc<Mutex<BTreeMap<String, IpAddr>>>,
    /// The client, and the certificate that it was built with.
    client: Option<(Option<ClientCertificate>, Client)>,
}

impl AdminClient {
    /// Sends an admin request to a pod's member.
    pub async fn request(
        &mut self,
        pod: &Pod,
        cluster_domain: &str,
        identity: Option<ClientCertificate>,
        request: &MemberRequest,
    ) -> Result<(), HostError> {
        let name = pod.metadata.name.as_deref().unwrap_or_default();
        let (Some(admin), Some(health)) = (admin_address(pod, cluster_domain), health_address(pod))
        else {
            return Err(HostError::Unavailable(format!(
                "pod {name} has no address or no port `admin` yet"
            )));
        };
        let host = admin.rsplit_once(':').map_or(&*admin, |(host, _)| host);
        self.addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(host.to_owned(), health.ip());
        let response = self.client(identity)?.admin_request(&admin, request).await;
        response
            .map(drop)
            .map_err(|error| HostError::of_member(name, error.problem(), &error))
    }

    fn client(&mut self, identity: Option<ClientCertificate>) -> Result<Client, HostError> {
        if let Some((cached_identity, client)) = &self.client
            && *cached_identity == identity
        {
            return Ok(client.clone());
        }
        let addresses = Arc::clone(&self.addresses);
        let resolver = Resolver::table(move |name| {
            let addresses = addresses.lock().unwrap_or_else(PoisonError::into_inner);
            addresses.get(name).copied()
        });
        let client = Client::new(resolver, identity.as_ref(), Timeouts::default())
            .map_err(|error| HostError::Unavailable(format!("the certificates: {error}")))?;
        self.client = Some((identity, client.clone()));
        Ok(client)
    }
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

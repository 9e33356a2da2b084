//! Keeps a resource's issued certificate current: its Secret, or its cert-manager Certificate.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Api, Client};
use quorate_client::ClientCertificate;
use quorate_engine::{HostError, IssuedSecret, renewed_secret};
use quorate_plan::ManagedCertificate;
use serde_json::Value;

use crate::apply::{Applier, failure};
use crate::ca_bundle::CaBundle;

/// How often a cert-manager Certificate is applied again, because the operator does not watch it.
const APPLY_INTERVAL: Duration = Duration::from_secs(300);

/// What this process knows of a resource's cert-manager Certificate.
#[derive(Default)]
pub(crate) struct Certificates {
    /// The Certificate that was applied last, and when.
    applied: Option<(Value, Instant)>,
    bundle: CaBundle,
}

impl Certificates {
    /// Returns the Secret, once it exists. Its `ca.crt` is the bundle for clients.
    pub async fn ensure(
        &mut self,
        client: &Client,
        namespace: &str,
        certificate: &ManagedCertificate,
    ) -> Result<Option<IssuedSecret>, HostError> {
        let (secrets, name) = (
            Api::<Secret>::namespaced(client.clone(), namespace),
            &certificate.name,
        );
        let failed = |error| failure(&format!("Secret {name}"), error);
        let live = secrets.get_opt(name).await.map_err(failed)?;
        if let Some(mut wanted) = certificate.cert_manager_certificate() {
            if let Some(seconds) = renew_before(live.as_ref(), certificate) {
                wanted["spec"]["renewBefore"] = format!("{seconds}s").into();
            }
            if self
                .applied
                .as_ref()
                .is_none_or(|(applied, at)| *applied != wanted || at.elapsed() > APPLY_INTERVAL)
            {
                apply(
                    &Applier::new(client, namespace, &wanted, "Certificate", name),
                    client,
                    &wanted,
                )
                .await?;
                self.applied = Some((wanted, Instant::now()));
            }
            return Ok(live.map(|secret| IssuedSecret {
                secret: self.bundle.with_replaced(secret, Instant::now()),
                next_change: None,
            }));
        }
        let issued = renewed_secret(
            certificate,
            live.as_ref(),
            Timestamp::now(),
            quorate_client::issue,
        )?;
        let written = match live {
            None => secrets.create(&PostParams::default(), &issued.secret).await,
            Some(live) if live == issued.secret => Ok(live),
            Some(_) => {
                secrets
                    .replace(name, &PostParams::default(), &issued.secret)
                    .await
            }
        };
        written.map(|_| Some(issued)).map_err(failed)
    }
}

/// How early cert-manager must renew the certificate in its Secret, if the CA expires first.
fn renew_before(secret: Option<&Secret>, certificate: &ManagedCertificate) -> Option<i64> {
    let data = secret?.data.as_ref()?;
    let issued = ClientCertificate::from_secret_data(|key| Some(data.get(key)?.0.clone())).ok()?;
    issued.renew_before(certificate.request.lifetime_seconds)
}

pub(crate) async fn is_cert_manager_missing(client: &Client) -> bool {
    let served = client.list_api_group_resources("cert-manager.io/v1").await;
    matches!(served, Err(kube::Error::Api(status)) if status.code == 404)
}

async fn apply(applier: &Applier, client: &Client, wanted: &Value) -> Result<(), HostError> {
    if is_cert_manager_missing(client).await {
        return Err(HostError::Denied(
            "spec.tls.certManager needs cert-manager, which is not installed".into(),
        ));
    }
    let owner = |object: &Value| object["metadata"]["ownerReferences"][0]["uid"].clone();
    match applier.read().await? {
        None => applier
            .create(wanted)
            .await?
            .map(drop)
            .ok_or_else(|| applier.conflict()),
        Some(live) if owner(&live) == owner(wanted) => applier.apply(wanted, &live).await.map(drop),
        Some(_) => Err(HostError::NotOwned(format!("Certificate {}", applier.name))),
    }
}

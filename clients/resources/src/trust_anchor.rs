//! Finds the CA and the server name of a resource with TLS.

use std::collections::BTreeMap;

use quorate_local::{CLUSTER_DOMAIN, ResourceType};
use quorate_plan::certificate_names;
use serde_json::Value;

use crate::query::metadata;
use crate::{ClientError, Query, ResourceClient};

/// What a client needs to verify the members' certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustAnchor {
    /// The CA certificate.
    pub pem: Vec<u8>,
    /// A DNS name in the certificate, which all members share.
    pub name: String,
}

impl TrustAnchor {
    /// `None` if clients use plaintext. The CA is read only if `pem` is `None`.
    pub(crate) async fn read(
        client: &ResourceClient,
        resource_type: &ResourceType,
        resource: &Value,
        pem: Option<Vec<u8>>,
    ) -> Result<Option<Self>, ClientError> {
        let Some(kind) = resource_type.custom else {
            return Ok(None);
        };
        let tls = kind.tls_state(resource);
        let Some(secret) = tls.ca_secret() else {
            return Ok(None);
        };
        let namespace = metadata(resource, "namespace");
        let config_map = tls.ca_config_map().filter(|_| client.kube().is_some());
        let pem = match (pem, &config_map) {
            (Some(pem), _) => pem,
            // The Secret also holds private keys, which a client should not need to read.
            (None, Some(name)) => published_ca(client, namespace, name).await?,
            (None, None) => client
                .secret(namespace, &secret)
                .await?
                .remove("ca.crt")
                .ok_or_else(|| {
                    ClientError::not_found(format!("Secret `{secret}` has no ca.crt; add it"))
                })?,
        };
        // A managed certificate also has each name without the cluster domain.
        let domain = match config_map {
            Some(_) => String::new(),
            None => {
                let pods = client.pods_of(resource).await?;
                pods.iter()
                    .find_map(cluster_domain)
                    .unwrap_or_else(|| CLUSTER_DOMAIN.into())
            }
        };
        let names = certificate_names(kind, resource, &BTreeMap::new(), &domain).members;
        let name = names
            .first()
            .ok_or_else(|| ClientError::not_found("the resource has no members".into()))?;
        Ok(Some(Self {
            pem,
            name: name.trim_end_matches('.').into(),
        }))
    }
}

async fn published_ca(
    client: &ResourceClient,
    namespace: &str,
    name: &str,
) -> Result<Vec<u8>, ClientError> {
    let found = client
        .list(&Query::of("configmaps", Some(namespace)).name(name))
        .await?;
    let pem = found.first().and_then(|it| it["data"]["ca.crt"].as_str());
    pem.map(Vec::from).ok_or_else(|| {
        ClientError::not_found(format!(
            "the certificate is not issued yet: there is no CA in ConfigMap `{name}`"
        ))
    })
}

/// Kubernetes does not publish its domain, but the addresses in a member's environment end in it.
fn cluster_domain(pod: &Value) -> Option<String> {
    let service = format!(
        "{}.{}.svc.",
        pod["spec"]["subdomain"].as_str()?,
        metadata(pod, "namespace")
    );
    let containers = pod["spec"]["containers"].to_string();
    let rest = containers.split_once(&service)?.1.chars();
    Some(
        rest.take_while(|it| it.is_ascii_alphanumeric() || ".-".contains(*it))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_cluster_domain_comes_from_the_peer_address() {
        let address = "$(QUORATE_NAME).a-peers.shop.svc.east-1.example:7071";
        let pod = serde_json::json!({
            "metadata": { "namespace": "shop" },
            "spec": { "subdomain": "a-peers", "containers": [{ "env": [{ "value": address }] }] },
        });
        assert_eq!(super::cluster_domain(&pod).unwrap(), "east-1.example");
    }
}

//! The objects of a certificate that the operator or cert-manager issues.

use std::collections::BTreeMap;
use std::net::IpAddr;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use quorate_api::{CertManager, Tls};
use quorate_wire::CertificateRequest;
use serde_json::{Value, json};

use crate::common::hosts::{client_names, pod_patterns};
use crate::common::tls;
use crate::pool::Pool;
use crate::{Env, Object, Owner};

pub(crate) const COMPONENT: &str = "certificate";

/// The certificate of a resource whose spec names no Secret.
#[derive(Clone, Debug, PartialEq)]
pub struct ManagedCertificate {
    /// The name of its Secret, and of its cert-manager Certificate.
    pub name: String,
    /// Its names and lifetimes.
    pub request: CertificateRequest,
    /// The Secret whose CAs are published instead of its own, while the issuer changes.
    pub ca_bundle: Option<String>,
    owner: Owner,
    cert_manager: Option<CertManager>,
}

impl ManagedCertificate {
    /// The certificates of a resource, the active one first. It has two while the issuer changes.
    pub(crate) fn all(pools: &[Pool], env: &Env) -> Vec<Self> {
        let sources = pools[0].tls_state.managed();
        sources
            .map(|it| Self::of(&it.secret, &it.spec, pools, env))
            .collect()
    }

    /// One certificate covers all pools that serve.
    fn of(name: &str, spec: &Tls, pools: &[Pool], env: &Env) -> Self {
        let owner = &pools[0].owner;
        let serving = pools.iter().filter(|pool| !pool.credentials.runs_user_code);
        // A wildcard needs at least two labels after it.
        let names = serving.flat_map(|pool| {
            pod_patterns(owner, pool.name, env)
                .into_iter()
                .skip(1)
                .chain(client_names(owner, pool.name, env))
        });
        // `localhost` is for `kubectl port-forward`.
        let names = names
            .chain(["localhost".into()])
            .chain(spec.alt_names.iter().cloned())
            .collect();
        let (lifetime_seconds, ca_lifetime_seconds) = tls::lifetimes(spec);
        Self {
            name: name.into(),
            ca_bundle: pools[0].tls_state.bundle(),
            request: CertificateRequest {
                common_name: owner.base_name(),
                names,
                lifetime_seconds,
                ca_lifetime_seconds,
            },
            owner: owner.clone(),
            cert_manager: spec.cert_manager.clone(),
        }
    }

    /// The Secret with this data, for the operator's own issuer.
    pub fn secret(&self, data: BTreeMap<String, Vec<u8>>) -> Secret {
        Secret {
            metadata: self.owner.secret_meta(self.name.clone(), COMPONENT),
            data: Some(
                data.into_iter()
                    .map(|(key, bytes)| (key, ByteString(bytes)))
                    .collect(),
            ),
            ..Secret::default()
        }
    }

    /// Whether the operator issued this Secret for the resource.
    pub fn owns(&self, secret: &Secret) -> bool {
        self.owner.has_generated(&secret.metadata, COMPONENT)
    }

    /// The stored Secret with the data and the metadata of `new`.
    pub fn updated(&self, live: &Secret, new: Secret) -> Secret {
        Secret {
            metadata: self.owner.updated_meta(&live.metadata, &new.metadata),
            data: new.data,
            ..live.clone()
        }
    }

    /// The cert-manager Certificate. `None` if the operator is the issuer.
    pub fn cert_manager_certificate(&self) -> Option<Value> {
        let (addresses, names): (Vec<_>, Vec<_>) = self
            .request
            .names
            .iter()
            .partition(|name| name.parse::<IpAddr>().is_ok());
        let mut certificate = json!({
            "apiVersion": "cert-manager.io/v1",
            "kind": "Certificate",
            "metadata": self.owner.meta(self.name.clone(), COMPONENT),
            "spec": {
                "secretName": self.name,
                "issuerRef": self.cert_manager.as_ref()?.issuer_ref,
                "commonName": self.request.common_name,
                "dnsNames": names,
                "ipAddresses": addresses,
                "duration": format!("{}s", self.request.lifetime_seconds),
                "usages": ["digital signature", "server auth", "client auth"],
                "privateKey": { "algorithm": "ECDSA", "encoding": "PKCS8", "rotationPolicy": "Always" },
            },
        });
        if !self.owner.inherited.is_empty() {
            certificate["spec"]["secretTemplate"] = json!(self.owner.inherited);
        }
        Some(certificate)
    }

    /// The ConfigMap from which clients read the CA. `None` if the Secret has no CA yet.
    pub fn config_map(&self, secret: &Secret) -> Option<Object> {
        let authority = String::from_utf8(secret.data.as_ref()?.get("ca.crt")?.0.clone()).ok()?;
        Some(Object::ConfigMap(ConfigMap {
            metadata: self.owner.meta(self.owner.base_name() + "-ca", COMPONENT),
            data: Some([("ca.crt".into(), authority)].into()),
            ..ConfigMap::default()
        }))
    }
}

//! What a client of one resource needs: its members, its CA and its credentials.

use std::collections::BTreeMap;
use std::path::Path;

use quorate_local::{ResourceType, resource_types, with_defaults};
use serde_json::Value;

use crate::{ClientError, Member, ResourceClient, TrustAnchor};

/// One resource. Each part is read on demand, so a command needs only the permissions that it uses.
#[derive(Clone, Debug)]
pub struct Access {
    client: ResourceClient,
    resource_type: &'static ResourceType,
    resource: Value,
    /// The user's own copy of the CA.
    ca: Option<Vec<u8>>,
}

impl Access {
    /// Access to a resource that has been read already.
    pub fn new(
        client: &ResourceClient,
        resource_type: &'static ResourceType,
        resource: Value,
    ) -> Self {
        Self {
            client: client.clone(),
            resource_type,
            resource: with_defaults(&resource),
            ca: None,
        }
    }

    /// Reads a resource in the client's namespace. Without a name, it must be the only one.
    pub async fn find(
        client: &ResourceClient,
        plural: &str,
        name: Option<&str>,
    ) -> Result<Self, ClientError> {
        let resource_type = resource_types()
            .named(plural)
            .ok_or_else(|| ClientError::Config(format!("this build has no {plural}")))?;
        let (kind, namespace) = (&resource_type.kind, client.namespace());
        let response = client.get(resource_type, Some(namespace), name).await?;
        let resource = match response["items"].as_array().map(Vec::as_slice) {
            None => Ok(&response),
            Some([only]) => Ok(only),
            Some([]) => Err(format!("no {kind} runs in namespace {namespace}")),
            Some(_) => Err(format!("there are several {kind}s: select one with --of")),
        };
        let resource = resource.map_err(ClientError::Config)?.clone();
        Ok(Self::new(client, resource_type, resource))
    }

    /// Takes the CA from this file, if any, instead of the resource's ConfigMap or Secret.
    pub fn with_ca_file(self, file: Option<&Path>) -> Result<Self, ClientError> {
        let Some(file) = file else {
            return Ok(self);
        };
        if !self.clients_use_tls() {
            let kind = &self.resource_type.kind;
            return Err(ClientError::Config(format!(
                "the clients of this {kind} use plaintext: omit --ca"
            )));
        }
        let ca = std::fs::read(file).map_err(|error| {
            ClientError::Config(format!("cannot read {}: {error}", file.display()))
        })?;
        Ok(Self {
            ca: Some(ca),
            ..self
        })
    }

    /// The client of the resource's host.
    pub fn client(&self) -> &ResourceClient {
        &self.client
    }

    /// The resource as it was first read, with the defaults that the operator applies.
    pub fn resource(&self) -> &Value {
        &self.resource
    }

    /// The current pods of all pools, in ordinal order.
    pub async fn members(&self) -> Result<Vec<Member>, ClientError> {
        let pods = self.client.pods_of(&self.resource).await?;
        Ok(pods.iter().map(Member::of).collect())
    }

    /// The `auth` that the members run, with the names of generated Secrets. Null if clients are
    /// anonymous.
    pub fn auth(&self) -> Value {
        let kind = self.resource_type.custom;
        kind.map_or(Value::Null, |kind| kind.auth(&self.resource))
    }

    /// Whether the client ports have TLS.
    pub fn clients_use_tls(&self) -> bool {
        let kind = self.resource_type.custom;
        kind.is_some_and(|kind| kind.tls_state(&self.resource).clients_use_tls())
    }

    /// The CA and the server name; `None` if clients use plaintext.
    pub async fn trust_anchor(&self) -> Result<Option<TrustAnchor>, ClientError> {
        TrustAnchor::read(
            &self.client,
            self.resource_type,
            &self.resource,
            self.ca.clone(),
        )
        .await
    }

    /// The clients' shared password, without the trailing newlines that members ignore.
    pub async fn password(&self) -> Result<Option<Vec<u8>>, ClientError> {
        let auth = self.auth();
        let Some(name) = auth["secretName"].as_str() else {
            return Ok(None);
        };
        let mut password =
            self.secret(name).await?.remove("password").ok_or_else(|| {
                ClientError::Config(format!("Secret {name} has no key `password`"))
            })?;
        while password.pop_if(|last| b"\r\n".contains(last)).is_some() {}
        Ok(Some(password))
    }

    /// The data of a Secret in the resource's namespace.
    pub async fn secret(&self, name: &str) -> Result<BTreeMap<String, Vec<u8>>, ClientError> {
        let namespace = self.resource["metadata"]["namespace"].as_str();
        self.client
            .secret(namespace.unwrap_or(self.client.namespace()), name)
            .await
    }
}

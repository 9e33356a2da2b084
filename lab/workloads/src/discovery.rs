//! Finds the endpoints of a resource, on either host.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Result, ensure};
use quorate_kind_clients::discovery::PortForwards;
use quorate_resource_client::Access;

use crate::endpoints::{Endpoints, Node, Trust};
use crate::registry::credentials;

impl Endpoints {
    /// The current members of a resource, with its CA and its login. `protocol` names an optional
    /// port, and the field of the spec that opens it.
    pub async fn discover(access: &Access, protocol: Option<&str>) -> Result<Self> {
        if let Some(name) = protocol {
            let is_open = access.resource()["spec"][name].is_object();
            ensure!(is_open, "target.protocol: the resource needs spec.{name}");
        }
        let forwards = PortForwards::of(access).await?;
        let trust = access.trust_anchor().await?;
        let credentials = credentials(access).await?;
        let nodes = access.members().await?.into_iter().filter_map(|member| {
            let port = member.port(protocol.unwrap_or("client"))?;
            let address = match forwards {
                Some(_) => format!("{}:{port}", member.name),
                None => SocketAddr::new(member.ip?, port).to_string(),
            };
            Some(Node {
                name: member.name,
                address,
            })
        });
        Ok(Self {
            nodes: nodes.collect(),
            dialer: forwards.map(|forwards| Arc::new(forwards) as _),
            trust: trust.map(|anchor| Trust {
                pem: anchor.pem,
                name: anchor.name,
            }),
            credentials,
        })
    }
}

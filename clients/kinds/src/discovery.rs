//! Finds the members that serve a resource's clients, on either host.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use anyhow::{Result, ensure};
use quorate_net_client::dialer::{Dialer, Dialing, Stream};
use quorate_net_client::http::Endpoints;
use quorate_resource_client::{Access, ClientError, Member};

/// The HTTP endpoints of a resource, with its CA.
pub async fn endpoints(access: &Access) -> Result<Endpoints> {
    let forwards = PortForwards::of(access).await?;
    let anchor = access.trust_anchor().await?;
    let endpoints = match forwards {
        Some(forwards) => {
            let scheme = if anchor.is_some() { "https" } else { "http" };
            let urls = forwards.addresses().map(|it| format!("{scheme}://{it}"));
            let urls: Vec<_> = urls.collect();
            Endpoints::at(&urls)?.with_dialer(Arc::new(forwards))
        }
        None => {
            let urls = access.resource()["status"]["endpoints"]["client"].clone();
            Endpoints::at(&serde_json::from_value::<Vec<String>>(urls).unwrap_or_default())?
        }
    };
    Ok(match anchor {
        Some(anchor) => endpoints.with_trust_anchor(anchor.pem, anchor.name),
        None => endpoints,
    })
}

/// Dials the pods of one resource through the API server.
pub struct PortForwards {
    access: Access,
    /// The pods with a client port when the command started, the Ready ones first.
    members: Vec<Member>,
}

impl PortForwards {
    /// `None` under `quorate up`, where members are reached directly.
    pub async fn of(access: &Access) -> Result<Option<Self>> {
        if access.client().kube().is_none() {
            return Ok(None);
        }
        let mut members = access.members().await?;
        members.retain(|member| member.port("client").is_some());
        members.sort_by_key(|member| !member.is_ready);
        ensure!(!members.is_empty(), "no member serves clients yet");
        let access = access.clone();
        Ok(Some(Self { access, members }))
    }

    /// `POD:PORT` of each member. Unlike its IP address, a pod's name outlasts its deletion.
    pub fn addresses(&self) -> impl Iterator<Item = String> {
        let members = self.members.iter();
        members.filter_map(|member| Some(format!("{}:{}", member.name, member.port("client")?)))
    }

    async fn open(&self, host: &str, port: u16) -> Result<Box<dyn Stream>, ClientError> {
        let find = |members: &[Member]| members.iter().find(|it| it.has_host(host)).cloned();
        let member = match find(&self.members) {
            Some(member) => member,
            // The resource may have been scaled out.
            None => find(&self.access.members().await?)
                .ok_or_else(|| ClientError::Connection(format!("no pod is named {host}")))?,
        };
        Ok(Box::new(self.access.client().open(&member, port).await?))
    }
}

impl Dialer for PortForwards {
    fn dial<'a>(&'a self, host: &'a str, port: u16) -> Dialing<'a> {
        Box::pin(async move {
            self.open(host, port).await.map_err(|error| match error {
                ClientError::Refused {
                    code: 401 | 403, ..
                } => io::Error::new(ErrorKind::PermissionDenied, error),
                _ => io::Error::other(error),
            })
        })
    }
}

//! Connections to members for other commands, with the proxy's TLS but without its listeners.

use anyhow::{Context, Result};
use quorate_net_client::dialer::Stream;
use quorate_resource_client::{Access, Query};

use super::tls::Tls;
use super::upstream::{Route, Upstream};

/// The members that a resource had at one time.
pub(crate) struct Members(Upstream);

impl Members {
    pub async fn find(access: &Access) -> Result<Self> {
        let client = access.client();
        let mut pods = client.watch(Query::pods_of(access.resource()));
        pods.next().await?;
        let members = super::members_of(&pods);
        let first = members.first().context("the resource has no pods")?;
        client.check_port_forward(first).await?;
        let tls = Tls::load(access, None).await?;
        Ok(Self(Upstream::new(client.clone(), tls, members)))
    }

    /// Connects to a named port of the member with this advertised host, or of any ready member.
    pub async fn open(&self, host: Option<&str>, port: &str) -> Result<Box<dyn Stream>> {
        let route = host.map_or(Route::Any, |host| self.0.route_to(host));
        Ok(Box::new(self.0.open(&route, port, None).await?))
    }
}

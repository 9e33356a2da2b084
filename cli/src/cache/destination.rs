//! Finds the Cache or GeoStore that the arguments name.

use anyhow::{Result, bail, ensure};
use futures::future::LocalBoxFuture;
use quorate_net_client::dialer::Stream;
use quorate_redis_import::{Destination, Discovery, Login, Members, TargetLimits};
use quorate_resource_client::{Access, ResourceClient};

use super::args::CommonArgs;
use crate::connect;

pub(super) async fn destination(client: &ResourceClient, args: &CommonArgs) -> Result<Destination> {
    let (kind, name) = args
        .target
        .split_once('/')
        .unwrap_or(("cache", &args.target));
    let (resource_type, name) = crate::selection::named_target(kind, Some(name))?;
    let resource = client
        .get(resource_type, Some(client.namespace()), Some(name))
        .await?;
    let spec = resource["spec"].clone();
    let limits = match &*resource_type.kind {
        "Cache" => TargetLimits::of_cache(&spec)?,
        "GeoStore" => TargetLimits::GEO_STORE,
        other => bail!("the target must be a Cache or a GeoStore, not a {other}"),
    };
    let access = Access::new(client, resource_type, resource);
    let login = quorate_kind_clients::cache::credentials(&access, args.user.as_deref()).await?;
    ensure!(
        args.user.is_none() || login.is_some(),
        "the target has no users: omit --user"
    );
    Ok(Destination {
        name: args.target.clone(),
        spec,
        limits,
        login: login.map(|it| Login {
            user: it.user,
            password: it.secret,
        }),
        discovery: Box::new(PodDiscovery(access)),
    })
}

struct PodDiscovery(Access);

impl Discovery for PodDiscovery {
    fn members(&self) -> LocalBoxFuture<'_, Result<Box<dyn Members>>> {
        Box::pin(async move {
            let members: Box<dyn Members> = Box::new(connect::Members::find(&self.0).await?);
            Ok(members)
        })
    }
}

impl Members for connect::Members {
    fn dial<'a>(
        &'a self,
        host: Option<&'a str>,
        port: &'a str,
    ) -> LocalBoxFuture<'a, Result<Box<dyn Stream>>> {
        Box::pin(self.open(host, port))
    }
}

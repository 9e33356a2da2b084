//! The client ports and credentials of a Cache.

use anyhow::{Result, anyhow};
use quorate_kind_clients::cache;
use quorate_kind_clients::credentials::Credentials;
use quorate_resource_client::{Access, ClientError};

use crate::connect::args::ConnectArgs;
use crate::connect::profile::{Profile, Protocol, Service};

pub(super) const PROFILE: Profile = Profile {
    kind: "Cache",
    services: &[
        Service::new("client", Protocol::RedisCluster),
        Service::new("http", Protocol::Http(None)),
    ],
    flags: &["--user"],
    credentials: |access, args| Box::pin(credentials(access, args)),
    example_path: "/hot-keys",
    has_grpc: false,
    cli_variables: None,
};

async fn credentials(access: &Access, args: &ConnectArgs) -> Result<Option<Credentials>> {
    let found = cache::credentials(access, args.user.as_deref()).await;
    found.map_err(|error| {
        if error.is::<ClientError>() {
            return error;
        }
        anyhow!("{error:#}; use --user or --no-credentials")
    })
}

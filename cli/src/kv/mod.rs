//! `quorate kv`: reads and writes the keys of a RaftCluster or a KvStore.

mod args;
mod backend;
mod etcd_source;
mod import;
mod kv_store;
mod output;
mod password;
mod raft_cluster;
mod read;
mod verify;

use anyhow::Result;
use quorate_kind_clients::discovery;
use quorate_net_client::http::{Endpoints, status_of};
use quorate_resource_client::ResourceClient;

pub(crate) use args::KvArgs;
use backend::{Backend, Target};
use kv_store::BACKEND as SHARDED;
use output::OutputClosed;
use raft_cluster::BACKEND as SINGLE_GROUP;

/// In order of precedence, so that a resource of a newer kind redirects no existing script.
const BACKENDS: &[Backend] = &[SINGLE_GROUP, SHARDED];

pub(crate) async fn kv(host: Result<ResourceClient>, args: KvArgs) -> Result<()> {
    match run(host, args).await {
        Err(error) if error.downcast_ref::<OutputClosed>().is_some() => Ok(()),
        Err(error) if status_of(&error) == Some(401) => anyhow::bail!(
            "the password is missing or wrong: set {}",
            password::VARIABLE
        ),
        result => result,
    }
}

async fn run(host: Result<ResourceClient>, args: KvArgs) -> Result<()> {
    let mut authorization = password::from_environment();
    let backends = if args.command.needs_dynamodb() {
        &[SHARDED]
    } else {
        BACKENDS
    };
    let (backend, mut endpoints, access) = if args.at.is_empty() {
        let (backend, access) = backend::find(backends, &host?, args.of.as_deref()).await?;
        if authorization.is_none() {
            authorization = password::from_secret(&access).await?;
        }
        let access = access.with_ca_file(args.ca.as_deref())?;
        (
            Some(backend),
            discovery::endpoints(&access).await?,
            Some(access),
        )
    } else {
        (None, Endpoints::at(&args.at)?, None)
    };
    endpoints.authorization = authorization;
    endpoints.warn = Some(crate::warn);
    let endpoints = endpoints.trusting(args.ca.as_deref(), args.server_name.clone())?;
    let backend = match backend {
        Some(backend) => backend,
        None => backend::detect(backends, &endpoints).await?,
    };
    let target = Target {
        endpoints,
        access,
        server_name: args.server_name,
    };
    (backend.run)(target, args.command).await
}

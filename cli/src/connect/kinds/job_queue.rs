//! The client ports and credentials of a JobQueue.

use anyhow::Result;
use quorate_kind_clients::credentials::Credentials;
use quorate_kind_clients::job_queue::token;
use quorate_resource_client::Access;

use crate::connect::args::ConnectArgs;
use crate::connect::profile::{Profile, Protocol, Service};

pub(super) const PROFILE: Profile = Profile {
    kind: "JobQueue",
    services: &[Service::new("client", Protocol::Http(None))],
    flags: &["--tenant", "--admin"],
    credentials: |access, args| Box::pin(credentials(access, args)),
    example_path: "/api/v1/jobs",
    has_grpc: false,
    cli_variables: Some(("QUORATE_JOBS_URL", "QUORATE_TOKEN")),
};

async fn credentials(access: &Access, args: &ConnectArgs) -> Result<Option<Credentials>> {
    let secret = token(access, args.tenant.as_deref(), args.admin).await?;
    Ok(Some(Credentials { user: None, secret }))
}

//! The client ports and credentials of a RaftCluster.

use quorate_kind_clients::credentials::Credentials;

use crate::connect::profile::{Profile, Protocol, Service};

pub(super) const PROFILE: Profile = Profile {
    kind: "RaftCluster",
    services: &[
        Service::new("client", Protocol::Http(None)),
        Service {
            is_optional: true,
            ..Service::new("etcd", Protocol::Etcd)
        },
    ],
    flags: &[],
    credentials: |access, _| Box::pin(Credentials::shared_password(access)),
    example_path: "/kv",
    has_grpc: false,
    cli_variables: Some(("QUORATE_KV_URL", "QUORATE_KV_PASSWORD")),
};

//! What `connect` needs to know about a kind.

use anyhow::{Result, bail, ensure};
use futures::future::LocalBoxFuture;
use quorate_kind_clients::credentials::Credentials;
use quorate_resource_client::Access;

use super::args::ConnectArgs;

/// The address of every listener.
pub(super) const LOOPBACK: &str = "127.0.0.1";

/// Maps a member's advertised host to the local port that leads to it.
pub(super) type PortMap<'a> = &'a (dyn Fn(&str) -> Result<u16> + Sync);

type ReadCredentials =
    for<'a> fn(&'a Access, &'a ConnectArgs) -> LocalBoxFuture<'a, Result<Option<Credentials>>>;

/// A kind's client ports and credentials.
pub(super) struct Profile {
    pub kind: &'static str,
    /// The main protocol comes first, and an optional one last.
    pub services: &'static [Service],
    /// The accepted values of [`ConnectArgs::identity_flag`].
    pub flags: &'static [&'static str],
    pub credentials: ReadCredentials,
    /// The path in the printed curl command.
    pub example_path: &'static str,
    /// Whether the HTTP port also serves gRPC.
    pub has_grpc: bool,
    /// The variables from which the kind's own subcommand reads its URL and its secret.
    pub cli_variables: Option<(&'static str, &'static str)>,
}

impl Profile {
    /// The profile without the optional service, if the spec lacks the field named after its port.
    pub fn enabled_in(&self, spec: &serde_json::Value) -> Self {
        let services = match self.services {
            [others @ .., last] if last.is_optional && spec[last.port].is_null() => others,
            all => all,
        };
        Self { services, ..*self }
    }

    /// Refuses flags that would have no effect on this kind.
    pub fn validate(&self, args: &ConnectArgs) -> Result<()> {
        let kind = self.kind;
        if let Some(flag) = args
            .identity_flag()
            .filter(|flag| !self.flags.contains(flag))
        {
            bail!("{flag} does not apply to a {kind}");
        }
        let names: Vec<_> = self.services.iter().map(|it| it.protocol.name()).collect();
        ensure!(
            args.port.len() <= names.len(),
            "--port takes one port for each protocol, and a {kind} has only {}",
            names.join(" and ")
        );
        Ok(())
    }
}

/// A named container port and its protocol.
#[derive(Clone, Copy)]
pub(super) struct Service {
    pub port: &'static str,
    pub protocol: Protocol,
    pub is_optional: bool,
}

impl Service {
    pub const fn new(port: &'static str, protocol: Protocol) -> Self {
        Self {
            port,
            protocol,
            is_optional: false,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) enum Protocol {
    /// RESP without addresses in its replies.
    Redis,
    /// RESP with Redis Cluster's redirects, if the members form a cluster.
    RedisCluster,
    Kafka,
    /// HTTP/1.1 and HTTP/2.
    Http(Option<BodyLinks>),
    /// HTTP with SigV4. The proxy changes no signed header.
    DynamoDb,
    /// gRPC and its JSON gateway. `MemberList` is not rewritten.
    Etcd,
}

impl Protocol {
    pub fn name(self) -> &'static str {
        match self {
            Self::Redis | Self::RedisCluster => "Redis",
            Self::Kafka => "Kafka",
            Self::Http(_) => "HTTP",
            Self::DynamoDb => "DynamoDB",
            Self::Etcd => "etcd",
        }
    }
}

/// The URLs of other members in HTTP response bodies.
#[derive(Clone, Copy)]
pub(super) struct BodyLinks {
    /// Responses under these paths are buffered and searched.
    pub path_prefixes: &'static [&'static str],
    /// Returns the URLs as slices of the body, in order.
    pub find: fn(&str) -> Vec<&str>,
}

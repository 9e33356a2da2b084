//! `quorate envoy`: prints the configuration that puts a RateLimiter in front of a service.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use quorate_kind_clients::credentials::Credentials;
use quorate_kind_clients::rate_limiter::{
    Address, EnvoyConfig, GatewayTarget, PASSWORD_VARIABLE, Protection,
};
use quorate_resource_client::{Access, ResourceClient};

use crate::output::{print, yaml};
use crate::selection::named_target;
use crate::warn;

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quorate envoy ratelimiter/demo --upstream 127.0.0.1:8080 > envoy.yaml\n  quorate envoy -k ratelimiter/demo --gateway public --route shop | kubectl apply -f -"
)]
pub(crate) struct EnvoyArgs {
    /// The resource, as ratelimiter/NAME.
    target: String,
    /// The service in spec.backpressure, if there are several.
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Keeps a priority or tenant header of incoming requests; repeatable. Use it only if clients
    /// cannot forge the header.
    #[arg(long, value_name = "NAME")]
    trust_header: Vec<String>,
    /// What Envoy does while no member responds. [default: closed if the service has onPartition:
    /// Deny, else open]
    #[arg(long, value_name = "MODE")]
    fail: Option<FailureMode>,
    /// The address of the service; repeatable.
    #[arg(
        long,
        value_name = "HOST:PORT",
        required_unless_present = "gateway",
        help_heading = "Envoy"
    )]
    upstream: Vec<Address>,
    /// Uses HTTP/2 to the service, as gRPC needs.
    #[arg(long, help_heading = "Envoy")]
    upstream_http2: bool,
    /// A path prefix for WebSockets, streams and uploads over 32 MiB, which get no timeout and skip
    /// admission; repeatable.
    #[arg(
        long,
        value_name = "PATH",
        conflicts_with = "gateway",
        help_heading = "Envoy"
    )]
    stream_prefix: Vec<String>,
    /// Does not merge repeated slashes in paths. //login then evades a condition on /login.
    #[arg(long, conflicts_with = "gateway", help_heading = "Envoy")]
    keep_slashes: bool,
    /// Envoy's own address. [default: 127.0.0.1:10000, or 0.0.0.0:10000 on Kubernetes]
    #[arg(long, value_name = "IP:PORT", help_heading = "Envoy")]
    listen: Option<SocketAddr>,
    /// Where Envoy reaches the members; repeatable. [default: every member]
    #[arg(long, value_name = "HOST:PORT", help_heading = "Envoy")]
    limiter: Vec<Address>,
    /// The domain of the rate limit rules, if they have several.
    #[arg(long, help_heading = "Envoy")]
    domain: Option<String>,
    /// Prints Envoy Gateway's policies for this Gateway instead.
    #[arg(long, value_name = "[NAMESPACE/]NAME", help_heading = "Envoy Gateway")]
    #[arg(conflicts_with_all = ["upstream", "upstream_http2", "listen", "limiter", "domain"])]
    gateway: Option<String>,
    /// Only this listener of the Gateway.
    #[arg(
        long,
        value_name = "NAME",
        conflicts_with = "upstream",
        help_heading = "Envoy Gateway"
    )]
    section: Option<String>,
    /// Protects only this HTTPRoute.
    #[arg(
        long,
        value_name = "[NAMESPACE/]NAME",
        conflicts_with = "upstream",
        help_heading = "Envoy Gateway"
    )]
    route: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum FailureMode {
    /// Requests pass unchecked.
    Open,
    /// Requests fail.
    Closed,
}

pub(crate) async fn envoy(client: &ResourceClient, args: EnvoyArgs) -> Result<()> {
    let (kind, name) = named_target(&args.target, None)?;
    ensure!(
        kind.kind == "RateLimiter",
        "the resource must be ratelimiter/NAME"
    );
    ensure!(
        args.stream_prefix.iter().all(|it| it.starts_with('/')),
        "--stream-prefix must start with /"
    );
    let resource = client.get(kind, None, Some(name)).await?;
    let mut protection = Protection::new(&resource, args.service.as_deref())?;
    let access = Access::new(client, kind, resource);
    let auth = access.auth();
    let password_secret = auth["secretName"].as_str();
    for header in &args.trust_header {
        protection.trust(header)?;
    }
    if let Some(mode) = args.fail {
        protection.fails_open = matches!(mode, FailureMode::Open);
    }
    for header in &protection.untrusted_headers {
        warn(&format!(
            "Envoy removes {header} from incoming requests. Set it in an authentication filter, or keep it with --trust-header {header}"
        ));
    }
    if let Some(gateway) = &args.gateway {
        let target = GatewayTarget {
            gateway,
            listener: args.section.as_deref(),
            route: args.route.as_deref(),
        };
        let documents: Result<Vec<_>> = protection
            .gateway_policies(&target)?
            .iter()
            .map(yaml)
            .collect();
        if !protection.rules.is_empty() {
            warn("these policies apply spec.backpressure, but not spec.rules");
        }
        if let Some(secret) = password_secret {
            warn(&format!(
                "Envoy sends the password only if Envoy Gateway has extensionApis.enableEnvoyPatchPolicy, and its EnvoyProxy sets {PASSWORD_VARIABLE} to the key `password` of the Secret {secret}"
            ));
        }
        return print(&documents?.join("---\n"));
    }
    let is_kubernetes = client.kube().is_some();
    // There, the configuration usually goes into a ConfigMap and into Git.
    if let Some(secret) = password_secret.filter(|_| is_kubernetes) {
        warn(&format!(
            "set {PASSWORD_VARIABLE} in Envoy's container from the key `password` of the Secret {secret}"
        ));
    } else if let Some(credentials) = Credentials::shared_password(&access).await? {
        warn("the configuration contains the clients' password, so keep it private");
        protection.include(&credentials);
    }
    let members = match args.limiter {
        given if !given.is_empty() => given,
        _ if is_kubernetes => vec![protection.headless_service()?],
        _ => protection.local_members()?,
    };
    let host = if is_kubernetes {
        [0; 4]
    } else {
        [127, 0, 0, 1]
    };
    let config = EnvoyConfig {
        listen: args.listen.unwrap_or((host, 10_000).into()),
        upstream: args.upstream,
        is_upstream_http2: args.upstream_http2,
        stream_prefixes: args.stream_prefix,
        merges_slashes: !args.keep_slashes,
        members,
        trust: access.trust_anchor().await?,
    };
    print(&yaml(
        &config.bootstrap(protection.filters(args.domain.as_deref())?),
    )?)
}

//! Generates a static Envoy configuration that puts a RateLimiter in front of one upstream.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use anyhow::{Context, Result, ensure};
use quorate_resource_client::TrustAnchor;
use quorate_wire::rate_limiter::{LOAD_HEADER, ProtectedService, SERVICE_HEADER};
use serde_json::{Value, json};

use super::protection::{CLIENT_PORT, MAX_REQUESTS, Protection, message_timeout};

/// The largest request body outside the stream prefixes.
const MAX_BODY_BYTES: u32 = 32 << 20;

/// A host name or IP address, and a port.
#[derive(Clone, Debug)]
pub struct Address(String, u16);

impl FromStr for Address {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let named = || {
            let (host, port) = text.split_once(':')?;
            let is_name = !host.is_empty()
                && host
                    .bytes()
                    .all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it));
            Some(Self(host.into(), port.parse().ok().filter(|_| is_name)?))
        };
        let address = text
            .parse::<SocketAddr>()
            .ok()
            .map(Self::from)
            .or_else(named);
        address
            .filter(|it| it.1 > 0)
            .context("must be HOST:PORT, such as shop.default.svc:8080")
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self(address.ip().to_string(), address.port())
    }
}

impl Address {
    fn to_json(&self) -> Value {
        json!({ "socket_address": { "address": self.0, "port_value": self.1 } })
    }
}

/// The endpoints of an Envoy proxy.
pub struct EnvoyConfig {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// The instances of the protected service.
    pub upstream: Vec<Address>,
    /// Whether they speak HTTP/2, as gRPC servers do.
    pub is_upstream_http2: bool,
    /// Path prefixes with WebSockets, but without admission and a timeout. A stream would hold its
    /// permit for hours.
    pub stream_prefixes: Vec<String>,
    /// Whether `//login` becomes `/login`, so that it cannot evade a condition on the path.
    pub merges_slashes: bool,
    /// The members' client ports.
    pub members: Vec<Address>,
    /// The members' CA, if they use TLS.
    pub trust: Option<TrustAnchor>,
}

impl EnvoyConfig {
    /// A proxy on a free loopback port, without TLS.
    pub fn on_loopback(upstream: SocketAddr, members: Vec<Address>) -> Self {
        Self {
            listen: ([127, 0, 0, 1], 0).into(),
            upstream: vec![upstream.into()],
            is_upstream_http2: false,
            stream_prefixes: Vec::new(),
            merges_slashes: true,
            members,
            trust: None,
        }
    }

    /// The bootstrap document, with these HTTP filters before the router.
    pub fn bootstrap(&self, mut filters: Vec<Value>) -> Value {
        filters.push(http_filter("router", "Router", json!({})));
        let manager = json!({
            "stat_prefix": "ingress",
            "use_remote_address": true,
            // Otherwise /checkout/../search would get the priority of /checkout.
            "normalize_path": true,
            "merge_slashes": self.merges_slashes,
            "route_config": { "virtual_hosts": [{
                "name": "upstream", "domains": ["*"],
                "routes": self.routes(),
            }] },
            "http_filters": filters,
        });
        let manager = extension(
            "filters.network.http_connection_manager",
            "HttpConnectionManager",
            manager,
        );
        let mut clusters = vec![cluster("upstream", &self.upstream, self.is_upstream_http2)];
        if !self.members.is_empty() {
            clusters.push(self.limiter_cluster());
        }
        json!({ "static_resources": {
            "listeners": [{
                "name": "ingress",
                "address": Address::from(self.listen).to_json(),
                "filter_chains": [{ "filters": [manager] }],
            }],
            "clusters": clusters,
        } })
    }

    fn routes(&self) -> Vec<Value> {
        let disabled = json!({ "@type": "type.googleapis.com/envoy.config.route.v3.FilterConfig", "disabled": true });
        let streams = self.stream_prefixes.iter().map(|prefix| {
            json!({
                "match": { "prefix": prefix },
                "route": { "cluster": "upstream", "timeout": "0s", "upgrade_configs": [{ "upgrade_type": "websocket" }] },
                "typed_per_filter_config": { "envoy.filters.http.buffer": disabled, "envoy.filters.http.ext_proc": disabled },
            })
        });
        let others = json!({ "match": { "prefix": "/" }, "route": { "cluster": "upstream", "timeout": "60s" } });
        streams.chain([others]).collect()
    }

    fn limiter_cluster(&self) -> Value {
        let mut cluster = cluster("limiter", &self.members, true);
        cluster["health_checks"] = json!([{
            "grpc_health_check": {}, "timeout": "1s", "interval": "0.5s", "no_traffic_interval": "0.5s",
            "unhealthy_threshold": 1, "healthy_threshold": 1,
        }]);
        cluster["ignore_health_on_host_removal"] = true.into();
        // By default Envoy ignores health checks once half of the members fail them.
        cluster["common_lb_config"] = json!({ "healthy_panic_threshold": { "value": 1 } });
        if let Some(TrustAnchor { pem, name, .. }) = &self.trust {
            let context = json!({ "sni": name, "common_tls_context": {
                "alpn_protocols": ["h2"],
                "tls_params": { "tls_maximum_protocol_version": "TLSv1_3" },
                "validation_context": {
                    "trusted_ca": { "inline_string": String::from_utf8_lossy(pem) },
                    "match_typed_subject_alt_names": [{ "san_type": "DNS", "matcher": { "exact": name } }],
                },
            } });
            cluster["transport_socket"] =
                extension("transport_sockets.tls", "UpstreamTlsContext", context);
        }
        cluster
    }
}

impl Protection {
    /// The members' addresses under `quorate up`.
    pub fn local_members(&self) -> Result<Vec<Address>> {
        let urls = self.resource["status"]["endpoints"]["client"].as_array();
        let urls = urls.filter(|urls| !urls.is_empty());
        let urls =
            urls.context("no member serves clients yet; wait until the resource is Ready")?;
        urls.iter()
            .filter_map(|url| url.as_str()?.rsplit('/').next())
            .map(str::parse)
            .collect()
    }

    /// The headless Service, which resolves to every member on Kubernetes.
    pub fn headless_service(&self) -> Result<Address> {
        let (name, namespace) = (self.metadata("name")?, self.metadata("namespace")?);
        Ok(Address(
            format!("{name}-rlm-peers.{namespace}.svc"),
            CLIENT_PORT,
        ))
    }

    /// The HTTP filters, in order: header removal, the rate limit rules of `domain`, and admission.
    pub fn filters(&self, domain: Option<&str>) -> Result<Vec<Value>> {
        let removed = self.removed_headers().map(|name| json!({ "remove": name }));
        let mutations = json!({ "mutations": {
            "request_mutations": Vec::from_iter(removed),
            "response_mutations": [{ "remove": LOAD_HEADER }],
        } });
        let mut filters = vec![http_filter("header_mutation", "HeaderMutation", mutations)];
        filters.extend(self.rate_limit_filter(domain)?);
        if let Some(service) = &self.service {
            // Otherwise a slow upload would hold a permit, and count as the service's latency.
            filters.push(http_filter(
                "buffer",
                "Buffer",
                json!({ "max_request_bytes": MAX_BODY_BYTES }),
            ));
            filters.push(self.ext_proc_filter(service));
        }
        Ok(filters)
    }

    /// Sends one descriptor with every key that a rule uses.
    fn rate_limit_filter(&self, domain: Option<&str>) -> Result<Option<Value>> {
        let domains = BTreeSet::from_iter(self.rules.iter().filter_map(|it| it.domain.as_deref()));
        match domain {
            Some(domain) => ensure!(domains.contains(domain), "no rule has the domain {domain}"),
            None => ensure!(
                domains.len() < 2,
                "choose one of {} with --domain",
                Vec::from_iter(domains).join(", ")
            ),
        }
        if self.rules.is_empty() {
            return Ok(None);
        }
        let domain = domain.or(domains.first().copied()).unwrap_or("default");
        // Envoy sends no descriptor without an entry, and a rule may need no key.
        let mut keys = BTreeSet::from(["remote_address"]);
        for rule in self
            .rules
            .iter()
            .filter(|it| it.domain.as_ref().is_none_or(|it| it == domain))
        {
            keys.extend(
                rule.by
                    .iter()
                    .chain(rule.when.iter().map(|it| &it.key))
                    .map(String::as_str),
            );
        }
        let config = json!({
            "domain": domain,
            "timeout": "1s",
            "failure_mode_deny": !self.fails_open,
            "rate_limits": [{ "actions": Vec::from_iter(keys.into_iter().map(descriptor_action)) }],
            "rate_limit_service": { "transport_api_version": "V3", "grpc_service": self.grpc_service(None) },
        });
        Ok(Some(http_filter("ratelimit", "RateLimit", config)))
    }

    fn ext_proc_filter(&self, service: &ProtectedService) -> Value {
        let config = json!({
            "grpc_service": self.grpc_service(Some(&service.name)),
            "failure_mode_allow": self.fails_open,
            "message_timeout": message_timeout(service),
            "request_attributes": ["source.address"],
            // Without trailers the stream, and so the permit, would end before the response body.
            "processing_mode": {
                "request_header_mode": "SEND", "response_header_mode": "SEND", "response_trailer_mode": "SEND",
            },
        });
        http_filter("ext_proc", "ExternalProcessor", config)
    }

    fn grpc_service(&self, service: Option<&str>) -> Value {
        let mut metadata =
            Vec::from_iter(service.map(|name| json!({ "key": SERVICE_HEADER, "value": name })));
        if let Some(value) = &self.authorization {
            metadata.push(json!({ "key": "authorization", "value": value }));
        }
        json!({ "envoy_grpc": { "cluster_name": "limiter" }, "initial_metadata": metadata })
    }
}

/// The rate limit action that gives a key the same value as it has for admission.
fn descriptor_action(key: &str) -> Value {
    let header = match key {
        "remote_address" => return json!({ "remote_address": {} }),
        // The header :path includes the query.
        "path" => {
            let config = json!({ "descriptor_key": key, "text": "request.url_path" });
            return json!({ "extension": extension("rate_limit_descriptors.expr", "Descriptor", config) });
        }
        "method" => ":method",
        "host" => ":authority",
        header => header,
    };
    json!({ "request_headers": { "header_name": header, "descriptor_key": key, "skip_if_absent": true } })
}

/// One of Envoy's HTTP filters, by its short name and its configuration's message type.
pub fn http_filter(name: &str, message: &str, config: Value) -> Value {
    extension(&format!("filters.http.{name}"), message, config)
}

fn extension(name: &str, message: &str, mut config: Value) -> Value {
    config["@type"] = format!("type.googleapis.com/envoy.extensions.{name}.v3.{message}").into();
    json!({ "name": format!("envoy.{name}"), "typed_config": config })
}

fn cluster(name: &str, addresses: &[Address], is_http2: bool) -> Value {
    let endpoints = addresses
        .iter()
        .map(|it| json!({ "endpoint": { "address": it.to_json() } }));
    let mut cluster = json!({
        "name": name,
        "circuit_breakers": { "thresholds": [{
            "max_connections": MAX_REQUESTS, "max_pending_requests": MAX_REQUESTS, "max_requests": MAX_REQUESTS,
        }] },
        "load_assignment": { "cluster_name": name, "endpoints": [{ "lb_endpoints": Vec::from_iter(endpoints) }] },
    });
    if addresses.iter().any(|it| it.0.parse::<IpAddr>().is_err()) {
        cluster["type"] = "STRICT_DNS".into();
        cluster["dns_lookup_family"] = "V4_PREFERRED".into();
    }
    if is_http2 {
        let options = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
        cluster["typed_extension_protocol_options"][options] = json!({
            "@type": format!("type.googleapis.com/{options}"),
            "explicit_http_config": { "http2_protocol_options": {} },
        });
    }
    cluster
}

//! Queries a Prometheus, through a port-forward if its URL names a Service.

use anyhow::{Context, Result, ensure};
use http::Uri;
use quorate_client::{Prometheus, QueryOptions, QueryRange, TimeSeries};
use quorate_resource_client::{Member, Query, ResourceClient};
use serde_json::Value;

use super::fields::{items, name, namespace, text};
use super::reader::Reader;

/// A Prometheus, and how to reach it.
#[derive(Default)]
pub struct PrometheusSource {
    /// Its URL and tenant.
    pub settings: Prometheus,
    /// PEM certificates from a Secret.
    pub ca: Option<Vec<u8>>,
    /// A bearer token from a Secret.
    pub token: Option<String>,
    /// The pod and port behind the Service.
    backend: Option<(Member, u16)>,
}

/// The label matchers of a resource's recording rules and alerts.
pub fn matchers(resource: &Value) -> String {
    // JSON strings are valid PromQL strings.
    let (kind, metadata) = (&resource["kind"], &resource["metadata"]);
    format!(
        "kind={kind},namespace={},name={}",
        metadata["namespace"], metadata["name"]
    )
}

impl PrometheusSource {
    /// Resolves the URL's host as a pod in the namespace `origin` would.
    pub async fn resolve(
        client: &ResourceClient,
        settings: Prometheus,
        origin: &str,
    ) -> Result<Self> {
        let url: Uri = settings.url.parse()?;
        let mut source = Self {
            settings,
            ..Self::default()
        };
        let host = url.host().context("the URL has no host")?;
        let Some((service, namespace)) = client.kube().and(service_name(host, origin)) else {
            return Ok(source);
        };
        let path = format!("/api/v1/namespaces/{namespace}/services/{service}");
        let service = match client.request(http::Method::GET, &path, None).await {
            Ok(service) => service,
            // A short name may also be a host outside the cluster.
            Err(_) if !host.contains(".svc") && resolves(host).await => return Ok(source),
            Err(error) => return Err(error.into()),
        };
        let default_port = if url.scheme_str() == Some("https") {
            443
        } else {
            80
        };
        source.backend =
            Some(backend(client, &service, url.port_u16().unwrap_or(default_port)).await?);
        Ok(source)
    }

    /// Runs an instant query, or with `range` a range query.
    pub async fn query(
        &self,
        reader: &Reader<'_>,
        query: &str,
        range: Option<QueryRange>,
    ) -> Result<Vec<TimeSeries>> {
        let mut options = QueryOptions {
            range,
            tunnel: None,
            ca: self.ca.as_deref(),
            token: self.token.as_deref(),
            timeout: Some(reader.timeout),
        };
        if let Some((pod, port)) = &self.backend {
            options.tunnel = Some(Box::new(reader.client.open(pod, *port).await?));
        }
        let (series, warnings) = self.settings.series(query, options).await?;
        for warning in warnings {
            reader.record("part of Prometheus' data", warning);
        }
        Ok(series)
    }
}

async fn resolves(host: &str) -> bool {
    tokio::net::lookup_host((host, 0)).await.is_ok()
}

/// The Service and the namespace that a host may name.
fn service_name<'a>(host: &'a str, origin: &'a str) -> Option<(&'a str, &'a str)> {
    if host == "localhost" || host.starts_with('[') {
        return None;
    }
    match host.split('.').collect::<Vec<_>>()[..] {
        [service] => Some((service, origin)),
        [service, namespace]
        | [service, namespace, "svc", ..]
        | [_, service, namespace, "svc", ..] => Some((service, namespace)),
        _ => None,
    }
}

/// A ready pod of a Service, and the target of the Service's `port` on it.
async fn backend(client: &ResourceClient, service: &Value, port: u16) -> Result<(Member, u16)> {
    let label = format!("Service {}/{}", namespace(service), name(service));
    let selector = service["spec"]["selector"]
        .as_object()
        .into_iter()
        .flatten();
    let selector: Vec<_> = selector
        .map(|(key, value)| format!("{key}={}", text(value)))
        .collect();
    ensure!(
        !selector.is_empty(),
        "{label} has no selector; pass its target as --prometheus URL"
    );
    let entry = items(&service["spec"]["ports"])
        .iter()
        .find(|entry| entry["port"] == port);
    let target = &entry.with_context(|| format!("{label} has no port {port}"))?["targetPort"];
    let query = Query::of("pods", Some(namespace(service))).labels(selector.join(","));
    let pods = client.list(&query).await?;
    let pod = pods.iter().find(|pod| Member::of(pod).is_ready);
    let pod = pod.with_context(|| format!("{label} has no ready pod"))?;
    let number = target.as_u64().or_else(|| {
        let mut ports = items(&pod["spec"]["containers"])
            .iter()
            .flat_map(|it| items(&it["ports"]));
        ports.find(|port| port["name"] == *target)?["containerPort"].as_u64()
    });
    let number = number.with_context(|| format!("pod {} has no port {target}", name(pod)))?;
    Ok((Member::of(pod), number.try_into()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_service_name_is_recognized() {
        for host in [
            "p.m",
            "p.m.svc",
            "p.m.svc.cluster.local.",
            "p-0.p.m.svc.corp",
        ] {
            assert_eq!(service_name(host, "own"), Some(("p", "m")), "{host}");
        }
        assert_eq!(service_name("p", "own"), Some(("p", "own")));
        for host in ["localhost", "127.0.0.1", "[::1]", "p.example.com"] {
            assert_eq!(service_name(host, "own"), None, "{host}");
        }
    }
}

//! Generates the policies by which Envoy Gateway asks a RateLimiter for admission.

use anyhow::{Context, Result, ensure};
use quorate_wire::rate_limiter::SERVICE_HEADER;
use serde_json::{Value, json};

use super::envoy_config::http_filter;
use super::protection::{CLIENT_PORT, MAX_REQUESTS, Protection, kind, message_timeout};

const ENVOY_GATEWAY: &str = "gateway.envoyproxy.io/v1alpha1";
const GATEWAY_API: &str = "gateway.networking.k8s.io";

/// The traffic that the policies apply to.
pub struct GatewayTarget<'a> {
    /// A Gateway, as `[NAMESPACE/]NAME`. The namespace defaults to the RateLimiter's.
    pub gateway: &'a str,
    /// Only this listener of the Gateway.
    pub listener: Option<&'a str>,
    /// Only this HTTPRoute, as `[NAMESPACE/]NAME`.
    pub route: Option<&'a str>,
}

impl Protection {
    /// The Kubernetes objects to apply.
    pub fn gateway_policies(&self, target: &GatewayTarget<'_>) -> Result<Vec<Value>> {
        let service = self
            .service
            .as_ref()
            .context("--gateway needs a resource with spec.backpressure")?;
        let (limiter, home) = (self.metadata("name")?, self.metadata("namespace")?);
        let backend = format!("{limiter}-rlm-client");
        let name = format!("{limiter}-rlm-{}", service.name.to_ascii_lowercase());
        let (gateway_namespace, mut gateway) = reference("Gateway", target.gateway, home)?;
        if let Some(listener) = target.listener {
            gateway["sectionName"] = listener.into();
        }
        let (namespace, protected) = match target.route {
            Some(route) => reference("HTTPRoute", route, home)?,
            None => (gateway_namespace, gateway.clone()),
        };
        // The policy has no field for gRPC metadata, so a request header names the service.
        let headers = json!({ "targetRefs": [gateway], "headers": { "earlyRequestHeaders": {
            "remove": Vec::from_iter(self.removed_headers().filter(|it| *it != SERVICE_HEADER)),
            "set": [{ "name": SERVICE_HEADER, "value": service.name }],
        } } });
        let admission = json!({ "targetRefs": [protected], "extProc": [{
            "backendRefs": [{ "name": backend, "namespace": home, "port": CLIENT_PORT }],
            "backendSettings": { "circuitBreaker": { "maxParallelRequests": MAX_REQUESTS, "maxPendingRequests": MAX_REQUESTS } },
            "failOpen": self.fails_open,
            "messageTimeout": message_timeout(service),
            // The policy cannot ask for trailers, so the body keeps the stream open until the response ends.
            "processingMode": { "request": { "attributes": ["source.address"] }, "response": { "body": "Streamed" } },
        }] });
        let mut objects = vec![
            object(
                ENVOY_GATEWAY,
                "ClientTrafficPolicy",
                (gateway_namespace, &name),
                &headers,
            ),
            object(
                ENVOY_GATEWAY,
                "EnvoyExtensionPolicy",
                (namespace, &name),
                &admission,
            ),
        ];
        if let Some(authorization) = &self.authorization {
            let cluster = format!("envoyextensionpolicy/{namespace}/{name}/extproc/0");
            let gateway =
                json!({ "group": GATEWAY_API, "kind": "Gateway", "name": gateway["name"] });
            let patches = [authorization_patch(&cluster, authorization)];
            let spec = json!({ "targetRef": gateway, "type": "JSONPatch", "jsonPatches": patches });
            objects.push(object(
                ENVOY_GATEWAY,
                "EnvoyPatchPolicy",
                (gateway_namespace, &name),
                &spec,
            ));
        }
        let backends = json!([{ "group": "", "kind": "Service", "name": backend }]);
        if namespace != home {
            let from = json!({ "group": "gateway.envoyproxy.io", "kind": "EnvoyExtensionPolicy", "namespace": namespace });
            let spec = json!({ "from": [from], "to": backends });
            objects.push(object(
                &format!("{GATEWAY_API}/v1beta1"),
                "ReferenceGrant",
                (home, &name),
                &spec,
            ));
        }
        let tls = kind().tls_state(&self.resource);
        if let Some(secret) = tls.ca_secret() {
            let authority = match tls.ca_config_map() {
                Some(name) => json!({ "group": "", "kind": "ConfigMap", "name": name }),
                None => json!({ "group": "", "kind": "Secret", "name": secret }),
            };
            let spec = json!({ "targetRefs": backends, "validation": {
                "hostname": format!("{backend}.{home}.svc"), "caCertificateRefs": [authority],
            } });
            objects.push(object(
                &format!("{GATEWAY_API}/v1"),
                "BackendTLSPolicy",
                (home, &backend),
                &spec,
            ));
        }
        Ok(objects)
    }
}

/// An EnvoyExtensionPolicy has no field for gRPC metadata, so a filter of its cluster adds the
/// password. Unlike a request header, it never reaches the protected service.
fn authorization_patch(cluster: &str, authorization: &str) -> Value {
    let header = json!({ "key": "authorization", "value": authorization });
    let mutation =
        json!({ "append": { "header": header, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD" } });
    let mutations = json!({ "mutations": { "request_mutations": [mutation] } });
    json!({
        "type": "type.googleapis.com/envoy.config.cluster.v3.Cluster",
        "name": cluster,
        "operation": {
            "op": "add",
            "path": "/typed_extension_protocol_options/envoy.extensions.upstreams.http.v3.HttpProtocolOptions/http_filters",
            "value": [
                http_filter("header_mutation", "HeaderMutation", mutations),
                http_filter("upstream_codec", "UpstreamCodec", json!({})),
            ],
        },
    })
}

/// The namespace of a policy's target, and the reference to it.
fn reference<'a>(kind: &str, target: &'a str, home: &'a str) -> Result<(&'a str, Value)> {
    let (namespace, name) = target.split_once('/').unwrap_or((home, target));
    ensure!(
        !namespace.is_empty() && !name.is_empty() && !name.contains('/'),
        "the {kind} must be NAME or NAMESPACE/NAME"
    );
    Ok((
        namespace,
        json!({ "group": GATEWAY_API, "kind": kind, "name": name }),
    ))
}

fn object(api_version: &str, kind: &str, (namespace, name): (&str, &str), spec: &Value) -> Value {
    json!({ "apiVersion": api_version, "kind": kind, "metadata": { "name": name, "namespace": namespace }, "spec": spec })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policies_follow_the_service_and_the_namespaces() {
        let service = json!({
            "name": "shop", "onPartition": "Deny", "queue": { "timeoutMs": 2500 }, "tenants": { "key": "x-tenant" },
            "priorities": [{ "name": "a", "when": [{ "key": "path", "prefix": "/a" }, { "key": "x-plan", "value": "gold" }] }],
        });
        let mut resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimiter",
            "metadata": { "name": "demo", "namespace": "shop" },
            "spec": { "rules": [], "backpressure": { "services": [service] } },
        });
        let policies = |resource: &Value, route| {
            let target = GatewayTarget {
                gateway: "edge/public",
                listener: None,
                route,
            };
            Protection::new(resource, None)?.gateway_policies(&target)
        };
        let objects = policies(&resource, None).unwrap();
        let namespaces = objects.iter().map(|it| &it["metadata"]["namespace"]);
        assert_eq!(
            Vec::from_iter(namespaces),
            ["edge", "edge", "edge", "shop", "shop"]
        );
        let patch = &objects[2]["spec"]["jsonPatches"][0];
        assert_eq!(
            patch["name"],
            "envoyextensionpolicy/edge/demo-rlm-shop/extproc/0"
        );
        assert!(
            patch
                .to_string()
                .contains("Bearer %ENVIRONMENT(QUORATE_PASSWORD)%")
        );
        assert_eq!(
            objects[4]["spec"]["validation"]["caCertificateRefs"][0]["name"],
            "demo-rlm-ca"
        );
        let removed = &objects[0]["spec"]["headers"]["earlyRequestHeaders"]["remove"];
        assert_eq!(*removed, json!(["x-plan", "x-tenant", "x-quorate-degrade"]));
        assert_eq!(objects[1]["spec"]["extProc"][0]["messageTimeout"], "4s");
        assert_eq!(objects[1]["spec"]["extProc"][0]["failOpen"], false);
        let objects = policies(&resource, Some("cart")).unwrap();
        assert!(objects.iter().all(|it| it["kind"] != "ReferenceGrant"));

        resource["spec"]["auth"] = json!({ "anonymous": true });
        resource["spec"]["tls"] = json!({ "clients": "Plaintext" });
        assert_eq!(policies(&resource, Some("cart")).unwrap().len(), 2);
        resource["spec"]["backpressure"]["services"][0]["tenants"]["key"] = "X-Tenant".into();
        assert!(
            policies(&resource, None)
                .unwrap_err()
                .to_string()
                .contains("lowercase")
        );
    }
}

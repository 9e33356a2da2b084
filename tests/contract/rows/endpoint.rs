//! `status.endpoints` has a stable address that the certificate covers.

use anyhow::{Context, Result, ensure};
use quorate_net_client::http::{Client as HttpClient, request};
use serde_json::{Value, json};

use super::tls;
use crate::contract::{Host, Kind, Resource, Row, Size, wait};

pub const ROW: Row = Row {
    name: "tls-endpoint",
    sample: &["StreamProcessor"],
    run,
    ..tls::TURN_ON
};

fn run(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let store = Resource::new(host, kind, "demo");
    store.create(Size::Sole, &json!({}))?;
    let before = store.get()?["status"]["endpoints"].take();
    store.patch(&json!({ "logging": { "filter": "warn" } }))?;
    store.wait_settled()?;
    let after = store.get()?["status"]["endpoints"].take();
    for (port, urls) in after.as_object().context("no endpoints")? {
        let stable = match port.as_str() {
            "client" => "service".to_owned(),
            _ if port.to_ascii_lowercase().ends_with("service") => continue,
            _ => format!("{port}Service"),
        };
        ensure!(before[&stable] == after[&stable], "{before} became {after}");
        check(store, &first(&after[&stable])?, &first(urls)?)?;
    }
    Ok(())
}

fn first(urls: &Value) -> Result<http::Uri> {
    Ok(urls[0].as_str().context("no URL")?.parse()?)
}

fn check(store: Resource<'_>, stable: &http::Uri, pod: &http::Uri) -> Result<()> {
    ensure!(
        stable.scheme() == pod.scheme() && stable.port_u16() == pod.port_u16(),
        "{stable}, {pod}"
    );
    let host = store.host;
    let name = stable.host().context("no host")?;
    let mut address = name;
    // The test cannot reach a Service, so it connects to the pod and verifies the Service's name.
    if host.is_kubernetes() {
        let service = name.strip_suffix(&format!(".{}.svc", host.namespace()));
        let service = host.get("service", service.context("not a Service")?)?;
        let mut ports = service["spec"]["ports"].as_array().into_iter().flatten();
        ensure!(
            ports.any(|it| it["port"] == json!(stable.port_u16())),
            "{service}"
        );
        address = pod.host().context("no host")?;
    }
    // All ports of a member present the same certificate.
    let port = store.members()?[0]
        .port(store.kind.http_port)
        .context("no HTTP port")?;
    let binding = store.client()?.binding;
    let get = |name: &str| -> Result<()> {
        let client = HttpClient::new(Some((binding["ca.crt"].as_bytes(), name)), 0)?;
        let url = format!("https://{address}:{port}/");
        host.block_on(client.send(request("GET", &url, &[], String::new())?))?;
        Ok(())
    };
    wait("the certificate is accepted", || get(name))?;
    ensure!(get("other.test").is_err(), "the name is not verified");
    Ok(())
}

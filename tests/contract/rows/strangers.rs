//! No port but the health port serves a client that lacks TLS, the password or a certificate.

use std::io::{self, ErrorKind, Read};

use anyhow::{Context, Result, bail, ensure};
use quorate_resource_client::Member;
use quorate_testkit::Listener;
use serde_json::json;

use crate::contract::logins::{Attempt, attempt_for};
use crate::contract::{Client, Host, HostType, Kind, Resource, Row, Size};

pub const ROW: Row = Row {
    name: "strangers",
    hosts: &[HostType::Processes, HostType::Kubernetes],
    sample: &[
        "RaftCluster",
        "Cache",
        "RateLimiter",
        "CommitLog",
        "GeoStore",
        "JobQueue",
        "KvStore",
        "StreamProcessor",
    ],
    exempt: &[("WebApp", "the application checks its own clients")],
    run,
};

/// The first byte of a TLS record that holds an alert.
const TLS_ALERT: u8 = 21;

fn run(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let shortest = Resource::new(host, kind, "shortest");
    let mut manifest = shortest.manifest(Size::Sole, &json!({}));
    // Only a resource request on Kubernetes remains.
    let spec = manifest["spec"].as_object_mut().context("no spec")?;
    spec.retain(|field, _| field == "resources");
    host.apply(&manifest)?;

    // This one has the peer and bus ports, which some kinds lack by default.
    let plaintext = Resource::new(host, kind, "plaintext");
    let mut patch = json!({ "tls": { "clients": "Plaintext" } });
    if kind.dependency.is_some() {
        (patch["sql"], patch["commitLog"]) = (json!(null), json!(null));
    }
    host.apply(&plaintext.manifest(Size::Replicated, &patch))?;

    check(shortest, true).context("with the shortest manifest")?;
    check(plaintext, false).context("with plaintext clients")
}

fn check(resource: Resource<'_>, clients_use_tls: bool) -> Result<()> {
    resource.wait_settled()?;
    let client = resource.client()?;
    ensure!(client.binding.contains_key("password"), "no password");
    ensure!(client.binding.contains_key("ca.crt") == clients_use_tls);
    let secret = resource.get()?["status"]["tls"]["active"]["secretName"].take();
    let secret = secret.as_str().context("no certificate")?;
    let ca = resource.host.secret(secret)?.remove("ca.crt");
    let trusting = client.with("ca.crt", &ca.context("no CA")?);
    for member in resource.members()? {
        for port in member.ports.keys() {
            let checked = match (attempt_for(resource.kind.name, port), port.as_str()) {
                (Some(attempt), _) => check_client_port(&client, &member, port, attempt),
                (None, "admin" | "peer" | "bus") => {
                    check_mutual_tls(&trusting.listener(&member, port)?)
                }
                // A JobQueue's workers present tokens.
                (None, "agent") => refuses_plaintext(&trusting.listener(&member, port)?),
                (None, "health") => Ok(()),
                (None, _) => bail!("name the protocol of the port {port}"),
            };
            checked.with_context(|| format!("the {port} port of {}", member.name))?;
        }
    }
    Ok(())
}

fn check_client_port(
    client: &Client<'_>,
    member: &Member,
    port: &str,
    attempt: Attempt,
) -> Result<()> {
    let listener = client.listener(member, port)?;
    ensure!(!attempt(&listener, None)?, "it needs no password");
    if listener.ca.is_none() {
        return Ok(());
    }
    // Even a refusal of the credentials would show that the port speaks plaintext.
    let result = attempt(&listener.without_tls(), Some(&client.binding["password"]));
    let error = result.err().context("it needs no TLS")?;
    // Kafka's protocol cannot carry an error before the login.
    let is_kafka = (client.resource.kind.name, port) == ("CommitLog", "client");
    ensure!(
        is_kafka || error.to_string().contains("requires TLS"),
        "the error does not name TLS: {error:#}"
    );
    Ok(())
}

fn check_mutual_tls(listener: &Listener) -> Result<()> {
    // In TLS 1.3 the server's verdict on a client follows the handshake, so only a read gets it.
    let read = listener.send(b"")?.read(&mut [0]);
    let is_refusal = |error: &io::Error| error.to_string().contains("CertificateRequired");
    ensure!(
        read.as_ref().is_err_and(is_refusal),
        "it needs no certificate: {read:?}"
    );
    refuses_plaintext(listener)
}

/// A port that also accepted plaintext would answer in its own protocol, or close without a word.
fn refuses_plaintext(listener: &Listener) -> Result<()> {
    let request = b"GET /admin/members HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    let mut reply = Vec::new();
    match listener
        .without_tls()
        .send(request)?
        .read_to_end(&mut reply)
    {
        Err(error) if error.kind() != ErrorKind::ConnectionReset => return Err(error.into()),
        _ => {}
    }
    let text = String::from_utf8_lossy(&reply);
    let names_tls = text.starts_with("HTTP/1.1 400") && text.contains("TLS");
    ensure!(
        reply.first() == Some(&TLS_ALERT) || names_tls,
        "it needs no TLS: {text:?}"
    );
    Ok(())
}

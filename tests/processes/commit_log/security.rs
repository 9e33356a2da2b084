//! Tests a CommitLog with `spec.auth`, with kcat, curl and `quorate kafka`.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Authority, certificates};
use serde_json::{Value, json};

use super::{DEADLINE, KIND, Log, path};
use crate::test_lock::lock_machine;

fn secret(name: &str, data: &Value) -> Value {
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name, "namespace": "default" }, "stringData": data })
}

impl Log {
    /// Starts a CommitLog with this spec, beside these Secrets and one with the users `admin` and `alice`.
    pub(super) fn start_with(spec: &Value, secrets: &[Value]) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let users = secret(
            "users",
            &json!({ "admin": "admin-secret", "alice": "alice-secret" }),
        );
        let resource = json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog", "metadata": { "name": "demo", "namespace": "default" }, "spec": spec });
        let documents: Vec<_> = secrets
            .iter()
            .chain([&users, &resource])
            .map(Value::to_string)
            .collect();
        let file = folder.path().join("resources.yaml");
        std::fs::write(&file, documents.join("\n---\n"))?;
        Self::start(path(&file)?, folder)
    }
}

#[test]
fn clients_need_a_password_or_a_certificate_and_passwords_reload() -> Result<()> {
    quorate_requirements::require!(KCAT);
    let _lock = lock_machine();
    let (brokers, authority) = (certificates("tls", "demo-clg")?, Authority::new("clients")?);
    let client = authority.secret("client-ca", "client", &[&authority])?;
    let super_users = ["User:admin", "User:CN=rcgen self signed cert"];
    let auth = json!({ "usersSecretName": "users", "clientCaSecretName": "client-ca", "superUsers": super_users });
    let log = Log::start_with(
        &json!({ "tls": { "secretName": "tls" }, "auth": auth, "listeners": { "external": { "type": "NodePort" } } }),
        &[brokers.clone(), client.clone()],
    )?;
    for (name, secret) in [("broker", brokers), ("client", client)] {
        for part in ["ca.crt", "tls.crt", "tls.key"] {
            std::fs::write(
                log.folder.path().join(format!("{name}.{part}")),
                secret["stringData"][part].as_str().context(part)?,
            )?;
        }
    }
    let (address, before) = (
        log.up
            .endpoints(KIND, "demo")?
            .remove(0)
            .replace("kafka+ssl://", ""),
        log.up.members()?,
    );
    let cli = |password: &str, command: &str| {
        log.run_shell(&[&format!("printf 'a:1\\nb:2\\na:3\\n' | KAFKA_PASSWORD={password} quorate kafka --user admin {command}")])
    };
    cli("admin-secret", "produce t --keys :")?;

    let sasl = |mechanism, user, password| {
        format!(
            "sasl_ssl -X sasl.mechanism={mechanism} -X sasl.username={user} -X sasl.password={password}"
        )
    };
    let certificate = |name| {
        format!("ssl -X ssl.certificate.location={name}.tls.crt -X ssl.key.location={name}.tls.key")
    };
    for (login, is_served) in [
        (sasl("PLAIN", "admin", "admin-secret"), true),
        (sasl("SCRAM-SHA-256", "admin", "admin-secret"), true),
        (certificate("client"), true),
        (sasl("SCRAM-SHA-512", "admin", "wrong"), false),
        (sasl("SCRAM-SHA-512", "alice", "alice-secret"), false),
        (certificate("broker"), false),
        ("ssl".into(), false),
    ] {
        let (trust, seconds) = (
            "-X ssl.ca.location=broker.ca.crt -X ssl.endpoint.identification.algorithm=none",
            if is_served { 30 } else { 1 },
        );
        for address in [&address, &address.replace(":9092", ":9094")] {
            let read = log.run_shell(&[&format!("kcat -b {address} {trust} -X security.protocol={login} -m {seconds} -C -t t -e -q | sort")])?;
            ensure!(
                read == if is_served { "1\n2\n3\n" } else { "" },
                "{address} {login}: {read}"
            );
        }
    }
    let url = format!("https://{}", address.replace(":9092", ":7070"));
    for (login, route, status) in [
        ("admin:wrong", "topics", "401"),
        ("admin:wrong", "subjects", "401"),
        ("alice:alice-secret", "topics/t/records", "403"),
        ("alice:alice-secret", "subjects/t-value/versions", "403"),
        ("alice:alice-secret", "topics/t -X DELETE", "403"),
        ("alice:alice-secret", "topics/t/compact -X POST", "403"),
        ("alice:alice-secret", "groups/g/poll -X POST", "403"),
        (
            "alice:alice-secret",
            r#"topics -H content-type:application/json -d '{"name": "u"}'"#,
            "403",
        ),
        ("admin:admin-secret", "topics/t/records", "200"),
    ] {
        let found = log.run_shell(&[&format!(
            "curl -sk -o /dev/null -w '%{{http_code}}' -u {login} {url}/{route}"
        )])?;
        ensure!(found == status, "{login} {route}: {found}");
    }

    log.run_shell(&[&format!(
        "echo '{}' | quorate apply -f -",
        secret("users", &json!({ "admin": "rotated" }))
    )])?;
    log.up.wait("the new password works", DEADLINE, || {
        Ok(cli("rotated", "replay t")? == "a\t3\nb\t2\n")
    })?;
    log.up.wait("the removed user is refused", DEADLINE, || {
        let curl =
            format!("curl -sk -o /dev/null -w '%{{http_code}}' -u alice:alice-secret {url}/topics");
        Ok(log.run_shell(&[&curl])? == "401")
    })?;
    ensure!(cli("admin-secret", "topics").is_err() && log.up.members()? == before);
    Ok(())
}

#[test]
fn the_http_api_takes_a_password_without_tls() -> Result<()> {
    let _lock = lock_machine();
    let auth = json!({ "usersSecretName": "users", "superUsers": ["User:admin"] });
    let spec = json!({ "tls": { "clients": "Plaintext" }, "auth": auth });
    let log = Log::start_with(&spec, &[])?;
    let host = log.broker(0)?.address;
    for (login, status) in [
        ("", "401"),
        ("-u admin:wrong", "401"),
        ("-u admin:admin-secret", "200"),
    ] {
        let found = log.run_shell(&[&format!(
            "curl -s -o /dev/null -w '%{{http_code}}' {login} http://{host}:7070/subjects"
        )])?;
        ensure!(found == status, "{login}: {found}");
    }
    Ok(())
}

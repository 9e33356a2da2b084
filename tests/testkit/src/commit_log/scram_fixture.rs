//! A CommitLog in the release fixtures with a stored SCRAM user, and a topic with a declared
//! replication factor.

use std::process::Command;

use anyhow::Result;
use serde_json::{Value, json};

use super::{Kafka, addresses};
use crate::Up;
use crate::command::{output, output_for};
use crate::fixture_case::{Case, DEADLINE, PASSWORD, SECRET};

/// The keys of a users Secret are user names, and this is the only key of [`SECRET`].
const ADMIN: &str = "password";
const USER: &str = "stored";
const USER_PASSWORD: &str = "stored-password";
const MECHANISMS: [&str; 2] = ["SCRAM-SHA-256", "SCRAM-SHA-512"];
const TOPIC: &str = "invoices";

pub(crate) fn case() -> Case {
    let acl = json!({ "resource": "Topic", "name": TOPIC, "operations": ["Read", "Write"] });
    Case {
        kind: "CommitLog",
        name: "users",
        binaries: &["quorate-commit-log"],
        spec: json!({
            "brokers": 1,
            "auth": { "usersSecretName": SECRET, "superUsers": [format!("User:{ADMIN}")] },
            "users": [{ "name": USER, "acls": [acl] }],
            "declaredTopics": [
                { "name": TOPIC, "partitions": 1, "replicationFactor": 1, "configs": { "retention.ms": "-1" } },
            ],
        }),
        write,
        read,
        read_restorable: Some(read),
        may_gain_fields: false,
        open_work: None,
    }
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let properties = tempfile::NamedTempFile::new()?;
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
    let login = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n\
         sasl.jaas.config={module} required username=\"{ADMIN}\" password=\"{PASSWORD}\";\n"
    );
    std::fs::write(&properties, login)?;
    let (brokers, kafka) = (addresses(&case.endpoints(up)?)?, Kafka::get()?);
    // One request can change only one credential of a user.
    for mechanism in MECHANISMS {
        let arguments = [
            &format!("--bootstrap-server={brokers}"),
            &format!("--command-config={}", properties.path().display()),
            "--alter",
            &format!("--user={USER}"),
            "--add-config",
            &format!("{mechanism}=[password={USER_PASSWORD}]"),
        ];
        kafka.run("org.apache.kafka.tools.ConfigCommand", &arguments)?;
    }
    up.wait("the user may read its topic", DEADLINE, || {
        read(up, case).map(|_| true)
    })?;
    output_for(kcat(up, case, MECHANISMS[0])?.arg("-P"), "one\ntwo\n").map(drop)
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let mut contents = json!({});
    for mechanism in MECHANISMS {
        contents[mechanism] = output(kcat(up, case, mechanism)?.arg("-Ceq"))?.into();
    }
    Ok(contents)
}

/// kcat, logged in as the stored user.
fn kcat(up: &Up, case: &Case, mechanism: &str) -> Result<Command> {
    let mut kcat = Command::new("kcat");
    kcat.args(["-b", &addresses(&case.endpoints(up)?)?, "-t", TOPIC, "-p0"]);
    kcat.args([
        "-Xsecurity.protocol=sasl_plaintext",
        &format!("-Xsasl.mechanism={mechanism}"),
        &format!("-Xsasl.username={USER}"),
        &format!("-Xsasl.password={USER_PASSWORD}"),
    ]);
    Ok(kcat)
}

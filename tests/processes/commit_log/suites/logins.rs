//! OAUTHBEARER and stored SCRAM users, with the Java client and librdkafka against three brokers.

use anyhow::Result;
use quorate_testkit::commit_log::Kafka;
use quorate_testkit::{Authority, certificates};

use super::super::confluent_kafka;
use crate::local_host::LocalHost;
use crate::shell::cached;

#[test]
#[ignore = "it wants Java 17 and Maven: make soak PART=clients/kafka"]
fn clients_log_in_with_tokens_and_as_stored_users() -> Result<()> {
    let script =
        std::fs::canonicalize("../tests/processes/commit_log/suites/applications/logins.py")?;
    let jwt = cached(
        "pyjwt-2.16.0",
        "python3 -m pip install -q --target . 'pyjwt[crypto]==2.16.0'",
    )?;
    let confluent = confluent_kafka()?;
    let kafka = Kafka::get()?.libraries;
    let host = LocalHost::start("CommitLog")?;
    let ca = Authority::new("issuer")?;
    let issuer = ca.secret_with_names("issuer", vec!["127.0.0.1".into()], &[&ca])?;
    for (file, secret) in [
        ("issuer.json", issuer),
        ("brokers.json", certificates("brokers", "demo-clg")?),
    ] {
        std::fs::write(host.folder.path().join(file), secret.to_string())?;
    }
    let [script, jwt, confluent, kafka] =
        [&script, &jwt, &confluent, &kafka].map(|it| it.display());
    let command =
        format!("PYTHONPATH='{jwt}:{confluent}' KAFKA='{kafka}' timeout 600 python3 '{script}'");
    println!("{}", host.sh(&command)?);
    Ok(())
}

//! A job on Apache Kafka, with TLS, client certificates and each SASL mechanism from Secrets.

use anyhow::{Context, Result, ensure};
use quorate_testkit::commit_log::{Brokers, Kafka};
use quorate_testkit::{Authority, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};

const HOST: &str = "127.0.78.10";
const PASSWORD: &str = "first-password";
const ROUND: u32 = 2000;

/// Sessions are short, so that the job outlives several.
const PROPERTIES: &str = "
listeners=PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,A://{host}:9094,B://{host}:9095,C://{host}:9096
advertised.listeners=PLAINTEXT://{host}:9092,A://{host}:9094,B://{host}:9095,C://{host}:9096
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,A:SASL_SSL,B:SASL_SSL,C:SASL_SSL
listener.name.a.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.a.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.b.sasl.enabled.mechanisms=SCRAM-SHA-256
listener.name.b.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.c.sasl.enabled.mechanisms=PLAIN
listener.name.c.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_job=\"first-password\";
listener.name.c.ssl.client.auth=required
connections.max.reauth.ms=10000
ssl.keystore.type=PEM
ssl.truststore.type=PEM
offsets.topic.num.partitions=2
transaction.state.log.num.partitions=2
";

fn start_kafka(host: &LocalHost, certificates: &Value) -> Result<Brokers> {
    let mut properties = PROPERTIES.to_owned();
    for (property, key) in [
        ("keystore.key", "tls.key"),
        ("keystore.certificate.chain", "tls.crt"),
        ("truststore.certificates", "ca.crt"),
    ] {
        let pem = certificates["stringData"][key].as_str().context(key)?;
        properties += &format!("ssl.{property}={}\n", pem.replace('\n', "\\n"));
    }
    let [short, long] = [256, 512]
        .map(|bits| format!("--add-scram=SCRAM-SHA-{bits}=[name=job,password={PASSWORD}]"));
    Kafka::get()?.start_with(
        host.folder.path(),
        1,
        &properties,
        &["--ignore-formatted", &short, &long],
    )
}

fn spec() -> Value {
    let cluster = |port: u16, mechanism: &str, tls: Value| json!({ "bootstrapServers": [format!("{HOST}:{port}")], "tls": tls, "sasl": { "mechanism": mechanism, "secretName": "login" } });
    let table = |name: &str, port: u16, options: &str| {
        format!(
            "CREATE TABLE {name} (n STRING, headers MAP<STRING, BYTES> METADATA) WITH ('connector' = 'kafka', 'topic' = '{name}',
             'properties.bootstrap.servers' = '{HOST}:{port}', 'format' = 'raw', {options});"
        )
    };
    let keyed = "'key.format' = 'raw', 'key.fields' = 'n'";
    let sql = [
        table(
            "numbers",
            9094,
            "'scan.startup.mode' = 'earliest-offset', 'properties.group.id' = 'job'",
        ),
        table("exact", 9095, keyed),
        table(
            "prompt",
            9096,
            "'sink.delivery-guarantee' = 'at-least-once'",
        ),
        "INSERT INTO exact SELECT * FROM numbers; INSERT INTO prompt SELECT * FROM numbers;".into(),
    ];
    json!({
        "replicas": 3, "sql": sql.concat(), "checkpoints": { "intervalMs": 300 },
        "kafka": [
            cluster(9094, "SCRAM-SHA-512", json!({ "caSecretName": "trust" })),
            cluster(9095, "SCRAM-SHA-256", json!({ "caSecretName": "trust" })),
            cluster(9096, "PLAIN", json!({ "caSecretName": "trust", "certificateSecretName": "client" })),
        ],
    })
}

fn set_password(host: &LocalHost, password: &str) -> Result<()> {
    host.apply_document(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login" },
        "stringData": { "username": "job", "password": password },
    }))
}

fn await_problem(host: &LocalHost, text: &str) -> Result<()> {
    host.up.wait(text, DEADLINE, || {
        let status = host.resource()?["status"].to_string();
        ensure!(
            status.contains(text) && !status.contains("-password"),
            "{status}"
        );
        Ok(true)
    })
}

/// Waits until librdkafka reads each number with its header from a topic.
fn await_output(host: &LocalHost, topic: &str, sort: &str, count: u32) -> Result<()> {
    let expected: Vec<_> = (0..count).map(|n| format!("{n} from=test")).collect();
    host.up.wait(topic, DEADLINE, || {
        let read = host.sh(&format!("timeout 20 kcat -b {HOST} -C -t {topic} -eq -X isolation.level=read_committed -f '%s %h\\n' | {sort}"))?;
        ensure!(read.lines().eq(&expected), "{} of {count} records", read.lines().count());
        Ok(true)
    })
}

#[test]
#[ignore = "starts Apache Kafka: make soak PART=processes/stream-processor"]
fn a_job_on_apache_kafka_logs_in_and_publishes_each_record_once() -> Result<()> {
    let host = LocalHost::start("StreamProcessor")?;
    let (authority, stranger) = (Authority::new("kafka")?, Authority::new("stranger")?);
    let issue = |by: &Authority, secret: &str, name: &str| {
        by.secret_with_names(secret, vec![name.into()], &[by])
    };
    let certificates = issue(&authority, "broker", HOST)?;
    let mut brokers = start_kafka(&host, &certificates)?;
    host.apply_document(issue(&authority, "client", "job")?)?;
    host.apply_document(issue(&stranger, "trust", "job")?)?;
    set_password(&host, "wrong-password")?;
    host.apply(spec())?;
    await_problem(&host, "invalid peer certificate")?;
    host.apply_document(issue(&authority, "trust", "job")?)?;
    await_problem(&host, "SASL_AUTHENTICATION_FAILED")?;
    set_password(&host, PASSWORD)?;
    // kcat's producer gives up if a busy broker is slow to create the topic.
    host.up.wait("the topic is created", DEADLINE, || {
        Ok(host
            .sh(&format!("kcat -b {HOST} -L -t numbers"))?
            .matches("leader 0")
            .count()
            == 4)
    })?;

    for (round, codec) in (0..).zip(["none", "gzip", "snappy", "lz4", "zstd"]) {
        let (first, end) = (round * ROUND, (round + 1) * ROUND);
        host.sh(&format!(
            "seq {first} {} | kcat -b {HOST} -P -t numbers -X compression.codec={codec} -H from=test \
             -X enable.idempotence=true -X sticky.partitioning.linger.ms=0",
            end - 1
        ))?;
        match round {
            1 => signal(host.up.members()?[1].pid, Signal::KILL)?,
            3 => {
                drop(brokers);
                brokers = start_kafka(&host, &certificates)?;
            }
            _ => {}
        }
        await_output(&host, "exact", "sort -n", end)?;
    }
    await_output(&host, "prompt", "sort -nu", 5 * ROUND)?;
    host.up.wait("the group has no lag", DEADLINE, || {
        let table = host.sh(&format!("quorate kafka --at {} lag job", brokers.address))?;
        let rows = table.lines().filter(|line| line.starts_with("numbers"));
        ensure!(
            rows.map(|row| row.split_whitespace().nth(4))
                .eq([Some("0"); 4]),
            "{table}"
        );
        Ok(true)
    })
}

//! Follows requests through a cluster of every kind, with a real collector.

use anyhow::{Context, Result, bail, ensure};
use quorate_testkit::stream_processor::COUNTING_SQL;
use serde_json::{Value, json};

use super::collector::{Collector, Span};
use crate::local_host::{DEADLINE, LocalHost};

const SAMPLED: &str = "0af7651916cd43dd8448eb211c80319c";
const UNSAMPLED: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CLIENT_SPAN: &str = "b7ad6b7169203331";

struct Case {
    spec: Value,
    /// Writes `$KEY` through the member at `$IP`.
    script: &'static str,
    spans: &'static [&'static str],
    /// False if a member redirects the client instead, or the trace ends at the first member.
    forwards: bool,
}

fn case(kind: &str) -> Result<Case> {
    let (spec, script, spans): (_, _, &[_]) = match kind {
        "RaftCluster" => (
            json!({}),
            "send -X PUT -d v $IP:7070/kv/$KEY",
            &["PUT /kv/{*key}", "raft.commit", "raft.apply"],
        ),
        "Cache" => (
            json!({ "mode": "Cluster", "shards": 2, "replicas": 1 }),
            "send -X PUT -d v $IP:7070/cache/$KEY",
            &["cache.apply", "cache.commit"],
        ),
        "RateLimiter" => (
            // With `Deny`, a failure to forward is visible to the client.
            json!({ "mode": "Cluster", "replicas": 3, "rules": [
                { "name": "a", "by": ["a"], "limit": 10000, "unit": "Second", "onPartition": "Deny" },
            ] }),
            r#"send --json '{"descriptor": {"a": "'$KEY'"}}' $IP:8081/api/v1/check
               printf '\0\0\0\0\15\12\1d\22\10\12\6\12\1a\22\1b' |
                 send --http2-prior-knowledge -H content-type:application/grpc --data-binary @- \
                 $IP:8081/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"#,
            &[
                "envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit",
                "rate_limiter.apply",
            ],
        ),
        "CommitLog" => (
            json!({ "brokers": 3, "topics": { "partitions": 6 } }),
            r#"[ -e topic ] || { echo a | kcat -b $IP:9092 -t a -P; touch topic; }
               send --json '{"partition": '$KEY', "records": [{"value": "v"}]}' $IP:7070/topics/a/records"#,
            &["commit_log.relay", "commit_log.commit"],
        ),
        "GeoStore" => (
            json!({ "regions": [{ "name": "eu", "members": 3, "replicationFactor": 1 }] }),
            r#"send --json '{"by": 1}' $IP:8082/v1/keys/$KEY/increment"#,
            &[
                "geo_store.coordinate",
                "geo_store.apply",
                "geo_store.commit",
            ],
        ),
        "JobQueue" => (
            json!({ "replicas": 3 }),
            r#"[ -s token ] || quorate get secret demo-job-tenant-default -o 'jsonpath={.data.token}' | base64 -d >token
               send --oauth2-bearer $(cat token) --json '{"command": ["true"]}' $IP:8083/api/v1/jobs"#,
            &["job_queue.forward", "raft.commit", "raft.apply"],
        ),
        "KvStore" => (
            json!({}),
            "send -X PUT -d v $IP:7070/kv/$KEY",
            &["PUT /kv/{*key}", "kv_store.request", "kv_store.execute"],
        ),
        "StreamProcessor" => (
            json!({ "replicas": 1, "sql": COUNTING_SQL, "checkpoints": { "intervalMs": 100 } }),
            "send -X POST $IP:7070/v1/checkpoints",
            &["POST /v1/checkpoints"],
        ),
        _ => bail!("add a traced request for {kind}"),
    };
    Ok(Case {
        spec,
        script,
        spans,
        forwards: !["Cache", "StreamProcessor"].contains(&kind),
    })
}

/// Creates the resource, and sends sampled and unsampled requests through every member.
fn exercise(host: &LocalHost, collector: &Collector, case: &Case) -> Result<()> {
    let mut spec = case.spec.clone();
    spec["tracing"] =
        json!({ "endpoint": collector.endpoint, "sampling": "0%", "caSecretName": "otel" });
    spec["logging"] = json!({ "filter": "info,quorate_server_base::http=debug" });
    host.create(spec)?;
    let members = host.up.members()?;
    for member in members.iter().filter(|it| !it.name.contains("worker")) {
        for (trace, flags) in [(UNSAMPLED, "00"), (SAMPLED, "01")] {
            let script = format!(
                "send() {{ curl -sSf -o /dev/null -m 30 --noproxy '*' \
                 -H traceparent:00-{trace}-{CLIENT_SPAN}-{flags} \"$@\"; }}\n\
                 IP={}; for KEY in 0 1 2 3 4 5; do {}; done",
                member.address, case.script
            );
            host.up.wait("the member serves every key", DEADLINE, || {
                host.sh(&script).map(|_| true)
            })?;
        }
    }
    Ok(())
}

fn check_trace(spans: &[Span], case: &Case) -> Result<()> {
    let trace: Vec<_> = spans.iter().filter(|span| span.trace == SAMPLED).collect();
    for name in case.spans {
        ensure!(
            trace.iter().any(|span| span.name == *name),
            "no span {name}"
        );
    }
    let mut crosses_members = false;
    for span in trace.iter().filter(|span| span.parent != CLIENT_SPAN) {
        let parent = trace.iter().find(|parent| parent.id == span.parent);
        let parent = parent.with_context(|| format!("{span:?} has no parent"))?;
        crosses_members |= parent.instance != span.instance;
    }
    ensure!(
        crosses_members || !case.forwards,
        "no span has its parent on another member"
    );
    ensure!(spans.iter().all(|span| span.trace != UNSAMPLED));
    Ok(())
}

#[test]
#[ignore = "it builds the OpenTelemetry Collector with Go: make soak PART=processes/telemetry"]
fn a_request_gives_one_trace_in_every_kind() -> Result<()> {
    for kind in quorate_plan::stateful_kinds() {
        let mut host = LocalHost::start(&kind.names().kind)?;
        let (collector, case) = (Collector::start(&host)?, case(host.kind)?);
        let ca = host.folder.path().join("ca.crt").display().to_string();
        host.up.env = vec![
            ("OTEL_EXPORTER_OTLP_ENDPOINT", collector.endpoint.clone()),
            ("OTEL_EXPORTER_OTLP_CERTIFICATE", ca),
            ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip".into()),
        ];
        host.restart()?;
        exercise(&host, &collector, &case).context(host.kind)?;
        let reconcile = format!("reconcile {}", host.kind);
        host.up.wait(
            &format!("the traces of {} are complete", host.kind),
            DEADLINE,
            || {
                let spans = collector.spans()?;
                check_trace(&spans, &case)?;
                Ok(spans.iter().any(|span| span.name == reconcile))
            },
        )?;
        let log = host.up.run(&["logs", &host.up.members()?[0].name])?;
        ensure!(log.contains(&format!("trace_id={SAMPLED}")), "{log}");
        println!("{}: {} spans", host.kind, collector.spans()?.len());
    }
    Ok(())
}

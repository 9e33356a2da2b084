//! The HTTP API, and `quorate stream run` without brokers.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::local_host::{DEADLINE, LocalHost};

const NUMBERS: &str = "CREATE TABLE numbers (n INT) WITH (
  'connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '4');";
const TOP: &str = "CREATE TABLE best (label STRING, odd INT, n INT) WITH ('connector' = 'blackhole');
INSERT INTO best SELECT label, odd, n FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY label, odd ORDER BY n DESC) AS place
  FROM (SELECT IF(n > 0, 'a b&é', '') AS label, MOD(n, 2) AS odd, n FROM numbers)) WHERE place <= 2;";

#[test]
fn the_api_serves_lookups_and_explains_mistakes() -> Result<()> {
    quorate_requirements::require!(PIP);
    let host = LocalHost::start("StreamProcessor")?;
    host.create(json!({ "replicas": 1, "sql": format!("{NUMBERS}{TOP}") }))?;
    let url = host.endpoints()?.remove(0);
    let send = |method: &str, path: &str| {
        host.sh(&format!(
            "curl -sS -X {method} -w ' %{{http_code}}' '{url}{path}'"
        ))
    };
    host.up.wait("the job finishes", DEADLINE, || {
        Ok(send("GET", "/v1/job")?.contains("Finished"))
    })?;
    let lookup = |query: &str| format!("/v1/state/best.top-n?key=a%20b%26%C3%A9{query}");
    for (method, path, status, expected) in [
        (
            "GET",
            "/v1/state",
            "200",
            r#"{"id":"best.top-n","key":[{"name":"label","type":"STRING"},"#,
        ),
        ("GET", &lookup("&key=1"), "200", r#""n":1"#),
        (
            "GET",
            &lookup("&key=1&limit=1"),
            "200",
            r#""truncated":true"#,
        ),
        (
            "GET",
            &lookup("&key=1&limit=2"),
            "200",
            r#""truncated":false"#,
        ),
        ("GET", &lookup("&key=7"), "200", r#""rows":[]"#),
        ("GET", &lookup(""), "400", "key"),
        ("GET", &lookup("&key=x"), "400", "INT"),
        ("GET", &lookup("&key=%FF"), "400", "UTF-8"),
        ("GET", &lookup("&key=1&limit=0"), "400", "1 to 10000"),
        ("GET", "/v1/state/other", "404", "other"),
        ("GET", "/v1/checkpoints", "405", "GET"),
        ("POST", "/v1/checkpoints", "200", "epoch"),
        ("POST", "/v1/rebalance", "202", r#"{"movingKeyGroups":0}"#),
        ("POST", "/v1/watermark/lower?afterMs=x", "400", "afterMs"),
    ] {
        let response = send(method, path)?;
        ensure!(
            response.ends_with(status) && response.contains(expected),
            "{method} {path}: {response}"
        );
    }
    let metrics = host.sh(&format!(
        "curl -fsS http://{}:7073/metrics",
        host.up.members()?[0].address
    ))?;
    for line in [
        "records_in_total 4",
        "key_groups 128",
        r#"requests_total{class="control"} 2"#,
        r#"request_failures_total{class="lookup"} 0"#,
    ] {
        ensure!(
            metrics.contains(&format!("\nquorate_stream_processor_{line}\n")),
            "{line}"
        );
    }

    let lowered = host.sh("quorate stream lower-watermark --after '2026-01-31 12:00'")?;
    ensure!(
        lowered.contains("later than 2026-01-31 12:00:00"),
        "{lowered}"
    );

    let script = |query: &str| {
        std::fs::write(
            host.folder.path().join("job.sql"),
            format!("{NUMBERS}\n{query}"),
        )
    };
    script("SELECT COUNT(*) AS c FROM numbers WHERE n < 3")?;
    let printed = host.sh("timeout 60 quorate stream run job.sql")?;
    ensure!(
        printed == "+I {\"c\":1}\n-U {\"c\":1}\n+U {\"c\":2}",
        "{printed}"
    );
    script("SELECT m FROM numbers")?;
    host.fails("quorate stream run job.sql", "line 3, column 8")?;
    script("SELECT 1 / (n - 2) FROM numbers")?;
    host.fails("quorate stream run job.sql", "by zero")
}

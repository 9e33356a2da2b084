//! A real OpenTelemetry Collector that serves OTLP over https and prints the spans.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command};

use anyhow::Result;
use quorate_testkit::Authority;
use serde_json::json;

use crate::local_host::{DEADLINE, LocalHost};
use crate::shell::cached;

pub struct Collector {
    pub endpoint: String,
    log: PathBuf,
    process: Child,
}

#[derive(Clone, Debug, Default)]
pub struct Span {
    pub instance: String,
    pub trace: String,
    pub parent: String,
    pub id: String,
    pub name: String,
}

impl Collector {
    /// Starts it. Its CA is in the Secret `otel` and in the host's file `ca.crt`.
    pub fn start(host: &LocalHost) -> Result<Self> {
        let build = format!(
            "cat >builder.yaml <<'END'\n{}END\n\
             go run go.opentelemetry.io/collector/cmd/builder@v0.166.0 --config builder.yaml",
            include_str!("builder.yaml")
        );
        let program = cached("otelcol-0.166.0", &build)?.join("otelcol");
        let (folder, issuer) = (host.folder.path(), Authority::new("otel")?);
        let secret = issuer.secret_with_names("otel", vec!["127.0.0.1".into()], &[&issuer])?;
        for (name, pem) in secret["stringData"].as_object().unwrap() {
            fs::write(folder.join(name), pem.as_str().unwrap())?;
        }
        host.apply_document(secret)?;
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let tls = json!({ "cert_file": "tls.crt", "key_file": "tls.key" });
        let config = json!({
            "receivers": { "otlp": { "protocols": { "http": { "endpoint": address, "tls": tls } } } },
            "exporters": { "debug": { "verbosity": "detailed" } },
            "service": {
                "telemetry": { "metrics": { "level": "none" }, "logs": { "sampling": { "enabled": false } } },
                "pipelines": { "traces": { "receivers": ["otlp"], "exporters": ["debug"] } },
            },
        });
        fs::write(folder.join("otel.yaml"), config.to_string())?;
        let log = folder.join("otel.log");
        let process = Command::new(program)
            .arg("--config=otel.yaml")
            .current_dir(folder)
            .stderr(File::create(&log)?)
            .spawn()?;
        let collector = Self {
            endpoint: format!("https://{address}"),
            log,
            process,
        };
        host.up.wait("the collector starts", DEADLINE, || {
            let log = fs::read_to_string(&collector.log)?;
            anyhow::ensure!(log.contains("Everything is ready"), "{log}");
            Ok(true)
        })?;
        Ok(collector)
    }

    /// The spans that it has received.
    pub fn spans(&self) -> Result<Vec<Span>> {
        let (mut spans, mut span) = (Vec::new(), Span::default());
        let log = fs::read_to_string(&self.log)?;
        for (key, value) in log.lines().filter_map(|line| line.split_once(':')) {
            let value = value.trim().to_owned();
            match key.trim() {
                "-> service.instance.id" => span.instance = value,
                "Trace ID" => span.trace = value,
                "Parent ID" => span.parent = value,
                "ID" => span.id = value,
                "Name" => span.name = value,
                "Kind" => spans.push(span.clone()),
                _ => {}
            }
        }
        Ok(spans)
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

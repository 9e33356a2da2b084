//! Alertmanager with the shipped configuration, and the webhook that records its notifications.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

use super::process::{Background, tethered};
use crate::cluster::wait;
use crate::install::path;

pub const ADDRESS: &str = "127.0.0.1:19093";

/// One request to the webhook.
#[derive(Clone, Debug, Deserialize)]
pub struct Notification {
    pub receiver: String,
    pub alerts: Vec<Alert>,
    #[serde(skip_deserializing, default = "Timestamp::now")]
    pub received: Timestamp,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Alert {
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    pub starts_at: Timestamp,
}

impl Alert {
    pub fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", String::as_str)
    }

    pub fn annotation(&self, name: &str) -> &str {
        self.annotations.get(name).map_or("", String::as_str)
    }
}

impl Notification {
    /// Whether it has an alert of a resource in this namespace.
    pub fn is_about(&self, namespace: &str) -> bool {
        let infix = format!(" {namespace}/");
        let mut alerts = self.alerts.iter();
        alerts.any(|it| it.label("resource").contains(&infix))
    }

    pub fn is_page(&self) -> bool {
        self.alerts.iter().any(|it| it.label("severity") == "page")
    }

    pub fn has(&self, alert: &str) -> bool {
        self.alerts.iter().any(|it| it.label("alertname") == alert)
    }
}

impl std::fmt::Display for Notification {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "to {} at {:.0}:", self.receiver, self.received)?;
        for alert in &self.alerts {
            let name = alert.label("alertname");
            let summary = alert.annotation("summary");
            write!(f, " [{name} since {:.0}: {summary}]", alert.starts_at)?;
        }
        Ok(())
    }
}

pub struct Alertmanager {
    _process: Background,
    received: Arc<Mutex<Vec<Notification>>>,
}

impl Alertmanager {
    /// The only change to the shipped configuration is that every receiver gets the webhook.
    pub fn start(program: &Path, folder: &Path) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let url = format!("http://{}", listener.local_addr()?);
        let shipped = std::fs::read_to_string(path("slo/alertmanager.yml"))?;
        let mut config: Value = serde_saphyr::from_str(&shipped)?;
        for receiver in config["receivers"].as_array_mut().context("no receivers")? {
            receiver["webhook_configs"] = json!([{ "url": url, "send_resolved": false }]);
        }
        let file = folder.join("alertmanager.json");
        std::fs::write(&file, config.to_string())?;

        let received = Arc::<Mutex<Vec<Notification>>>::default();
        let recorded = Arc::clone(&received);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let notification = receive(&stream).expect("Alertmanager sends a notification");
                println!("notification {notification}");
                recorded.lock().unwrap().push(notification);
            }
        });
        let mut command = tethered(program);
        command.arg("--config.file").arg(file);
        command.args(["--web.listen-address", ADDRESS]);
        let process = Background::start(&mut command, &folder.join("alertmanager.log"))?;
        wait("Alertmanager listens", || {
            Ok(Some(TcpStream::connect(ADDRESS)?))
        })?;
        Ok(Self {
            _process: process,
            received,
        })
    }

    /// All notifications so far, oldest first.
    pub fn notifications(&self) -> Vec<Notification> {
        self.received.lock().unwrap().clone()
    }
}

fn receive(mut stream: &TcpStream) -> Result<Notification> {
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    loop {
        let mut line = String::new();
        ensure!(reader.read_line(&mut line)? > 0, "an incomplete request");
        if line == "\r\n" {
            break;
        }
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse()?;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    stream.write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")?;
    Ok(serde_json::from_slice(&body)?)
}

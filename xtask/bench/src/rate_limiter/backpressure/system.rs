//! The overload protections that the backpressure benchmark compares.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use clap::ValueEnum;
use quorate_kind_clients::rate_limiter::{Address, Protection, http_filter};
use quorate_net_client::http::{Client, request};
use quorate_testkit::{Member, Up};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::timeout;

use crate::rate_limiter::start_cluster;

/// The path of the top priority.
pub const TOP: &str = "/top";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum System {
    Ours,
    AdaptiveConcurrency,
    AdmissionControl,
    Unprotected,
}

impl System {
    /// Envoy's own filter, with only its required fields set.
    pub fn builtin_filter(self) -> Option<Value> {
        match self {
            Self::Ours | Self::Unprotected => None,
            Self::AdaptiveConcurrency => {
                let config = json!({ "gradient_controller_config": {
                    "concurrency_limit_params": { "concurrency_update_interval": "0.1s" },
                    "min_rtt_calc_params": { "interval": "60s" },
                } });
                Some(http_filter(
                    "adaptive_concurrency",
                    "AdaptiveConcurrency",
                    config,
                ))
            }
            Self::AdmissionControl => Some(http_filter(
                "admission_control",
                "AdmissionControl",
                json!({ "success_criteria": {} }),
            )),
        }
    }
}

/// Three members that protect one service, with two priorities and otherwise the defaults.
pub struct Limiter {
    pub members: Vec<Member>,
    pub protection: Protection,
    client: Client,
    _up: Up,
    _folder: TempDir,
}

impl Limiter {
    pub fn start(binaries: &Path) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let top = json!({ "name": "top", "when": [{ "key": "path", "prefix": TOP }] });
        let spec = json!({ "rules": [], "backpressure": { "services": [{ "name": "bench", "priorities": [top] }] } });
        let (up, members) = start_cluster(binaries, folder.path(), spec)?;
        Ok(Self {
            members,
            protection: Protection::new(&up.get("ratelimiters", "bench")?, None)?,
            client: Client::new(None, 1)?,
            _up: up,
            _folder: folder,
        })
    }

    pub fn addresses(&self) -> Vec<Address> {
        self.members
            .iter()
            .map(|it| SocketAddr::new(it.address, 8081).into())
            .collect()
    }

    /// Each member's view of the service. It is `null` for a member that does not respond.
    pub async fn views(&self) -> Result<Vec<Value>> {
        let mut views = Vec::new();
        for member in &self.members {
            let url = format!("http://{}:8081/api/v1/services", member.address);
            let response = self.client.send(request("GET", &url, &[], Bytes::new())?);
            views.push(match timeout(Duration::from_millis(300), response).await {
                Ok(Ok(response)) => {
                    serde_json::from_slice::<Value>(response.body())?["services"][0].take()
                }
                _ => Value::Null,
            });
        }
        Ok(views)
    }
}

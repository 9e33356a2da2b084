//! Serves each `healthCheckNodePort`, which tells a load balancer whether this node has endpoints.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;

use axum::{Json, Router};
use http::StatusCode;
use quorate_net_policy::Name;
use serde_json::json;
use tokio::sync::watch;

use crate::rules::HealthCheck;

/// The number of local endpoints, by Service and port. Dropping a sender stops its server.
#[derive(Default)]
pub struct HealthServers {
    servers: BTreeMap<(Name, u16), watch::Sender<usize>>,
    checks: BTreeMap<Name, HealthCheck>,
}

impl HealthServers {
    /// With `retry`, ports that could not be bound are tried again.
    pub fn update(&mut self, checks: &BTreeMap<Name, HealthCheck>, retry: bool) {
        if !retry && self.checks == *checks {
            return;
        }
        self.checks = checks.clone();
        let mut old = std::mem::take(&mut self.servers);
        for (service, check) in checks {
            let key = (service.clone(), check.port);
            match old.remove(&key).map_or_else(|| start(service, check), Ok) {
                Ok(server) => {
                    server.send_replace(check.local_endpoints);
                    self.servers.insert(key, server);
                }
                Err(error) => {
                    let port = check.port;
                    tracing::error!(
                        "cannot serve the health check of {service} on {port}: {error}"
                    );
                }
            }
        }
    }
}

fn start(service: &Name, check: &HealthCheck) -> io::Result<watch::Sender<usize>> {
    let listener = std::net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, check.port))?;
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let (sender, count) = watch::channel(check.local_endpoints);
    let mut changes = count.clone();
    let service = json!({ "namespace": service.namespace, "name": service.name });
    let respond = move || {
        let count = *count.borrow();
        let status = match count {
            0 => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::OK,
        };
        let weight = [("x-load-balancing-endpoint-weight", count.to_string())];
        let body = Json(json!({ "service": service, "localEndpoints": count }));
        std::future::ready((status, weight, body))
    };
    let dropped = async move { while changes.changed().await.is_ok() {} };
    let server = axum::serve(listener, Router::new().fallback(respond));
    tokio::spawn(server.with_graceful_shutdown(dropped).into_future());
    Ok(sender)
}

//! What `quorate up` runs in place of kube-proxy, for the Services that ask for it: a loopback
//! address whose connections go to a Ready pod.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_plan::{ANY_PORT, LOCAL_PROXY, proxy_address, proxy_port};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::application::{assigned_port, free_port};
use crate::node::Node;
use crate::store::ObjectKey;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay after a failed accept, as when file descriptors are exhausted.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The task of each listener. Dropping it closes the listener and its connections.
#[derive(Default)]
pub(crate) struct ServiceProxies(BTreeMap<(ObjectKey, SocketAddr), JoinSet<()>>);

impl ServiceProxies {
    /// Starts and stops listeners to match the Services. Returns whether all of them listen.
    pub fn sync(&mut self, node: &Arc<Node>) -> bool {
        let mut is_synced = true;
        let mut previous = std::mem::take(self);
        let is_proxied = |it: &Value| it["metadata"]["annotations"][LOCAL_PROXY].is_string();
        for service in node.store.filter("services", None, is_proxied) {
            if let Err(error) = self.listen(node, &service, &mut previous) {
                let name = &service["metadata"]["name"];
                node.notify_once(format!("cannot serve the Service {name}: {error}"));
                is_synced = false;
            }
        }
        is_synced
    }

    fn listen(
        &mut self,
        node: &Arc<Node>,
        service: &Value,
        previous: &mut Self,
    ) -> anyhow::Result<()> {
        let key = ObjectKey::of("services", service)?;
        let ip = match proxy_address(service).filter(|ip| node.has_address(ip)) {
            Some(ip) => ip.parse()?,
            None => assign_address(node, &key)?,
        };
        let ports = if service["metadata"]["annotations"][LOCAL_PROXY] == ANY_PORT {
            vec![previous.choose_port(node, &key, ip, proxy_port(service))?]
        } else {
            let ports = service["spec"]["ports"].as_array().into_iter().flatten();
            ports
                .filter_map(|it| u16::try_from(it["port"].as_u64()?).ok())
                .collect()
        };
        for port in ports {
            let address = SocketAddr::from((ip, port));
            let id = (key.clone(), address);
            let mut task = previous.0.remove(&id).unwrap_or_default();
            if task.is_empty() {
                let listener = std::net::TcpListener::bind(address)?;
                listener.set_nonblocking(true)?;
                let listener = TcpListener::from_std(listener)?;
                task.spawn(serve(listener, Arc::clone(node), key.clone()));
            }
            self.0.insert(id, task);
        }
        Ok(())
    }

    /// Keeps the reported port, unless another program took it while `up` was not running.
    fn choose_port(
        &self,
        node: &Node,
        key: &ObjectKey,
        ip: Ipv4Addr,
        reported: Option<u16>,
    ) -> anyhow::Result<u16> {
        if let Some(port) = reported
            && self
                .0
                .contains_key(&(key.clone(), SocketAddr::from((ip, port))))
        {
            return Ok(port);
        }
        let port = free_port(reported, ip, &node.store.list_as("pods", None))?;
        node.store.edit(key, None, None, |service| {
            let ingress = json!({ "ip": ip, "ports": [{ "port": port, "protocol": "TCP" }] });
            service["status"] = json!({ "loadBalancer": { "ingress": [ingress] } });
        })?;
        Ok(port)
    }
}

fn assign_address(node: &Node, key: &ObjectKey) -> anyhow::Result<Ipv4Addr> {
    let ip = node.assign_address(&key.namespace, &key.name)?;
    node.store.edit(key, None, None, |service| {
        service["status"] = json!({ "loadBalancer": { "ingress": [{ "ip": ip }] } });
    })?;
    Ok(ip)
}

async fn serve(listener: TcpListener, node: Arc<Node>, service: ObjectKey) {
    let mut connections = JoinSet::new();
    for turn in 0..=usize::MAX {
        match listener.accept().await {
            Ok((client, _)) => {
                connections.spawn(relay(client, Arc::clone(&node), service.clone(), turn));
            }
            Err(error) => {
                node.notify_once(format!("Service {}: cannot accept: {error}", service.name));
                sleep(ACCEPT_BACKOFF).await;
            }
        }
        // A client learns of an error by its closed connection.
        while connections.try_join_next().is_some() {}
    }
}

/// The Service's Ready pods, in round-robin order. Members listen on the `port` of the Service.
fn backends(node: &Node, service: &ObjectKey, port: u16, turn: usize) -> Vec<SocketAddr> {
    let selector = node
        .store
        .read(service, |it| it["spec"]["selector"].clone());
    let Some(Value::Object(selector)) = selector else {
        return Vec::new();
    };
    let mut ready: Vec<SocketAddr> = node.store.select("pods", Some(&service.namespace), |pod| {
        let labels = &pod["metadata"]["labels"];
        let serves = selector.iter().all(|(key, value)| labels[key] == *value)
            && pod["metadata"]["deletionTimestamp"].is_null()
            && pod["status"]["containerStatuses"][0]["ready"] == true;
        let ip = pod["status"]["podIP"].as_str().filter(|_| serves)?;
        Some(SocketAddr::new(
            ip.parse().ok()?,
            assigned_port(pod).unwrap_or(port),
        ))
    });
    let first = turn % ready.len().max(1);
    ready.rotate_left(first);
    ready
}

/// Relays to the first pod that accepts.
async fn relay(
    mut client: TcpStream,
    node: Arc<Node>,
    service: ObjectKey,
    turn: usize,
) -> io::Result<()> {
    for backend in backends(&node, &service, client.local_addr()?.port(), turn) {
        let Some(_open) = node.connections.open(backend.ip()) else {
            continue;
        };
        if let Ok(Ok(mut pod)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(backend)).await {
            client.set_nodelay(true)?;
            pod.set_nodelay(true)?;
            return tokio::io::copy_bidirectional(&mut client, &mut pod)
                .await
                .map(drop);
        }
    }
    Err(io::ErrorKind::ConnectionRefused.into())
}

//! What `quorate up` runs in place of kube-proxy, for the Services that ask for it: a loopback
//! address whose connections go to a Ready pod.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_plan::{LOCAL_PROXY, proxy_address};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::node::Node;
use crate::store::ObjectKey;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay after a failed accept, as when file descriptors are exhausted.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The task of each listener. Dropping it closes the listener and its connections.
#[derive(Default)]
pub(crate) struct ServiceProxies(BTreeMap<(ObjectKey, SocketAddr), JoinSet<()>>);

impl ServiceProxies {
    /// Starts and stops listeners to match the Services.
    pub fn sync(&mut self, node: &Arc<Node>) {
        let mut previous = std::mem::take(self);
        let is_proxied = |it: &Value| it["metadata"]["annotations"][LOCAL_PROXY] == "true";
        for service in node.store.filter("services", None, is_proxied) {
            if let Err(error) = self.listen(node, &service, &mut previous) {
                let name = &service["metadata"]["name"];
                node.notify_once(format!("cannot serve the Service {name}: {error}"));
            }
        }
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
        let ports = service["spec"]["ports"].as_array().into_iter().flatten();
        for port in ports.filter_map(|port| port["port"].as_u64()) {
            let address = SocketAddr::from((ip, u16::try_from(port)?));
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
    for turn in 0.. {
        match listener.accept().await {
            Ok((client, _)) => {
                drop(connections.spawn(relay(client, backends(&node, &service, turn))))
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

/// The Service's Ready pods, in round-robin order.
fn backends(node: &Node, service: &ObjectKey, turn: usize) -> Vec<Ipv4Addr> {
    let selector = node
        .store
        .read(service, |it| it["spec"]["selector"].clone());
    let Some(Value::Object(selector)) = selector else {
        return Vec::new();
    };
    let mut ready: Vec<Ipv4Addr> = node.store.select("pods", Some(&service.namespace), |pod| {
        let labels = &pod["metadata"]["labels"];
        let serves = selector.iter().all(|(key, value)| labels[key] == *value)
            && pod["metadata"]["deletionTimestamp"].is_null()
            && pod["status"]["containerStatuses"][0]["ready"] == true;
        pod["status"]["podIP"]
            .as_str()
            .filter(|_| serves)?
            .parse()
            .ok()
    });
    let first = turn % ready.len().max(1);
    ready.rotate_left(first);
    ready
}

/// Relays to the first pod that accepts. Members listen on the port numbers of their Service.
async fn relay(mut client: TcpStream, backends: Vec<Ipv4Addr>) -> io::Result<()> {
    let port = client.local_addr()?.port();
    for ip in backends {
        if let Ok(Ok(mut pod)) = timeout(CONNECT_TIMEOUT, TcpStream::connect((ip, port))).await {
            client.set_nodelay(true)?;
            pod.set_nodelay(true)?;
            return tokio::io::copy_bidirectional(&mut client, &mut pod)
                .await
                .map(drop);
        }
    }
    Err(io::ErrorKind::ConnectionRefused.into())
}

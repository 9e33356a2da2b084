//! Sends a worker's requests to brokers and schema registries, and returns the replies to it.

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::{Context, Result};
use quorate_kafka_driver::{Driver, Login, Pool, Security, TlsConfig, tcp_stream};
use quorate_server_base::auth::OverlapFile;
use quorate_server_base::dial::Dialler;
use quorate_server_base::resolve::Resolver;
use quorate_stream_processor_core::Input;
use quorate_stream_processor_operators::formats::SchemaRequest;

use crate::handle::Handle;
use crate::outbound::{self, CONNECT_TIMEOUT, Outbound};
use crate::registry;

pub struct Clients {
    pub kafka: Driver,
    outbound: Arc<Outbound>,
    worker: Handle,
}

impl Clients {
    /// `connections` is the setting of that name. Requires a tokio runtime.
    pub fn new(
        connections: &str,
        overlap: OverlapFile,
        from: IpAddr,
        resolver: Arc<Resolver>,
        worker: Handle,
    ) -> Result<Self> {
        let outbound = Arc::new(Outbound {
            connections: serde_json::from_str(connections).context("connections")?,
            overlap,
            dialler: Dialler {
                from,
                resolver,
                tls: None,
                timeout: CONNECT_TIMEOUT,
            },
        });
        let (secrets, sockets, replies) =
            (Arc::clone(&outbound), Arc::clone(&outbound), worker.clone());
        let runtime = tokio::runtime::Handle::current();
        let pool = Pool::new(move |servers| {
            security(&secrets, servers).map_err(|error| format!("{error:#}"))
        })
        .with_dialer(Box::new(move |address, timeout| {
            let (sockets, address) = (Arc::clone(&sockets), address.to_owned());
            // A task fails when the runtime shuts down, whereas a timer on this thread panics.
            let task = runtime.spawn(async move { sockets.connect(&address).await?.into_std() });
            tcp_stream(runtime.block_on(task)??, timeout)
        }));
        Ok(Self {
            kafka: Driver::new(pool, move |reply| replies.input(Input::Kafka(reply))),
            outbound,
            worker,
        })
    }

    pub fn resolve_schema(&self, request: SchemaRequest) {
        let (outbound, worker) = (Arc::clone(&self.outbound), self.worker.clone());
        tokio::spawn(async move {
            worker.input(Input::Schema(registry::resolve(&outbound, request).await))
        });
    }
}

fn security(outbound: &Outbound, bootstrap_servers: &str) -> Result<Security> {
    let mut security = Security {
        tls: None,
        login: None,
    };
    let Some(connection) = outbound::find(
        &outbound.connections.kafka,
        &Vec::from_iter(bootstrap_servers.split(',')),
    ) else {
        return Ok(security);
    };
    if connection.tls || connection.tls_dir.is_some() {
        security.tls = Some(TlsConfig::from_rustls(
            outbound::tls_config(connection.tls_dir.as_deref())?,
            None,
        ));
    }
    if let Some((user, password)) = outbound::login(connection, &outbound.overlap)? {
        let mechanism = connection
            .sasl_mechanism
            .as_deref()
            .context("the credentials name no SASL mechanism")?;
        security.login = Some(Login {
            mechanism: mechanism.parse().map_err(anyhow::Error::msg)?,
            user,
            password,
        });
    }
    Ok(security)
}

//! Reads the address that the broker advertises on its external listener from a file, which the operator keeps current.

use std::io::ErrorKind;

use anyhow::{Context, Result};
use quorate_commit_log_core::cluster::ExternalAddress;
use quorate_server_base::reload::reload;
use serde::Deserialize;

use crate::data::BrokerHandle;

use crate::settings::MemberSettings;

#[derive(Deserialize)]
struct Entry {
    broker: i32,
    host: Option<String>,
    port: u16,
}

/// Passes every new address on to the broker. While the file has none, the last one stays.
pub fn follow(settings: &MemberSettings, broker: BrokerHandle) -> Result<()> {
    let (Some(_), Some(file)) = (
        settings.external_port,
        settings.external_addresses_file.clone(),
    ) else {
        return Ok(());
    };
    let (id, node_ip) = (
        settings.broker_id(),
        settings.node_ip.unwrap_or(settings.common.bind_address),
    );
    let read = move || match std::fs::read(&file) {
        // When the listener is removed, the file disappears before the broker is restarted.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(b"[]".to_vec()),
        read => read
            .with_context(|| format!("external-addresses-file: {} cannot be read", file.display())),
    };
    let mut latest = reload(read, move |json| {
        let entries: Vec<Entry> = serde_json::from_slice(json)
            .context("external-addresses-file: it must be a JSON list of {broker, host, port}")?;
        let own = entries.into_iter().find(|entry| entry.broker == id);
        Ok(own.map(|entry| ExternalAddress {
            host: entry.host.unwrap_or_else(|| node_ip.to_string()),
            port: entry.port.into(),
        }))
    })?;
    latest.mark_changed();
    tokio::spawn(async move {
        while latest.changed().await.is_ok() {
            let Some(address) = latest.borrow().clone() else {
                continue;
            };
            tracing::info!(address.host, address.port, "loaded the external address");
            broker
                .run(|broker| broker.set_external_address(address))
                .await;
        }
    });
    Ok(())
}

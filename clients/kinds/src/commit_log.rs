//! A blocking Kafka client for CommitLog.

pub mod client;
pub mod fetch;
pub mod offset_reset;
pub mod producer;
pub mod replay;
#[cfg(test)]
mod tests;
pub mod tls;
mod transport;

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use quorate_resource_client::Access;
use serde_json::Value;

use crate::discovery::PortForwards;
use client::Client;
use tls::TlsConfig;

/// A client of a resource's brokers, with its CA. It blocks, so use it in `spawn_blocking`.
pub async fn client_of(access: &Access) -> Result<Client> {
    let forwards = PortForwards::of(access).await?;
    let anchor = access.trust_anchor().await?;
    let trust = anchor
        .map(|it| TlsConfig::new(&it.pem, Some(it.name)))
        .transpose()?;
    let Some(forwards) = forwards else {
        return Ok(Client::new(endpoints(access.resource())?, trust));
    };
    let client = Client::new(forwards.addresses().collect(), trust);
    Ok(client.with_dialer(Arc::new(forwards)))
}

/// A SASL user and its password from the users Secret, or `None` if the brokers have no such
/// Secret. The default user is the first super user with a password.
pub async fn login(access: &Access, user: Option<&str>) -> Result<Option<(String, String)>> {
    let auth = access.auth();
    let Some(name) = auth["usersSecretName"].as_str() else {
        ensure!(
            user.is_none(),
            "this CommitLog has no users with passwords: omit --user"
        );
        return Ok(None);
    };
    let passwords = access.secret(name).await?;
    let principals = auth["superUsers"].as_array().into_iter().flatten();
    let mut super_users = principals.filter_map(|it| it.as_str()?.strip_prefix("User:"));
    let user = user
        .or_else(|| super_users.find(|it| passwords.contains_key(*it)))
        .with_context(|| format!("Secret {name} has no super user; select a user with --user"))?;
    let password = passwords
        .get(user)
        .with_context(|| format!("Secret {name} has no user {user}"))?;
    let password = str::from_utf8(password).context("the password is not UTF-8")?;
    // Brokers ignore a password's trailing newlines.
    Ok(Some((
        user.into(),
        password.trim_end_matches(['\r', '\n']).into(),
    )))
}

/// The `HOST:PORT` of each broker in the status of a resource.
pub fn endpoints(resource: &Value) -> Result<Vec<String>> {
    let endpoints = resource["status"]["endpoints"]["client"].as_array();
    let endpoints = endpoints.filter(|endpoints| !endpoints.is_empty());
    let endpoints = endpoints.context("no broker serves clients yet")?;
    let addresses = endpoints.iter().map(|endpoint| {
        let address = endpoint.as_str().and_then(|one| one.split_once("://"));
        let address = address.map(|(_, address)| address.to_owned());
        address.with_context(|| format!("{endpoint} is not a valid address"))
    });
    addresses.collect()
}

//! Renders the CommitLog settings into the configuration file that the operator mounts into each pod.

use std::fmt::Write as _;

use quorate_wire::commit_log::LIMITS;
use serde_json::json;

use super::ValidCommitLog;
use super::constants::EXTERNAL_PORT;
use crate::common::auth::{CLIENT_CA_VOLUME, USERS_VOLUME};
use crate::pool::Secret;

/// The broker count written for every cluster. It is constant, so that scaling restarts no broker.
const SEVERAL: i32 = 3;
const USERS_DIR: &str = "/etc/quorate-users";
const CLIENT_CA_DIR: &str = "/etc/quorate-client-ca";

/// The Secrets of `spec.auth`.
pub(super) fn secrets(valid: &ValidCommitLog) -> Vec<Secret> {
    let named = valid.auth.iter().flat_map(|auth| {
        [
            (USERS_VOLUME, &auth.users_secret_name, USERS_DIR),
            (CLIENT_CA_VOLUME, &auth.client_ca_secret_name, CLIENT_CA_DIR),
        ]
    });
    named
        .filter_map(|(volume, name, path)| {
            Some(Secret {
                volume,
                name: name.clone()?,
                path,
            })
        })
        .collect()
}

/// The variables that name the mounted Secrets.
pub(super) fn secret_variables(
    valid: &ValidCommitLog,
) -> impl Iterator<Item = (&'static str, String)> {
    secrets(valid).into_iter().map(|secret| match secret.path {
        USERS_DIR => ("QUORATE_USERS_DIR", USERS_DIR.into()),
        dir => ("QUORATE_CLIENT_CA_FILE", format!("{dir}/ca.crt")),
    })
}

/// The kind-specific lines: cluster mode and the limits.
pub(super) fn lines(valid: &ValidCommitLog) -> String {
    let numbers = json!({ "topics": *valid.topics, "limits": *valid.limits });
    let mut others = match valid.is_cluster() {
        true => format!("brokers: {SEVERAL}\n"),
        false => String::new(),
    };
    if valid.topics.auto_create == Some(false) {
        others.push_str("autoCreateTopics: false\n");
    }
    if valid.rebalance.automatic == Some(false) {
        others.push_str("rebalance: false\n");
    }
    if let Some(rate) = valid.rebalance.bytes_per_second {
        let _ = writeln!(others, "rebalanceBytesPerSecond: {rate}");
    }
    if let Some(series) = valid.limits.max_offset_series {
        let _ = writeln!(others, "maxOffsetSeries: {series}");
    }
    if valid.external_listener.is_some() {
        let _ = writeln!(others, "externalPort: {}", EXTERNAL_PORT.number);
    }
    if let Some(auth) = &valid.auth {
        let _ = writeln!(others, "superUsers: {}", json!(auth.super_users.join(";")));
        let _ = writeln!(
            others,
            "allowEveryoneIfNoAclFound: {}",
            auth.allow_everyone_if_no_acl_found
        );
    }
    LIMITS.iter().fold(others, |mut file, limit| {
        let (key, number) = (limit.key(), &numbers[limit.block()][limit.key()]);
        let _ = writeln!(file, "{key}: {number}");
        file
    })
}

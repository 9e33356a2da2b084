//! `spec.commitLog`: the addresses, CA and login of the CommitLog that a processor names.

use quorate_api::stream_processor::{CommitLogReference, ResolvedCommitLog, StreamProcessor};
use serde_json::{Value, json};

use crate::common::check::{ValidationErrors, is_dns_subdomain};
use crate::common::names::{CLIENT, set_name};
use crate::kind::commit_log::{CommitLogs, POOL};
use crate::maintenance::running_spec;
use crate::{AnyKind, Env, Erased, Reference, StatefulKind};

pub(super) const REFERENCE: Reference = Reference {
    plural: "commitlogs",
    field: "commitLog",
    resolve,
};

fn resolve(resource: &mut Value, log: Option<&Value>) {
    let Some(name) = resource["spec"]["commitLog"]["name"].as_str() else {
        return;
    };
    let mut resolved = ResolvedCommitLog {
        name: name.into(),
        ..ResolvedCommitLog::default()
    };
    if let Some(log) = log {
        let mut running = log.clone();
        running["spec"] = running_spec(log);
        running["spec"]["auth"] = Erased::<CommitLogs>::new().auth(log);
        if log["status"]["overlap"]["anonymousBindings"] == true {
            running["spec"]["auth"] = Value::Null;
        }
        let auth = &running["spec"]["auth"];
        let principals = auth["superUsers"].as_array().into_iter().flatten();
        let mut users = principals.filter_map(|it| it.as_str()?.strip_prefix("User:"));
        resolved.found = true;
        resolved.ca_secret_name = Erased::<CommitLogs>::new().tls_state(log).ca_secret();
        resolved.users_secret_name = auth["usersSecretName"].as_str().map(Into::into);
        resolved.super_user = users.find(|user| is_secret_key(user)).map(Into::into);
        resolved.default_user = resolved
            .super_user
            .clone()
            .filter(|_| keeps_super_user(resource));
        resolved.accepts_certificates = auth["clientCaSecretName"].is_string();
    } else if resource["status"]["commitLog"]["name"] == name {
        // A deleted CommitLog, or a cache that has not synced, must not restart members without TLS.
        return;
    }
    resource["status"]["commitLog"] = json!(resolved);
}

/// Whether the job logs in as the super user because that was the default when it was created. It
/// keeps that user until its spec states a login: a move would pause it until the rights arrive.
fn keeps_super_user(resource: &Value) -> bool {
    let reference = &resource["spec"]["commitLog"];
    let recorded = &resource["status"]["commitLog"];
    let logins = ["user", "generateUser", "certificateSecretName"];
    recorded["name"] == reference["name"]
        && recorded["defaultUser"].is_string()
        && logins.iter().all(|field| reference[field].is_null())
}

/// Whether the job asks the CommitLog for a user of its own.
pub(super) fn generates_user(
    reference: &CommitLogReference,
    log: Option<&ResolvedCommitLog>,
) -> bool {
    reference.generate_user.unwrap_or(
        reference.user.is_none()
            && reference.certificate_secret_name.is_none()
            && log.is_none_or(|it| it.default_user.is_none()),
    )
}

fn is_secret_key(text: &str) -> bool {
    text.chars()
        .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

/// The record of the CommitLog that the spec names now.
pub(super) fn resolved(resource: &StreamProcessor) -> Option<&ResolvedCommitLog> {
    let resolved = resource.status.as_ref()?.commit_log.as_ref()?;
    (resolved.name == resource.spec.commit_log.as_ref()?.name).then_some(resolved)
}

/// `HOST:PORT` of the brokers and of the schema registry. The host is the client Service, so that
/// scaling the CommitLog changes nothing here.
pub(super) fn addresses(resource: &StreamProcessor, env: &Env) -> Option<[String; 2]> {
    let set = set_name(
        &resource.spec.commit_log.as_ref()?.name,
        CommitLogs::NAMES,
        POOL,
    );
    let (namespace, domain) = (resource.metadata.namespace.as_deref()?, &env.cluster_domain);
    Some(["client", "http"].map(|name| {
        let port = CommitLogs::NAMES
            .ports
            .iter()
            .find(|port| port.name == name);
        let port = port.expect("every broker has both ports").number;
        format!("{set}{CLIENT}.{namespace}.svc.{domain}:{port}")
    }))
}

/// The users Secret and the user to log in as, if the processor uses a password from it.
pub(super) fn checked_login<'a>(
    reference: &'a CommitLogReference,
    log: Option<&'a ResolvedCommitLog>,
    errors: &mut ValidationErrors,
) -> Option<(&'a str, &'a str)> {
    let mut require = |holds: bool, field: &str, message: &str| {
        if !holds {
            errors.add(format!("spec.commitLog.{field}"), message);
        }
    };
    let (user, has_certificate) = (
        reference.user.as_deref(),
        reference.certificate_secret_name.is_some(),
    );
    let is_name = is_dns_subdomain(&reference.name) && !reference.name.contains('.');
    require(
        is_name,
        "name",
        "must be the name of a CommitLog in the same namespace",
    );
    require(
        user.is_none_or(is_secret_key),
        "user",
        "must be a key of the CommitLog's users Secret",
    );
    require(
        user.is_none() || !has_certificate,
        "user",
        "cannot be combined with certificateSecretName",
    );
    let generates_user = generates_user(reference, log);
    require(
        !generates_user || user.is_none() && !has_certificate,
        "generateUser",
        "cannot be combined with user or certificateSecretName",
    );
    let log = log.filter(|log| log.found)?;
    if generates_user {
        require(
            log.users_secret_name.is_some() || !log.accepts_certificates,
            "certificateSecretName",
            "is required, because the CommitLog accepts only client certificates",
        );
        return None;
    }
    if has_certificate {
        require(
            log.accepts_certificates,
            "certificateSecretName",
            "needs a CommitLog with auth.clientCaSecretName",
        );
        return None;
    }
    let Some(secret) = &log.users_secret_name else {
        require(
            user.is_none(),
            "user",
            "needs a CommitLog with auth.usersSecretName",
        );
        require(
            !log.accepts_certificates,
            "certificateSecretName",
            "is required, because the CommitLog accepts only client certificates",
        );
        return None;
    };
    let user = user
        .or(log.super_user.as_deref())
        .or(log.default_user.as_deref());
    require(
        user.is_some(),
        "user",
        "is required, because no super user of the CommitLog has a password",
    );
    Some((secret, user?))
}

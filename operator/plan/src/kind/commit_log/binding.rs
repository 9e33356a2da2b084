//! The Service Binding of a CommitLog.

use super::CommitLogs;
use crate::binding::{Auth, BindingSpec, Protocol, Request, generated_user};
use crate::common::auth::{APPLICATION, USERS_VOLUME, generated_secret};
use crate::{DependencyReader, StatefulKind, TokenSecret};

pub(super) const BINDING: BindingSpec = BindingSpec {
    ports: &[("client", Protocol::Kafka), ("http", Protocol::Http)],
    options: &["user", "access"],
    authenticate,
};

/// The generated or wanted user, or else the only one that is no super user.
fn authenticate(request: &Request<'_>, reader: &mut DependencyReader<'_>) -> Result<Auth, String> {
    let base = request.pools[0].owner.base_name();
    let auth = CommitLogs::auth(request.spec, &base);
    let wanted = request.login.user;
    let generated = request.login.generated_user();
    let Some(secret) = request.pools[0].secret(USERS_VOLUME) else {
        return match wanted {
            _ if generated.is_some() && !auth.is_null() => {
                Err("`access` needs its auth.usersSecretName".into())
            }
            Some(_) => Err("`user` needs its auth.usersSecretName".into()),
            // Unless they are anonymous, clients bring their own certificates.
            None => Ok(Auth::Anonymous),
        };
    };
    if let Some(name) = generated {
        let secret = generated_user::secret_name(&name, request.pools[0].owner.name());
        let password = reader.secret_text(&secret, TokenSecret::KEY)?;
        if password.is_empty() {
            return Err(format!("the token in the Secret {secret} is empty"));
        }
        return Ok(Auth::User { name, password });
    }
    let wanted = wanted.or((secret == generated_secret(&base)).then_some(APPLICATION));
    let is_super_user = |name: &str| {
        let principals = auth["superUsers"].as_array();
        principals.is_some_and(|all| all.contains(&format!("User:{name}").into()))
    };
    let users = reader.secret(secret)?["data"]
        .as_object()
        .into_iter()
        .flatten();
    let users: Vec<_> = users
        .map(|(name, _)| name.as_str())
        .filter(|name| !is_super_user(name))
        .collect();
    match (wanted, &users[..]) {
        (Some(name), _) if is_super_user(name) && !request.login.allows_super_user => Err(format!(
            "{name} is a super user; add a user for the application to the Secret {secret}"
        )),
        (Some(name), _) | (None, &[name]) => Ok(Auth::User {
            name: name.into(),
            password: reader.secret_text(secret, name)?,
        }),
        (None, _) => Ok(Auth::NeedsUser),
    }
}

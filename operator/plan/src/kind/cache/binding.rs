//! The Service Binding of a Cache.

use crate::DependencyReader;
use crate::binding::{Auth, BindingSpec, Protocol, Request, shared_password};
use crate::common::auth::{ACL_VOLUME, PASSWORD_VOLUME};

pub(super) const BINDING: BindingSpec = BindingSpec {
    ports: &[
        ("client", Protocol::Redis("REDIS")),
        ("http", Protocol::Http),
    ],
    options: &["user"],
    authenticate,
};

/// The default login is that of `spec.auth`. Any user of an ACL file may be an administrator, so none takes its place.
fn authenticate(request: &Request<'_>, reader: &mut DependencyReader<'_>) -> Result<Auth, String> {
    let has_password = request.pools[0].secret(PASSWORD_VOLUME).is_some();
    let (secret, name) = match (request.pools[0].secret(ACL_VOLUME), request.login.user) {
        (Some(secret), Some(name)) => (secret, name),
        (Some(_), None) if !has_password => return Ok(Auth::NeedsUser),
        (None, Some(_)) => return Err("`user` needs its spec.acl".into()),
        (_, None) => return shared_password(request, reader),
    };
    let file = reader.secret_text(secret, "users.acl")?;
    match file
        .lines()
        .filter_map(parse_acl_user)
        .find(|(user, _)| *user == name)
    {
        Some((_, password)) => Ok(Auth::User {
            name: name.into(),
            password: password.into(),
        }),
        None if name == "default" && has_password => shared_password(request, reader),
        None => Err(format!(
            "the Secret {secret} has no enabled user {name} with an unhashed password"
        )),
    }
}

/// The name and the newest password of an enabled user.
pub fn parse_acl_user(line: &str) -> Option<(&str, &str)> {
    let mut words = line.split_ascii_whitespace();
    words.next().filter(|word| *word == "user")?;
    let (name, mut is_enabled, mut passwords) = (words.next()?, false, Vec::new());
    for rule in words {
        match rule.to_ascii_lowercase().as_bytes() {
            b"on" => is_enabled = true,
            b"off" => is_enabled = false,
            b"reset" => (is_enabled, passwords) = (false, Vec::new()),
            b"resetpass" => passwords.clear(),
            // Any password is accepted, but AUTH needs one to select the user.
            b"nopass" => passwords = vec!["nopass"],
            [b'>', ..] => passwords.push(&rule[1..]),
            [b'<', ..] => passwords.retain(|password| *password != &rule[1..]),
            _ => {}
        }
    }
    is_enabled.then_some((name, passwords.pop()?))
}

//! The Secret with the client password: its name, and how the operator mounts it into pods.

use quorate_api::Auth;

use crate::pool::{Program, Secret, TokenSecret};

/// Where its Secret is mounted.
pub(crate) const FOLDER: &str = "/etc/quorate-auth";
/// The key of the password in its Secret.
pub(crate) const KEY: &str = "password";

/// The super user in a generated Secret of users.
pub(crate) const ADMIN: &str = "admin";
/// The other user in it, for the bindings that name none.
pub(crate) const APPLICATION: &str = "app";
pub(crate) const GENERATED_USERS: &[&str] = &[ADMIN, APPLICATION];

// The volumes with which members check clients.
pub(crate) const PASSWORD_VOLUME: &str = "quorate-auth";
pub(crate) const ACL_VOLUME: &str = "quorate-acl";
pub(crate) const USERS_VOLUME: &str = "quorate-users";
pub(crate) const CLIENT_CA_VOLUME: &str = "quorate-client-ca";

/// The volume of [`with_admin_token`].
pub(crate) const ADMIN_TOKEN_VOLUME: &str = "quorate-admin";

/// The Secret that the operator generates. `base` is the resource's name with its kind's tag.
pub(crate) fn generated_secret(base: &str) -> String {
    format!("{base}-auth")
}

/// The Secret with the password. `None` if clients are anonymous.
pub(crate) fn password_secret(auth: &Auth, base: &str) -> Option<String> {
    let name = auth.secret_name.clone();
    (!auth.anonymous).then(|| name.unwrap_or_else(|| generated_secret(base)))
}

/// Mounts the [`password_secret`] into the program, if there is one.
pub(crate) fn with_password(mut program: Program, secret: Option<&String>) -> Program {
    if let Some(name) = secret {
        let file = format!("{FOLDER}/{KEY}");
        program.environment.push(("QUORATE_PASSWORD_FILE", file));
        program.secrets.push(Secret {
            volume: PASSWORD_VOLUME,
            name: name.clone(),
            path: FOLDER,
        });
    }
    program
}

/// Mounts a generated token, for routes that clients must not reach.
pub(crate) fn with_admin_token(mut program: Program, base: &str) -> Program {
    const PATH: &str = "/etc/quorate-admin";
    let file = format!("{PATH}/{}", TokenSecret::KEY);
    program.environment.push(("QUORATE_ADMIN_TOKEN_FILE", file));
    program.secrets.push(Secret {
        volume: ADMIN_TOKEN_VOLUME,
        name: format!("{base}-admin-token"),
        path: PATH,
    });
    program
}

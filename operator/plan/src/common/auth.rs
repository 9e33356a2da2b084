//! The Secret with the client password: how the operator mounts it into pods, and the command with which a user reads it.

use kube::core::ObjectMeta;
use quorate_api::Auth;

use crate::pool::{Program, Secret};

/// Where its Secret is mounted.
pub(crate) const FOLDER: &str = "/etc/quorate-auth";

// The volumes with which members check clients.
pub(crate) const PASSWORD_VOLUME: &str = "quorate-auth";
pub(crate) const ACL_VOLUME: &str = "quorate-acl";
pub(crate) const USERS_VOLUME: &str = "quorate-users";
pub(crate) const CLIENT_CA_VOLUME: &str = "quorate-client-ca";

/// Mounts the password Secret into the program, if there is one.
pub(crate) fn with_password(mut program: Program, auth: Option<&Auth>) -> Program {
    if let Some(auth) = auth {
        let file = format!("{FOLDER}/password");
        program.environment.push(("QUORATE_PASSWORD_FILE", file));
        program.secrets.push(Secret {
            volume: PASSWORD_VOLUME,
            name: auth.secret_name.clone(),
            path: FOLDER,
        });
    }
    program
}

/// The flag that keeps an image from starting if it cannot check the password.
pub(crate) fn password_flag() -> String {
    format!("--password-file={FOLDER}/password")
}

/// A shell line that exports the password as `variable`.
pub(crate) fn export(variable: &str, auth: &Auth, meta: &ObjectMeta) -> String {
    let namespace = match meta.namespace.as_deref() {
        None | Some("default") => String::new(),
        Some(other) => format!(" -n {other}"),
    };
    format!(
        r#"export {variable}="$(quorate get secret {}{namespace} -o json | sed -n 's/.*"password": "\(.*\)".*/\1/p' | base64 -d)""#,
        auth.secret_name
    )
}

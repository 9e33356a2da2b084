//! Keeps the default ACL user's password equal to the authenticator's. The engine checks passwords
//! itself, because `ACL SETUSER` can add users at run time.

use quorate_server_base::auth::{Authenticator, DEFAULT_USER};

use crate::data::DataHandle;

/// The password in the Secret.
pub fn current(authenticator: &Authenticator) -> Vec<u8> {
    authenticator
        .secrets()
        .remove(DEFAULT_USER)
        .expect("a password file defines the default user")
}

/// Applies each change of the password.
pub async fn watch(mut authenticator: Authenticator, handle: DataHandle) {
    while authenticator.changed().await {
        let password = current(&authenticator);
        let applied = handle.run(move |context| context.set_password(&password));
        if applied.await.is_err() {
            return;
        }
    }
}

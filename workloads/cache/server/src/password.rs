//! Keeps the default ACL user's password equal to the authenticator's. The engine checks passwords
//! itself, because `ACL SETUSER` can add users at run time.

use quorate_cache_core::AclOverlap;
use quorate_server_base::auth::{Authenticator, DEFAULT_USER, OverlapFile};

use crate::data::DataHandle;

/// The password in the Secret.
pub fn current(authenticator: &Authenticator) -> Vec<u8> {
    authenticator
        .secrets()
        .remove(DEFAULT_USER)
        .expect("a password file defines the default user")
}

/// Applies each change of the password.
pub async fn watch(mut authenticator: Authenticator, file: OverlapFile, handle: DataHandle) {
    while authenticator.changed().await {
        let password = current(&authenticator);
        let file = file.clone();
        // One job, so that the old password does not lapse if both files changed at once.
        let applied = handle.run(move |context| {
            context.set_overlap(overlap(&file));
            context.set_password(&password);
        });
        if applied.await.is_err() {
            return;
        }
    }
}

pub fn overlap(file: &OverlapFile) -> AclOverlap {
    let current = file.current();
    AclOverlap {
        allows_anonymous: current.allows_anonymous,
        passwords: current.passwords.clone(),
    }
}

/// Applies each change of the overlap, which also covers the users of an ACL file.
pub async fn watch_overlap(file: OverlapFile, handle: DataHandle) {
    let mut changes = file.changes();
    while changes.changed().await.is_ok() {
        let file = file.clone();
        let applied = handle.run(move |context| context.set_overlap(overlap(&file)));
        if applied.await.is_err() {
            return;
        }
    }
}

//! The passwords of clients, which are reloaded when they change.

use anyhow::Result;
use quorate_commit_log_core::Users;
use quorate_server_base::auth::{Authenticator, OverlapFile};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

/// Derives the SASL verifiers from the authenticator's passwords, now and after each change.
pub fn watch_users(
    mut authenticator: Authenticator,
    overlap: &OverlapFile,
) -> Result<watch::Receiver<Users>> {
    let users = Users::new(quorate_kafka::scram::random()?);
    let (sender, receiver) = watch::channel(updated(&users, &authenticator, overlap));
    let overlap = overlap.clone();
    let mut changes = overlap.changes();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                true = authenticator.changed() => {}
                Ok(()) = changes.changed() => {}
                else => return,
            }
            let users = sender.borrow().clone();
            let authenticator = authenticator.clone();
            let overlap = overlap.clone();
            if let Ok(users) =
                spawn_blocking(move || updated(&users, &authenticator, &overlap)).await
            {
                sender.send_replace(users);
            }
        }
    });
    Ok(receiver)
}

fn updated(users: &Users, authenticator: &Authenticator, overlap: &OverlapFile) -> Users {
    let passwords = authenticator.secrets().into_iter().map(|(name, current)| {
        let mut valid = authenticator.overlapping(&name);
        valid.push(current);
        (name, valid)
    });
    // Only generated users have a slash in their name, so this revives no user of the Secret.
    let names = Vec::from_iter(overlap.current().passwords.keys().cloned());
    let generated = names.iter().filter(|name| name.contains('/'));
    let generated = generated.map(|name| (name.clone(), overlap.passwords(name)));
    let mut users = users.with_passwords(&passwords.chain(generated).collect());
    users.allows_anonymous = authenticator.allows_anonymous();
    users
}

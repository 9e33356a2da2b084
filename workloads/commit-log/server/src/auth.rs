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
    let (sender, receiver) = watch::channel(updated(&users, &authenticator));
    let mut overlap = overlap.changes();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                true = authenticator.changed() => {}
                Ok(()) = overlap.changed() => {}
                else => return,
            }
            let users = sender.borrow().clone();
            let authenticator = authenticator.clone();
            if let Ok(users) = spawn_blocking(move || updated(&users, &authenticator)).await {
                sender.send_replace(users);
            }
        }
    });
    Ok(receiver)
}

fn updated(users: &Users, authenticator: &Authenticator) -> Users {
    let passwords = authenticator.secrets().into_iter().map(|(name, current)| {
        let mut valid = authenticator.overlapping(&name);
        valid.push(current);
        (name, valid)
    });
    let mut users = users.with_passwords(&passwords.collect());
    users.allows_anonymous = authenticator.allows_anonymous();
    users
}

//! The passwords of clients, which are reloaded when they change.

use anyhow::Result;
use quorate_commit_log_core::Users;
use quorate_server_base::auth::Authenticator;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

/// Derives the SASL verifiers from the authenticator's passwords, now and after each change.
pub fn watch_users(mut authenticator: Authenticator) -> Result<watch::Receiver<Users>> {
    let users = Users::new(quorate_kafka::scram::random()?);
    let (sender, receiver) = watch::channel(users.with_passwords(&authenticator.secrets()));
    tokio::spawn(async move {
        while authenticator.changed().await {
            let (users, passwords) = (sender.borrow().clone(), authenticator.secrets());
            if let Ok(users) = spawn_blocking(move || users.with_passwords(&passwords)).await {
                sender.send_replace(users);
            }
        }
    });
    Ok(receiver)
}

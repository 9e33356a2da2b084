//! A connection of the import: logs in, selects databases, and marks network failures as transient.

use std::io;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use quorate_net_client::dialer::Stream;
use quorate_net_client::redis::{Connection, Reply};
use quorate_resp::Request;

use crate::retry::transient;

/// Redis's `repl-timeout`. An idle primary pings its replicas every 10 s.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// The arguments of `AUTH`. It has no `Debug`, to keep it out of messages.
#[derive(Clone)]
pub struct Login {
    pub user: Option<String>,
    pub password: String,
}

pub(crate) struct Session {
    connection: Connection<Box<dyn Stream>>,
    database: u64,
    /// For each queued request, whether it is a `SELECT` that the caller does not know of.
    queued: Vec<bool>,
}

impl Session {
    pub async fn open(stream: Box<dyn Stream>, login: Option<&Login>) -> Result<Self> {
        let mut session = Self {
            connection: Connection::new(stream).with_read_timeout(READ_TIMEOUT),
            database: 0,
            queued: Vec::new(),
        };
        if let Some(login) = login {
            let words = [Some("AUTH"), login.user.as_deref(), Some(&login.password)];
            let reply = session
                .request(&Request::of(words.into_iter().flatten()))
                .await?;
            if let Reply::Error(error) = reply {
                // The error for an unknown command repeats its arguments.
                bail!("AUTH failed: {}", error.replace(&*login.password, "***"));
            }
        }
        Ok(session)
    }

    pub fn into_stream(self) -> Box<dyn Stream> {
        self.connection.into_stream()
    }

    pub fn push(&mut self, database: u64, request: &Request) {
        if std::mem::replace(&mut self.database, database) != database {
            let number = database.to_string();
            self.connection.push(&[b"SELECT", number.as_bytes()]);
            self.queued.push(true);
        }
        self.connection.push_request(request);
        self.queued.push(false);
    }

    /// Sends the queued requests, and returns their replies. After an error, open a new session.
    pub async fn flush(&mut self) -> Result<Vec<Reply>> {
        let queued = std::mem::take(&mut self.queued);
        let all = match self.connection.flush_replies().await {
            Err(error) if error.is::<io::Error>() => return Err(transient(error)),
            all => all?,
        };
        let mut replies = Vec::new();
        for (reply, is_select) in all.into_iter().zip(queued) {
            if is_select {
                reply.checked()?;
            } else {
                replies.push(reply);
            }
        }
        Ok(replies)
    }

    pub async fn request(&mut self, request: &Request) -> Result<Reply> {
        assert!(self.queued.is_empty());
        self.push(self.database, request);
        Ok(self.flush().await?.remove(0))
    }

    /// Runs a command whose words are separated by spaces.
    pub async fn call(&mut self, command: &str) -> Result<Reply> {
        let reply = self.request(&Request::of(command.split(' '))).await;
        reply
            .and_then(Reply::checked)
            .with_context(|| format!("{command} failed"))
    }
}

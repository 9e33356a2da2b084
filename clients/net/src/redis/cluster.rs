//! A Redis Cluster client. It follows `MOVED` redirects.

use std::collections::HashMap;

use anyhow::{Context, bail};

use super::connection::Connection;
use super::reply::{Reply, ServerError};

/// A cluster client with one connection per member.
pub struct ClusterClient {
    /// Seed addresses, as `host:port`.
    members: Vec<String>,
    connections: HashMap<String, Connection>,
    /// The member that last served each key.
    owners: HashMap<String, String>,
}

impl ClusterClient {
    /// A client with these seed addresses. It connects on demand.
    pub fn new(members: Vec<String>) -> Self {
        Self {
            members,
            connections: HashMap::new(),
            owners: HashMap::new(),
        }
    }

    /// Sends a command to the owner of its key (the second word), following redirects. An error
    /// clears the cached owner.
    pub async fn call(&mut self, arguments: &[&str]) -> anyhow::Result<Reply> {
        let key = arguments.get(1).context("a key")?;
        for _ in 0..3 {
            let address = match self.owners.get(*key) {
                Some(known) => known.clone(),
                None => fastrand::choice(&self.members).context("a member")?.clone(),
            };
            let reply = self.call_at(&address, arguments).await;
            // `MOVED SLOT HOST:PORT`
            let moved = reply.as_ref().err().and_then(|error| {
                let redirect = ServerError::of(error).filter(|it| it.code() == "MOVED")?;
                Some(redirect.detail().split_once(' ')?.1.to_owned())
            });
            if let Some(to) = moved {
                self.owners.insert((*key).to_owned(), to);
                continue;
            }
            if reply.is_ok() {
                self.owners.insert((*key).to_owned(), address);
            } else {
                self.owners.remove(*key);
                self.connections.remove(&address);
            }
            return reply;
        }
        bail!("too many redirects")
    }

    /// The member that last served a key.
    pub fn owner(&self, key: &str) -> Option<&str> {
        self.owners.get(key).map(String::as_str)
    }

    async fn call_at(&mut self, address: &str, arguments: &[&str]) -> anyhow::Result<Reply> {
        if !self.connections.contains_key(address) {
            let connection = Connection::open(address).await?;
            self.connections.insert(address.to_owned(), connection);
        }
        let connection = self.connections.get_mut(address);
        connection.context("a connection")?.call(arguments).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// A fake member that accepts one connection and sends these replies in order.
    async fn member(replies: &'static [&'static str]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            for reply in replies {
                let mut request = [0; 1024];
                assert!(stream.read(&mut request).await.unwrap() > 0);
                stream.write_all(reply.as_bytes()).await.unwrap();
            }
        });
        address
    }

    #[tokio::test]
    async fn the_client_parses_every_reply_type_and_follows_redirects() {
        let there = member(&["*3\r\n$-1\r\n:-7\r\n$2\r\nab\r\n", "+OK\r\n"]).await;
        let moved: &str = format!("-MOVED 7 {there}\r\n").leak();
        let here = member(vec![moved].leak()).await;
        let mut client = ClusterClient::new(vec![here]);
        let list = [
            Reply::Null,
            Reply::Scalar("-7".into()),
            Reply::Scalar("ab".into()),
        ];
        let reply = client.call(&["LEASE", "a", "1"]).await.unwrap();
        assert_eq!(reply, Reply::Array(list.to_vec()));
        assert_eq!(client.owner("a"), Some(&*there));
        let reply = client.call(&["SET", "a", "1"]).await.unwrap();
        assert_eq!(reply, Reply::Scalar("OK".into()));
        assert!(client.call(&["GET", "a"]).await.is_err());
    }
}

//! A minimal Redis Cluster client for the Cache demos. It follows `MOVED` redirects.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Longer than any reply from a healthy member takes.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// A RESP reply. Error replies become `Err`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Null,
    Text(String),
    Integer(i64),
    List(Vec<Reply>),
}

impl Reply {
    pub fn integer(&self) -> Option<i64> {
        match self {
            Self::Integer(number) => Some(*number),
            Self::Text(text) => text.parse().ok(),
            _ => None,
        }
    }

    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    /// The elements of an array, or an empty slice for other replies.
    pub fn list(&self) -> &[Reply] {
        match self {
            Self::List(list) => list,
            _ => &[],
        }
    }
}

/// A connection to one member.
pub(super) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub async fn open(address: &str) -> anyhow::Result<Self> {
        let stream = timeout(REPLY_TIMEOUT, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    pub async fn call(&mut self, arguments: &[&str]) -> anyhow::Result<Reply> {
        let mut request = format!("*{}\r\n", arguments.len());
        for word in arguments {
            request += &format!("${}\r\n{word}\r\n", word.len());
        }
        self.0.get_mut().write_all(request.as_bytes()).await?;
        timeout(REPLY_TIMEOUT, self.read_reply()).await?
    }

    async fn read_reply(&mut self) -> anyhow::Result<Reply> {
        let mut line = String::new();
        ensure!(self.0.read_line(&mut line).await? > 0, "connection closed");
        let line = line.trim_end();
        let (kind, rest) = line.split_at_checked(1).context("an empty line")?;
        Ok(match (kind, rest) {
            ("-", _) => bail!("{rest}"),
            ("+", _) => Reply::Text(rest.to_owned()),
            (":", _) => Reply::Integer(rest.parse()?),
            ("$" | "*", "-1") => Reply::Null,
            ("$", _) => {
                let mut text = vec![0; rest.parse::<usize>()? + 2];
                self.0.read_exact(&mut text).await?;
                text.truncate(text.len() - 2);
                Reply::Text(String::from_utf8(text)?)
            }
            ("*", _) => {
                let mut list = Vec::new();
                for _ in 0..rest.parse::<usize>()? {
                    list.push(Box::pin(self.read_reply()).await?);
                }
                Reply::List(list)
            }
            _ => bail!("invalid reply: {line}"),
        })
    }
}

/// A cluster client with one connection per member.
pub(super) struct Client {
    /// Seed addresses, as `host:port`.
    members: Vec<String>,
    connections: HashMap<String, Connection>,
    /// The member that last served each key.
    owners: HashMap<String, String>,
}

impl Client {
    pub fn new(members: Vec<String>) -> Self {
        Self {
            members,
            connections: HashMap::new(),
            owners: HashMap::new(),
        }
    }

    /// Sends a command to the owner of its key (the second word), following redirects. An error clears the cached owner.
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
                let arguments = error.to_string();
                Some(
                    arguments
                        .strip_prefix("MOVED ")?
                        .split_once(' ')?
                        .1
                        .to_owned(),
                )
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
        let mut client = Client::new(vec![here]);
        let list = [
            Reply::Null,
            Reply::Integer(-7),
            Reply::Text("ab".to_owned()),
        ];
        let reply = client.call(&["LEASE", "a", "1"]).await.unwrap();
        assert_eq!(reply, Reply::List(list.to_vec()));
        assert_eq!(client.owner("a"), Some(&*there));
        let reply = client.call(&["SET", "a", "1"]).await.unwrap();
        assert_eq!(reply, Reply::Text("OK".to_owned()));
        assert!(client.call(&["GET", "a"]).await.is_err());
    }
}

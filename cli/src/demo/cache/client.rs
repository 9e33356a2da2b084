//! A minimal Redis Cluster client that follows `MOVED` redirects.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Longer than any reply from a healthy member takes.
const PATIENCE: Duration = Duration::from_secs(1);

/// A RESP reply. Error replies become `Err`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Nothing,
    Text(String),
    Integer(i64),
    List(Vec<Answer>),
}

impl Answer {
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
    pub fn list(&self) -> &[Answer] {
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
        let stream = timeout(PATIENCE, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    pub async fn ask(&mut self, words: &[&str]) -> anyhow::Result<Answer> {
        let mut request = format!("*{}\r\n", words.len());
        for word in words {
            request += &format!("${}\r\n{word}\r\n", word.len());
        }
        self.0.get_mut().write_all(request.as_bytes()).await?;
        timeout(PATIENCE, self.answer()).await?
    }

    async fn answer(&mut self) -> anyhow::Result<Answer> {
        let mut line = String::new();
        ensure!(self.0.read_line(&mut line).await? > 0, "connection closed");
        let line = line.trim_end();
        let (kind, rest) = line.split_at_checked(1).context("an empty line")?;
        Ok(match (kind, rest) {
            ("-", _) => bail!("{rest}"),
            ("+", _) => Answer::Text(rest.to_owned()),
            (":", _) => Answer::Integer(rest.parse()?),
            ("$" | "*", "-1") => Answer::Nothing,
            ("$", _) => {
                let mut text = vec![0; rest.parse::<usize>()? + 2];
                self.0.read_exact(&mut text).await?;
                text.truncate(text.len() - 2);
                Answer::Text(String::from_utf8(text)?)
            }
            ("*", _) => {
                let mut list = Vec::new();
                for _ in 0..rest.parse::<usize>()? {
                    list.push(Box::pin(self.answer()).await?);
                }
                Answer::List(list)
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
    known: HashMap<String, String>,
}

impl Client {
    pub fn new(members: Vec<String>) -> Self {
        Self {
            members,
            connections: HashMap::new(),
            known: HashMap::new(),
        }
    }

    /// Sends a command to the owner of its key (the second word), following redirects. An error clears the cached owner.
    pub async fn ask(&mut self, words: &[&str]) -> anyhow::Result<Answer> {
        let key = words.get(1).context("a key")?;
        for _ in 0..3 {
            let address = match self.known.get(*key) {
                Some(known) => known.clone(),
                None => fastrand::choice(&self.members).context("a member")?.clone(),
            };
            let answer = self.ask_at(&address, words).await;
            // `MOVED SLOT HOST:PORT`
            let moved = answer.as_ref().err().and_then(|error| {
                let words = error.to_string();
                Some(words.strip_prefix("MOVED ")?.split_once(' ')?.1.to_owned())
            });
            if let Some(to) = moved {
                self.known.insert((*key).to_owned(), to);
                continue;
            }
            if answer.is_ok() {
                self.known.insert((*key).to_owned(), address);
            } else {
                self.known.remove(*key);
                self.connections.remove(&address);
            }
            return answer;
        }
        bail!("too many redirects")
    }

    /// The member that last served a key.
    pub fn holder(&self, key: &str) -> Option<&str> {
        self.known.get(key).map(String::as_str)
    }

    async fn ask_at(&mut self, address: &str, words: &[&str]) -> anyhow::Result<Answer> {
        if !self.connections.contains_key(address) {
            let connection = Connection::open(address).await?;
            self.connections.insert(address.to_owned(), connection);
        }
        let connection = self.connections.get_mut(address);
        connection.context("a connection")?.ask(words).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    /// A fake member that accepts one connection and sends these replies in order.
    async fn member(answers: &'static [&'static str]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            for answer in answers {
                let mut request = [0; 1024];
                assert!(stream.read(&mut request).await.unwrap() > 0);
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        address
    }

    #[tokio::test]
    async fn it_reads_each_kind_of_answer_and_goes_where_it_is_sent() {
        let there = member(&["*3\r\n$-1\r\n:-7\r\n$2\r\nab\r\n", "+OK\r\n"]).await;
        let moved: &str = format!("-MOVED 7 {there}\r\n").leak();
        let here = member(vec![moved].leak()).await;
        let mut client = Client::new(vec![here]);
        let list = [
            Answer::Nothing,
            Answer::Integer(-7),
            Answer::Text("ab".to_owned()),
        ];
        let answer = client.ask(&["LEASE", "a", "1"]).await.unwrap();
        assert_eq!(answer, Answer::List(list.to_vec()));
        assert_eq!(client.holder("a"), Some(&*there));
        let answer = client.ask(&["SET", "a", "1"]).await.unwrap();
        assert_eq!(answer, Answer::Text("OK".to_owned()));
        assert!(client.ask(&["GET", "a"]).await.is_err());
    }
}

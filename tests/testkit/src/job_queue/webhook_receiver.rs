//! The receiving end of webhook calls.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{IpAddr, TcpListener};
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

/// An HTTP server that the test polls.
pub struct WebhookReceiver {
    listener: TcpListener,
    pub url: String,
}

impl WebhookReceiver {
    /// Listens on a free port.
    pub fn bind(address: IpAddr) -> Result<Self> {
        let listener = TcpListener::bind((address, 0))?;
        listener.set_nonblocking(true)?;
        let url = format!("http://{}/alerts", listener.local_addr()?);
        Ok(Self { listener, url })
    }

    /// Responds to a waiting call with this status, and returns its body. A redirect leads back here.
    pub fn respond(&self, status: u16) -> Result<Option<Value>> {
        let mut stream = match self.listener.accept() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
            accepted => accepted?.0,
        };
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        let (mut reader, mut body) = (BufReader::new(&stream), Vec::new());
        for line in reader.by_ref().lines() {
            let line = line?;
            if let Some(length) = line.strip_prefix("content-length: ") {
                body.resize(length.parse()?, 0);
            } else if line.is_empty() {
                break;
            }
        }
        reader.read_exact(&mut body)?;
        let head = format!(
            "HTTP/1.1 {status} \r\nlocation: {}\r\nconnection: close\r\n\r\n",
            self.url
        );
        stream.write_all(head.as_bytes())?;
        Ok(Some(serde_json::from_slice(&body)?))
    }
}

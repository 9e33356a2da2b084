//! Raw connections and curl commands for one port of a member, with or without TLS.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use rustls::{ClientConnection, StreamOwned};

const TIMEOUT: Duration = Duration::from_secs(30);

/// A blocking byte stream.
pub trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

/// A port, and how a client without a certificate reaches it.
#[derive(Clone, Debug)]
pub struct Listener {
    /// The member's IP address and the port's number.
    pub address: SocketAddr,
    /// The CAs in PEM. `None` connects in plaintext.
    pub ca: Option<String>,
    /// The DNS name that the member's certificate must have.
    pub server_name: String,
}

impl Listener {
    /// The same port, reached in plaintext.
    #[must_use]
    pub fn without_tls(&self) -> Self {
        Self {
            ca: None,
            ..self.clone()
        }
    }

    /// Connects, and sends these bytes. Without any, the TLS handshake waits for the first read.
    pub fn send(&self, request: &[u8]) -> Result<Box<dyn Stream>> {
        let tcp = TcpStream::connect_timeout(&self.address, TIMEOUT)?;
        tcp.set_read_timeout(Some(TIMEOUT))?;
        let mut stream: Box<dyn Stream> = match &self.ca {
            Some(ca) => {
                let config = Arc::new(quorate_certificates::anonymous_client(ca.as_bytes())?);
                let tls = ClientConnection::new(config, self.server_name.clone().try_into()?)?;
                Box::new(StreamOwned::new(tls, tcp))
            }
            None => Box::new(tcp),
        };
        stream.write_all(request)?;
        Ok(stream)
    }

    /// Runs curl on a path with these options. A `body` makes the request a POST.
    pub fn curl(&self, path: &str, options: &[&str], body: Option<&[u8]>) -> Result<Output> {
        let Self { address, .. } = self;
        let folder = tempfile::tempdir()?;
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--noproxy", "*", "--max-time"])
            .arg(TIMEOUT.as_secs().to_string())
            .args(options)
            .current_dir(&folder);
        if let Some(body) = body {
            std::fs::write(folder.path().join("body"), body)?;
            curl.args(["--data-binary", "@body"]);
        }
        if let Some(ca) = &self.ca {
            std::fs::write(folder.path().join("ca.crt"), ca)?;
            let url = format!("https://{}:{}{path}", self.server_name, address.port());
            let route = format!("::{address}");
            curl.args(["--cacert", "ca.crt", "--connect-to", &route, &url]);
        } else {
            curl.arg(format!("http://{address}{path}"));
        }
        Ok(curl.output()?)
    }
}

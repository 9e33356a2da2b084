//! A blocking, authenticated connection to a broker.

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_kafka::scram;
use quorate_kafka_client::{Error, Login, Result};

use crate::tls::TlsConfig;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Shorter than the idle timeouts of brokers and of common load balancers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(50);
/// Bounds the allocation for a response from an untrusted peer.
const MAX_RESPONSE_BYTES: u32 = 256 << 20;

/// A plaintext or TLS stream.
pub trait Stream: Read + Write + Send {}
impl<T: Read + Write + Send> Stream for T {}

/// How the connections to a cluster are secured.
#[derive(Clone, Default)]
pub struct Security {
    /// `None` for plaintext.
    pub tls: Option<TlsConfig>,
    /// `None` for no SASL.
    pub login: Option<Login>,
}

/// Connects to `HOST:PORT`. `timeout` applies to each read and write.
pub fn connect_tcp(address: &str, timeout: Duration) -> io::Result<Box<dyn Stream>> {
    let mut stream = Err(io::Error::other("the host name does not resolve"));
    for found in address.to_socket_addrs()? {
        stream =
            stream.or_else(|_| TcpStream::connect_timeout(&found, timeout.min(CONNECT_TIMEOUT)));
    }
    tcp_stream(stream?, timeout)
}

/// Prepares a connected socket. `timeout` applies to each read and write.
pub fn tcp_stream(stream: TcpStream, timeout: Duration) -> io::Result<Box<dyn Stream>> {
    stream.set_nonblocking(false)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    Ok(Box::new(stream))
}

pub(crate) struct Connection {
    stream: BufReader<Box<dyn Stream>>,
    last_response: Option<Instant>,
    /// When the connection is replaced, because its SASL session is about to expire.
    renew_at: Option<Instant>,
    /// The advice if the broker closes the connection before its first response.
    hint: &'static str,
}

impl Connection {
    pub fn open(
        mut stream: Box<dyn Stream>,
        address: &str,
        security: &Security,
        hint: &'static str,
    ) -> Result<Self> {
        if let Some(tls) = &security.tls {
            stream = Box::new(tls.connect(stream, address).map_err(classify)?);
        }
        let mut connection = Self {
            stream: BufReader::new(stream),
            last_response: None,
            renew_at: None,
            hint,
        };
        if let Some(login) = &security.login {
            let nonce = scram::random().map_err(classify)?;
            let lifetime = login.authenticate(&nonce, &mut |frame| connection.round_trip(frame))?;
            connection.renew_at =
                lifetime.and_then(|ms| Instant::now().checked_add(Duration::from_millis(ms / 2)));
        }
        Ok(connection)
    }

    pub fn is_reusable(&self, now: Instant) -> bool {
        self.last_response.is_some_and(|at| now < at + IDLE_TIMEOUT)
            && self.renew_at.is_none_or(|at| now < at)
    }

    pub fn round_trip(&mut self, frame: &[Bytes]) -> Result<Bytes> {
        let response = self.write(frame).and_then(|()| self.read());
        let response = response.map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
                if self.last_response.is_none() =>
            {
                Error::Unavailable(format!("no response; {}", self.hint))
            }
            _ => classify(error),
        })?;
        self.last_response = Some(Instant::now());
        Ok(response)
    }

    fn write(&mut self, frame: &[Bytes]) -> io::Result<()> {
        let stream = self.stream.get_mut();
        stream.write_all(&frame.concat())?;
        stream.flush()
    }

    fn read(&mut self) -> io::Result<Bytes> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length);
        if length > MAX_RESPONSE_BYTES {
            return Err(io::Error::other(
                "the response is not in the Kafka protocol; check the port, and whether it needs TLS",
            ));
        }
        let mut frame = vec![0; length as usize];
        self.stream.read_exact(&mut frame)?;
        Ok(frame.into())
    }
}

pub(crate) fn classify(error: io::Error) -> Error {
    match error.kind() {
        ErrorKind::PermissionDenied => Error::Fatal(error.to_string()),
        // A socket reports its timeout as EAGAIN.
        ErrorKind::WouldBlock => Error::Unavailable("no response: timed out".into()),
        ErrorKind::UnexpectedEof => Error::Unavailable("it closed the connection".into()),
        _ => Error::Unavailable(error.to_string()),
    }
}

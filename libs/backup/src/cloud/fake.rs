//! A fake S3 store on a loopback port, with injected faults. It requires a checksum on uploads, as under Object Lock, and
//! lacks DeleteObjects. It also answers as a proxy in front of itself, and never connects anywhere.

mod azure;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::Uri;
use md5::{Digest, Md5};
use percent_encoding::percent_decode_str;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

pub enum Fault {
    Status(u16),
    /// A 400 that quotes the request's target and headers, as real stores do.
    Quote,
    /// No response until the client closes the connection.
    Stall,
    /// The connection closes after this many bytes of the body.
    Reset(usize),
}

#[derive(Clone, Debug)]
pub struct Request {
    pub method: String,
    pub target: String,
    pub headers: BTreeMap<String, String>,
}

type Injector = Box<dyn FnMut(&Request) -> Option<Fault> + Send>;

#[derive(Default)]
struct State {
    objects: BTreeMap<String, Vec<u8>>,
    /// Only Azure has them.
    directories: BTreeSet<String>,
    requests: Vec<Request>,
    injector: Option<Injector>,
}

trait Io: Read + Write {}
impl<T: Read + Write> Io for T {}

#[derive(Clone)]
pub struct FakeS3 {
    pub port: u16,
    pub certificate: String,
    tls: Arc<ServerConfig>,
    state: Arc<Mutex<State>>,
}

impl FakeS3 {
    pub fn start() -> Self {
        let issued = rcgen::generate_simple_self_signed(["bucket.localhost".to_owned()]).unwrap();
        let key = PrivateKeyDer::Pkcs8(issued.signing_key.serialize_der().into());
        let tls = ServerConfig::builder_with_provider(
            rustls::crypto::aws_lc_rs::default_provider().into(),
        )
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![issued.cert.der().clone()], key);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let fake = Self {
            port: listener.local_addr().unwrap().port(),
            certificate: issued.cert.pem(),
            tls: Arc::new(tls.unwrap()),
            state: Arc::default(),
        };
        let server = fake.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let server = server.clone();
                std::thread::spawn(move || server.serve(&mut stream));
            }
        });
        fake
    }

    pub fn inject(&self, injector: impl FnMut(&Request) -> Option<Fault> + Send + 'static) {
        self.state.lock().unwrap().injector = Some(Box::new(injector));
    }

    pub fn requests(&self) -> Vec<Request> {
        self.state.lock().unwrap().requests.clone()
    }

    pub fn add_directory(&self, path: String) {
        self.state.lock().unwrap().directories.insert(path);
    }

    fn serve(&self, stream: &mut dyn Io) -> Result<()> {
        let (request, body) = read_request(stream)?;
        let fault = {
            let mut state = self.state.lock().unwrap();
            state.requests.push(request.clone());
            state.injector.as_mut().and_then(|inject| inject(&request))
        };
        let (mut status, mut body) = match fault {
            Some(Fault::Status(status)) => (status, Vec::new()),
            Some(Fault::Quote) => (400, format!("Rejected {request:?}").into_bytes()),
            Some(Fault::Stall) => return Ok(stream.read_to_end(&mut Vec::new()).map(drop)?),
            _ if request.method == "CONNECT" => {
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
                let tls = ServerConnection::new(self.tls.clone())?;
                return self.serve(&mut StreamOwned::new(tls, stream));
            }
            _ => self.state.lock().unwrap().respond(&request, body),
        };
        let mut headers = "connection: close\r\netag: \"1\"\r\n".to_owned();
        headers += "last-modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n";
        if status == 202 {
            headers += "content-type: multipart/mixed; boundary=batch\r\n";
        }
        if let (200, Some(range)) = (status, request.headers.get("range")) {
            let start: usize = range
                .split(['=', '-'])
                .nth(1)
                .context("no range")?
                .parse()?;
            headers += &format!(
                "content-range: bytes {start}-{}/{}\r\n",
                body.len() - 1,
                body.len()
            );
            (status, body) = (206, body.split_off(start));
        }
        let head = format!(
            "HTTP/1.1 {status} Fake\r\n{headers}content-length: {}\r\n\r\n",
            body.len()
        );
        if let Some(Fault::Reset(after)) = fault {
            body.truncate(after);
        }
        stream.write_all(&[head.as_bytes(), &body].concat())?;
        Ok(stream.flush()?)
    }
}

fn read_request(stream: &mut dyn Io) -> Result<(Request, Vec<u8>)> {
    let mut reader = BufReader::new(stream);
    let mut lines = (&mut reader).lines().map_while(Result::ok);
    let first = lines.next().context("no request")?;
    let first: Vec<_> = first.split(' ').collect();
    let headers = lines.map_while(|line| {
        let (name, value) = line.split_once(": ")?;
        Some((name.to_ascii_lowercase(), value.to_owned()))
    });
    let request = Request {
        method: first[0].into(),
        target: first[1].into(),
        headers: headers.collect(),
    };
    let mut body = vec![
        0;
        request
            .headers
            .get("content-length")
            .map_or(Ok(0), |it| it.parse())?
    ];
    reader.read_exact(&mut body)?;
    Ok((request, body))
}

impl State {
    /// A multipart upload has one part here.
    fn respond(&mut self, request: &Request, body: Vec<u8>) -> (u16, Vec<u8>) {
        let uri: Uri = request.target.parse().unwrap();
        let is_virtual_hosted = request.headers["host"].starts_with("bucket.");
        let key = uri
            .path()
            .strip_prefix(if is_virtual_hosted { "" } else { "/bucket" });
        let key = key.unwrap().trim_start_matches('/');
        let query = percent_decode_str(uri.query().unwrap_or_default()).decode_utf8_lossy();
        let query: BTreeMap<_, _> = query
            .split('&')
            .map(|it| it.split_once('=').unwrap_or((it, "")))
            .collect();
        if request.headers.contains_key("x-ms-version") {
            return self.respond_as_azure(&request.method, key, &query, body);
        }
        let xml = |content: &str| (200, format!("<Result>{content}</Result>").into_bytes());
        let has_checksum = request.headers.get("content-md5")
            == Some(&BASE64_STANDARD.encode(Md5::digest(&body)))
            && request.headers["authorization"].contains("content-md5");
        match request.method.as_str() {
            "GET" if key.is_empty() => {
                xml(&self.list(query["prefix"], query.contains_key("delimiter")))
            }
            "GET" => self
                .objects
                .get(key)
                .map_or((404, Vec::new()), |it| (200, it.clone())),
            "POST" if query.contains_key("uploads") => xml("<UploadId>1</UploadId>"),
            "POST" if query.contains_key("uploadId") => xml("<ETag>1</ETag>"),
            "PUT" if has_checksum => {
                self.objects.insert(key.into(), body);
                (200, Vec::new())
            }
            "DELETE" => {
                self.objects.remove(key);
                (204, Vec::new())
            }
            _ => (400, b"unsupported, or without a checksum".into()),
        }
    }

    fn list(&self, prefix: &str, has_delimiter: bool) -> String {
        let entry = |key: &String| {
            Some(match key.strip_prefix(prefix)?.split_once('/') {
                Some((folder, _)) if has_delimiter => {
                    format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
                }
                _ => format!(
                    "<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
                ),
            })
        };
        let entries: BTreeSet<_> = self.objects.keys().filter_map(entry).collect();
        entries.into_iter().collect()
    }
}

//! Connects to the store directly or through an HTTP proxy, by `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{self, Poll};
use std::time::Duration;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use futures::future::BoxFuture;
use hyper::Uri;
use hyper::header::HeaderValue;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use tokio::net::TcpStream;
use tower_service::Service;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default, PartialEq)]
pub(super) struct ProxySettings {
    https: Option<String>,
    http: Option<String>,
    exceptions: Option<String>,
}

impl ProxySettings {
    pub fn read(lookup: impl Fn(&str) -> Option<String>) -> Self {
        let variable = |name: &str| {
            let value = lookup(name).or_else(|| lookup(&name.to_ascii_lowercase()))?;
            Some(value.trim().to_owned()).filter(|value| !value.is_empty())
        };
        Self {
            https: variable("HTTPS_PROXY"),
            http: variable("HTTP_PROXY"),
            exceptions: variable("NO_PROXY"),
        }
    }

    pub fn route_to(&self, store: &Uri) -> Result<Route> {
        let (name, url, route): (_, _, fn(Proxy) -> Route) = match store.scheme_str() {
            Some("https") => ("HTTPS_PROXY", &self.https, Route::Tunnel),
            _ => ("HTTP_PROXY", &self.http, Route::Forward),
        };
        let mut exceptions = self.exceptions.iter().flat_map(|list| list.split(','));
        let is_exempt = exceptions.any(|entry| exempts(entry.trim(), store));
        match url {
            // The message omits the URL, which may have a password.
            Some(url) if !is_exempt => Proxy::parse(url)
                .map(route)
                .with_context(|| format!("{name} must be like http://[USER:PASSWORD@]HOST:PORT")),
            _ => Ok(Route::Direct),
        }
    }
}

/// Whether an entry of `NO_PROXY` covers the store: `*`, a CIDR range, or a host or domain with an optional port.
fn exempts(entry: &str, store: &Uri) -> bool {
    let host = store.host().unwrap_or_default().to_ascii_lowercase();
    let host = host.trim_matches(['[', ']']);
    if let (Ok(range), Ok(address)) = (entry.parse::<IpNet>(), host.parse::<IpAddr>()) {
        return range.contains(&address);
    }
    let default_port = if store.scheme_str() == Some("https") {
        443
    } else {
        80
    };
    let port = format!(":{}", store.port_u16().unwrap_or(default_port));
    let domain = entry
        .strip_suffix(&port)
        .unwrap_or(entry)
        .trim_matches(['[', ']']);
    let domain = domain.trim_start_matches(['*', '.']).to_ascii_lowercase();
    entry == "*" || (!domain.is_empty() && format!(".{host}").ends_with(&format!(".{domain}")))
}

#[derive(Clone, Debug)]
pub(super) struct Proxy {
    uri: Uri,
    pub authorization: Option<HeaderValue>,
}

impl Proxy {
    fn parse(url: &str) -> Option<Self> {
        let url = url
            .parse::<Uri>()
            .ok()
            .filter(|url| matches!(url.scheme_str(), None | Some("http")))?;
        let (mut address, mut authorization) = (url.authority()?.as_str(), None);
        if let Some((user, rest)) = address.rsplit_once('@') {
            let user = BASE64_STANDARD.encode(Vec::from_iter(percent_decode_str(user)));
            let mut value = HeaderValue::try_from(format!("Basic {user}")).ok()?;
            value.set_sensitive(true);
            (address, authorization) = (rest, Some(value));
        }
        Some(Self {
            uri: format!("http://{address}").parse().ok()?,
            authorization,
        })
    }
}

/// The connector below TLS.
#[derive(Clone, Debug)]
pub(super) enum Route {
    Direct,
    /// HTTPS through `CONNECT`.
    Tunnel(Proxy),
    /// Plain HTTP with absolute URLs, because proxies commonly allow `CONNECT` only to port 443.
    Forward(Proxy),
}

impl Route {
    async fn connect(self, store: Uri) -> Result<Stream> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let is_forwarded = matches!(self, Route::Forward(_));
        let io = match self {
            Route::Direct => tcp.call(store).await?,
            Route::Forward(Proxy { uri, .. }) => tcp
                .call(uri.clone())
                .await
                .with_context(|| format!("proxy {uri}"))?,
            Route::Tunnel(Proxy { uri, authorization }) => {
                let mut tunnel = Tunnel::new(uri.clone(), tcp);
                if let Some(value) = authorization {
                    tunnel = tunnel.with_auth(value);
                }
                tunnel
                    .call(store)
                    .await
                    .with_context(|| format!("proxy {uri}"))?
            }
        };
        Ok(Stream { io, is_forwarded })
    }
}

impl Service<Uri> for Route {
    type Response = Stream;
    type Error = anyhow::Error;
    type Future = BoxFuture<'static, Result<Stream>>;

    fn poll_ready(&mut self, _: &mut task::Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, store: Uri) -> Self::Future {
        Box::pin(self.clone().connect(store))
    }
}

/// A TCP connection that tells hyper whether to send absolute URLs.
pub(super) struct Stream {
    io: TokioIo<TcpStream>,
    is_forwarded: bool,
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        self.io.connected().proxy(self.is_forwarded)
    }
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut task::Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buffer)
    }
}

impl Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut task::Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buffer)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

//! Connects directly or through an HTTP proxy, by `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::header::{HeaderValue, PROXY_AUTHORIZATION};
use hyper::{Request, Uri};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use tokio::net::TcpStream;
use tower_service::Service;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The proxy variables. The default connects directly, as do all connections to loopback.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Proxies {
    https: Option<String>,
    http: Option<String>,
    exceptions: Option<String>,
}

/// Omits the URLs, which may have a password.
impl fmt::Debug for Proxies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proxies").finish_non_exhaustive()
    }
}

enum Route {
    Direct,
    /// TLS through `CONNECT`.
    Tunnel(Proxy),
    /// Plain HTTP with absolute URLs, because proxies commonly allow `CONNECT` only to port 443.
    Forward(Proxy),
}

impl Proxies {
    /// The variables of this process.
    pub fn from_environment() -> Self {
        Self::read(|name| std::env::var(name).ok())
    }

    /// Looks up each variable in upper case, then in lower case. An empty one counts as unset.
    pub fn read(lookup: impl Fn(&str) -> Option<String>) -> Self {
        let variable = |name: &str| {
            let values = [lookup(name), lookup(&name.to_ascii_lowercase())];
            let mut values = values.iter().flatten().map(|value| value.trim());
            values.find(|value| !value.is_empty()).map(str::to_owned)
        };
        Self {
            https: variable("HTTPS_PROXY"),
            http: variable("HTTP_PROXY"),
            exceptions: variable("NO_PROXY"),
        }
    }

    /// Opens the connection below TLS or plain HTTP, to the server of an absolute URL.
    pub async fn connect(&self, server: &Uri) -> Result<TcpStream> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let (uri, result) = match self.route_to(server)? {
            Route::Direct => return Ok(tcp.call(server.clone()).await?.into_inner()),
            Route::Forward(Proxy { uri, .. }) => {
                let result = tcp.call(uri.clone()).await;
                (uri, result.map_err(anyhow::Error::from))
            }
            Route::Tunnel(Proxy { uri, authorization }) => {
                let mut tunnel = Tunnel::new(uri.clone(), tcp);
                if let Some(value) = authorization {
                    tunnel = tunnel.with_auth(value);
                }
                let result = tunnel.call(server.clone()).await;
                (uri, result.map_err(anyhow::Error::from))
            }
        };
        let io = result.with_context(|| format!("proxy {uri} (NO_PROXY exempts a host)"))?;
        Ok(io.into_inner())
    }

    /// Whether requests go to a proxy in plain text, and so keep their absolute URL.
    pub fn forwards(&self, server: &Uri) -> bool {
        matches!(self.route_to(server), Ok(Route::Forward(_)))
    }

    /// Adds the proxy's credentials to a request that it forwards. Fails if its URL is invalid.
    pub fn authorize<B>(&self, request: &mut Request<B>) -> Result<()> {
        if let Route::Forward(proxy) = self.route_to(request.uri())?
            && let Some(value) = proxy.authorization
        {
            request.headers_mut().insert(PROXY_AUTHORIZATION, value);
        }
        Ok(())
    }

    fn route_to(&self, server: &Uri) -> Result<Route> {
        let (name, url, route): (_, _, fn(Proxy) -> Route) = match server.scheme_str() {
            Some("https") => ("HTTPS_PROXY", &self.https, Route::Tunnel),
            _ => ("HTTP_PROXY", &self.http, Route::Forward),
        };
        let listed = self
            .exceptions
            .iter()
            .flat_map(|list| list.split([',', ' ']));
        let mut exceptions = listed.chain(["127.0.0.0/8", "::1/128"]);
        let is_exempt = server.host() == Some("localhost")
            || exceptions.any(|entry| exempts(entry.trim(), server));
        match url {
            // The message omits the URL, which may have a password.
            Some(url) if !is_exempt => Proxy::parse(url)
                .map(route)
                .with_context(|| format!("{name} must be like http://[USER:PASSWORD@]HOST:PORT, with a percent-encoded password")),
            _ => Ok(Route::Direct),
        }
    }
}

/// Whether an entry of `NO_PROXY` covers the server: `*`, a CIDR range, or a host or domain with an optional port.
fn exempts(entry: &str, server: &Uri) -> bool {
    let host = server.host().unwrap_or_default().to_ascii_lowercase();
    let host = host.trim_matches(['[', ']']);
    if let (Ok(range), Ok(address)) = (entry.parse::<IpNet>(), host.parse::<IpAddr>()) {
        return range.contains(&address);
    }
    let default_port = if server.scheme_str() == Some("https") {
        443
    } else {
        80
    };
    let port = format!(":{}", server.port_u16().unwrap_or(default_port));
    let domain = entry
        .strip_suffix(&port)
        .unwrap_or(entry)
        .trim_matches(['[', ']']);
    let domain = domain.trim_start_matches(['*', '.']).to_ascii_lowercase();
    entry == "*" || (!domain.is_empty() && format!(".{host}").ends_with(&format!(".{domain}")))
}

struct Proxy {
    uri: Uri,
    authorization: Option<HeaderValue>,
}

impl Proxy {
    fn parse(text: &str) -> Option<Self> {
        let url = text
            .parse::<Uri>()
            .ok()
            .filter(|url| matches!(url.scheme_str(), None | Some("http")))?;
        let (mut address, mut authorization) = (url.authority()?.as_str(), None);
        // A `/`, `?` or `#` in the password ends the authority early. The part before it would
        // then be resolved as the host, and shown in errors.
        if address.matches('@').count() != text.matches('@').count() {
            return None;
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_and_loopback_exempt_hosts_domains_and_ranges() {
        let route = |proxy: &str, exceptions: &str, host: &str| {
            let proxies = Proxies::read(|name| match name {
                "NO_PROXY" => Some(exceptions.into()),
                _ => Some(proxy.into()),
            });
            proxies.route_to(&format!("https://{host}").parse().unwrap())
        };
        for (exceptions, host, is_direct) in [
            ("", "s3.test", false),
            ("*", "s3.test", true),
            ("a, .TEST", "s3.test", true),
            ("a .test", "s3.test", true),
            ("3.test,", "s3.test", false),
            ("s3.test:443", "s3.test", true),
            ("s3.test:443", "s3.test:9000", false),
            ("192.0.2.0/25", "192.0.2.9", true),
            ("192.0.2.0/25", "192.0.2.200", false),
            ("", "127.0.1.9", true),
            ("", "[::1]:8000", true),
            ("", "localhost:8000", true),
            ("2001:db8::/32", "[2001:db8::1]", true),
            ("2001:db8::/64", "[2001:db8:1::1]", false),
            ("2001:db8::1", "[2001:db8::1]", true),
            ("[2001:db8::1]:443", "[2001:db8::1]", true),
        ] {
            let route = route("proxy.test:3128", exceptions, host).unwrap();
            assert_eq!(
                matches!(route, Route::Direct),
                is_direct,
                "{exceptions} {host}"
            );
        }
        for proxy in [
            "socks5://proxy.test",
            "http://me:p@ss#word@proxy.test",
            "http://me:123/456@proxy.test",
            "http://me:123?456@proxy.test",
        ] {
            assert!(route(proxy, "", "s3.test").is_err(), "{proxy}");
        }
        assert!(route("http://me:p@ss%23word@proxy.test/", "", "s3.test").is_ok());
    }
}

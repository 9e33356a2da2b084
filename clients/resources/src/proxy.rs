//! Chooses the proxy to an API server, as kubectl does.
//!
//! kube's own choice compares `NO_PROXY` with the proxy instead of the server, and sends loopback
//! traffic, such as that to kind, through the proxy.

use std::net::IpAddr;

use http::Uri;
use ipnet::IpNet;

use crate::error::ClientError;

/// `configured` is the kubeconfig's `proxy-url`, which overrides the environment.
pub(crate) fn proxy_for(
    server: &Uri,
    configured: Option<&str>,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, ClientError> {
    if let Some(url) = configured.filter(|url| !url.is_empty()) {
        return parse("proxy-url", url).map(Some);
    }
    let variable = |name: &str| {
        let values = [environment(name), environment(&name.to_lowercase())];
        values.into_iter().flatten().find(|value| !value.is_empty())
    };
    let (name, default_port) = match server.scheme_str() {
        Some("http") => ("HTTP_PROXY", 80),
        _ => ("HTTPS_PROXY", 443),
    };
    let host = server
        .host()
        .unwrap_or_default()
        .trim_matches(['[', ']'])
        .to_lowercase();
    let port = server.port_u16().unwrap_or(default_port);
    let exceptions = variable("NO_PROXY").unwrap_or_default().to_lowercase();
    let mut exceptions = exceptions
        .split(',')
        .chain(["localhost", "127.0.0.0/8", "::1/128"]);
    if exceptions.any(|entry| exempts(entry.trim(), &host, port)) {
        return Ok(None);
    }
    variable(name).map(|url| parse(name, &url)).transpose()
}

/// An entry is `*`, a CIDR range, or an address or domain with an optional port.
fn exempts(entry: &str, host: &str, port: u16) -> bool {
    if let (Ok(range), Ok(address)) = (entry.parse::<IpNet>(), host.parse::<IpAddr>()) {
        return range.contains(&address);
    }
    let name = entry
        .strip_suffix(&format!(":{port}"))
        .unwrap_or(entry)
        .trim_matches(['[', ']']);
    let domain = name.trim_start_matches(['*', '.']);
    entry == "*" || name == host || (!domain.is_empty() && host.ends_with(&format!(".{domain}")))
}

fn parse(setting: &str, url: &str) -> Result<Uri, ClientError> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    // kube's SOCKS client always lets the proxy resolve names.
    let scheme = if scheme == "socks5h" {
        "socks5"
    } else {
        scheme
    };
    let uri = format!("{scheme}://{rest}").parse().ok();
    // The message omits the URL, which may have a password.
    uri.filter(|_| ["http", "https", "socks5"].contains(&scheme))
        .ok_or_else(|| {
            ClientError::Config(format!("{setting} must be an http, https or socks5 URL"))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_and_loopback_exempt_the_server_unless_the_kubeconfig_names_a_proxy() {
        for (server, no_proxy, is_direct) in [
            ("api.corp.test", "", false),
            ("api.corp.test", "proxy.test", false),
            ("api.corp.test", "orp.test", false),
            ("api.corp.test:6443", "a, CORP.test,", true),
            ("api.corp.test", "*.corp.test:443", true),
            ("api.corp.test:6443", ".corp.test:443", false),
            ("corp.test", ".corp.test", false),
            ("corp.test", "*", true),
            ("192.0.2.1", "192.0.2.0/24", true),
            ("[2001:db8::1]:6443", "2001:db8::1", true),
            ("127.0.0.1:6443", "", true),
            ("[::1]", "", true),
            ("localhost", "", true),
        ] {
            let environment = |name: &str| match name {
                "https_proxy" => Some("proxy.test:3128".to_owned()),
                "NO_PROXY" => Some(no_proxy.to_owned()),
                _ => None,
            };
            let uri = format!("https://{server}").parse().unwrap();
            let proxy = |configured| proxy_for(&uri, configured, environment).unwrap();
            assert_eq!(proxy(None).is_none(), is_direct, "{server} {no_proxy}");
            assert_eq!(
                proxy(Some("socks5://b.test")).unwrap().host(),
                Some("b.test")
            );
        }
    }
}

//! Validation of a server's address settings: member names, bind addresses and peer addresses.

use std::net::IpAddr;

use crate::resolve::split;

/// Longest DNS name.
const MAX_HOST_BYTES: usize = 253;

const INVALID_ADDRESS: &str = "must be a DNS name and port, as name-0.name-peers.default.svc:7071";

/// Returns why a member name (its pod's name) is invalid, if it is.
pub fn name_error(name: &str) -> Option<&'static str> {
    (!is_name(name)).then_some("must be 1 to 253 letters, digits, `-`, `.` or `_`")
}

/// Returns why a bind address is invalid, if it is. A link-local address needs a scope ID (`%eth0`), which no setting accepts,
/// and the OS would report only "invalid argument".
pub fn bind_address_error(address: IpAddr) -> Option<&'static str> {
    let IpAddr::V6(address) = address else {
        return None;
    };
    address.is_unicast_link_local().then_some(
        "is a link-local address, which is ambiguous without its scope ID (such as %eth0), and scope IDs are not supported: use an \
         address that `ip address` shows with scope global",
    )
}

/// Returns why a peer address is invalid, if it is. It must be a DNS name: configurations store it, and pod IPs change.
pub fn peer_address_error(address: &str) -> Option<String> {
    let Ok((host, port)) = split(address) else {
        return Some(INVALID_ADDRESS.into());
    };
    if host.parse::<IpAddr>().is_ok() {
        return Some(
            "must not be an IP address, which can be reassigned: give a DNS name (or a name in the hosts file)"
                .into(),
        );
    }
    (port == 0 || !is_name(host)).then(|| INVALID_ADDRESS.into())
}

/// The host names of a member: its name, its peer host and, for a Kubernetes Service name, the short in-cluster forms.
pub fn own_names(name: &str, peer_address: &str) -> Vec<String> {
    let host = split(peer_address).map_or("", |(host, _)| host);
    let mut names = vec![name.to_owned(), host.to_owned()];
    if let Some((short, _)) = host.split_once(".svc.") {
        names.push(format!("{short}.svc"));
        let ends = short.match_indices('.').map(|(end, _)| end);
        let ends = ends.chain([short.len()]);
        names.extend(ends.map(|end| short[..end].to_owned()));
    }
    names
}

fn is_name(text: &str) -> bool {
    (1..=MAX_HOST_BYTES).contains(&text.len())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_address_is_a_name_and_a_port() {
        for (address, expected) in [
            ("a", "a DNS name and port"),
            (":7071", "a DNS name"),
            ("a-0.a:0", "a DNS name"),
            ("http://a-0.a:7071", "a DNS name"),
            ("user@a-0.a:7071", "a DNS name"),
            ("a 0:7071", "a DNS name"),
            (&format!("{}:7071", "a".repeat(254)), "a DNS name"),
            ("127.1.0.1:7071", "an IP address"),
            ("[::1]:7071", "an IP address"),
        ] {
            let error = peer_address_error(address).unwrap();
            assert!(error.contains(expected), "{address}: {error}");
        }
        assert_eq!(peer_address_error("a-0.a-peers.default.svc:7071"), None);
    }

    #[test]
    fn link_local_bind_address_is_rejected() {
        let error = |address: &str| bind_address_error(address.parse().unwrap());
        let expected = error("fe80::1").unwrap();
        assert!(expected.contains("without its scope ID"), "{expected}");
        for address in ["fd00::1", "::1", "169.254.1.1", "127.0.0.1"] {
            assert_eq!(error(address), None, "{address}");
        }
    }

    #[test]
    fn own_names_include_short_cluster_dns_names() {
        let names = own_names("a-0", "a-0.a-peers.default.svc.cluster.local:7071");
        for name in [
            "a-0",
            "a-0.a-peers",
            "a-0.a-peers.default",
            "a-0.a-peers.default.svc",
            "a-0.a-peers.default.svc.cluster.local",
        ] {
            assert!(names.contains(&name.to_owned()), "{name} of {names:?}");
        }
        // Outside Kubernetes, a prefix of the name may belong to another host.
        let names = own_names("a-0", "shop.com.internal:7071");
        assert_eq!(names, ["a-0", "shop.com.internal"]);
    }
}

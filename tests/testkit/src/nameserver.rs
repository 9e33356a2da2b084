//! Runs third-party clients in tests with a custom DNS server, so that they can resolve in-cluster names.

use std::net::IpAddr;
use std::process::Command;

/// Replaces `resolv.conf` inside a private mount namespace. The host's file is not changed.
const RESOLV_CONF_SCRIPT: &str = "mount -t tmpfs none /mnt && echo \"nameserver $0\" > /mnt/resolv.conf \
                      && mount --bind /mnt/resolv.conf /etc/resolv.conf && exec \"$@\"";

/// A command that uses `nameserver` for DNS, which needs root. Without one it uses the host's resolver.
pub(crate) fn program(name: &str, nameserver: Option<IpAddr>) -> Command {
    let Some(nameserver) = nameserver else {
        return Command::new(name);
    };
    let mut command = Command::new("unshare");
    command.args([
        "--mount",
        "sh",
        "-c",
        RESOLV_CONF_SCRIPT,
        &nameserver.to_string(),
        name,
    ]);
    command
}

//! The kernel's networking, in the network namespace of the calling thread.

pub mod conntrack;
mod expressions;
mod netlink;
pub mod nftables;
pub mod routing;

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

use anyhow::{Context, Result};

/// Turns IPv4 forwarding on, unless it is on. In a container `/proc/sys` is read-only.
pub fn enable_forwarding() -> Result<()> {
    let path = "/proc/sys/net/ipv4/ip_forward";
    if std::fs::read_to_string(path).is_ok_and(|value| value.trim() == "1") {
        return Ok(());
    }
    std::fs::write(path, "1").context("forwarding is off: set net.ipv4.ip_forward=1 on the node")
}

/// Runs `work` in another network namespace. A socket that it opens stays in that namespace.
pub fn in_namespace<T: Send>(
    namespace: &File,
    work: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    let enter = || {
        // SAFETY: the descriptor is open, and the call affects only this short-lived thread.
        #[expect(unsafe_code, reason = "std has no setns")]
        if unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNET) } != 0 {
            return Err(io::Error::last_os_error());
        }
        work()
    };
    std::thread::scope(|scope| scope.spawn(enter).join().expect("the work does not panic"))
}

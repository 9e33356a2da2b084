//! Finds the user at the other end of a loopback connection. TCP has no `SO_PEERCRED`, so this
//! reads the kernel's socket tables.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::SocketAddr;

use anyhow::{Context, Result, bail};

/// Each table, with the bytes that precede an IPv4 address in it. Java uses IPv6 sockets.
const TABLES: [(&str, &[u8]); 2] = [
    ("/proc/net/tcp", &[]),
    (
        "/proc/net/tcp6",
        &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff],
    ),
];

/// A table is not a snapshot: a read can miss a row while other sockets close.
const ATTEMPTS: usize = 3;

/// The user ID of the socket from `client` to `server`, or `None` if the client has closed it.
pub(super) fn user_id(client: SocketAddr, server: SocketAddr) -> Result<Option<u32>> {
    for (path, prefix) in TABLES.repeat(ATTEMPTS) {
        let table = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !prefix.is_empty() => continue,
            table => table.with_context(|| format!("cannot read {path} to identify a client"))?,
        };
        let addresses = format!(" {} {} ", encode(prefix, client)?, encode(prefix, server)?);
        for row in BufReader::new(table).lines() {
            if let Some((_, rest)) = row?.split_once(&addresses) {
                let columns: Vec<_> = rest.split_whitespace().collect();
                // A closed socket has no inode, and is listed as root's.
                if let [_, _, _, _, user, _, inode, ..] = columns[..]
                    && inode != "0"
                {
                    return Ok(Some(user.parse()?));
                }
            }
        }
    }
    Ok(None)
}

fn encode(prefix: &[u8], address: SocketAddr) -> Result<String> {
    let SocketAddr::V4(address) = address else {
        bail!("{address} is not an IPv4 address");
    };
    let bytes = [prefix, &address.ip().octets()].concat();
    let words = bytes
        .as_chunks()
        .0
        .iter()
        .map(|word| format!("{:08X}", u32::from_ne_bytes(*word)));
    Ok(format!(
        "{}:{:04X}",
        words.collect::<String>(),
        address.port()
    ))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_a_connected_socket_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = TcpStream::connect(server).unwrap();
        let owner = user_id(client.local_addr().unwrap(), server).unwrap();
        assert_eq!(owner, Some(rustix::process::geteuid().as_raw()));
        assert_eq!(user_id(server, server).unwrap(), None);
    }
}

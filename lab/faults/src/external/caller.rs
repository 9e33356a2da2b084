//! Finds the node that opened a loopback connection. The source address does not tell, because most
//! servers do not bind one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The kernel's socket table can skip a row while it changes.
const TABLE_SCANS: usize = 3;

/// The address of the node that owns the socket from `source` to `destination`, or `None` for a
/// client. `nodes` has the addresses by process group. Fails if the caller has closed the socket.
pub(super) fn find(
    source: SocketAddr,
    destination: SocketAddr,
    nodes: &BTreeMap<i32, IpAddr>,
) -> io::Result<Option<IpAddr>> {
    let inode = (0..TABLE_SCANS).find_map(|_| socket_inode(source, destination));
    let socket = PathBuf::from(format!(
        "socket:[{}]",
        inode.ok_or(io::ErrorKind::NotConnected)?
    ));
    Ok(fs::read_dir("/proc")?.flatten().find_map(|process| {
        let stat = fs::read_to_string(process.path().join("stat")).ok()?;
        let group = stat.rsplit_once(") ")?.1.split(' ').nth(2)?;
        let node = nodes.get(&group.parse::<i32>().ok()?)?;
        let mut files = fs::read_dir(process.path().join("fd")).ok()?.flatten();
        files
            .any(|file| fs::read_link(file.path()).is_ok_and(|it| it == socket))
            .then_some(*node)
    }))
}

fn socket_inode(source: SocketAddr, destination: SocketAddr) -> Option<u64> {
    // The JVM uses IPv6 sockets with IPv4-mapped addresses.
    [("tcp", 12), ("tcp6", 0)]
        .into_iter()
        .find_map(|(table, skipped_bytes)| {
            let [source, destination] = [source, destination].map(|address| {
                let octets = match address.ip() {
                    IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
                    IpAddr::V6(ip) => ip.octets(),
                };
                let words = octets[skipped_bytes..].as_chunks().0.iter();
                let words: Vec<_> = words
                    .map(|word| format!("{:08X}", u32::from_ne_bytes(*word)))
                    .collect();
                format!("{}:{:04X}", words.concat(), address.port())
            });
            let ends = format!("{source} {destination}");
            let rows = BufReader::new(File::open(format!("/proc/net/{table}")).ok()?).lines();
            let row = rows.map_while(Result::ok).find(|row| row.contains(&ends))?;
            row.split_whitespace()
                .nth(9)?
                .parse()
                .ok()
                .filter(|inode| *inode != 0)
        })
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::OwnedFd;
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    use super::*;

    #[test]
    fn a_node_is_distinguished_from_a_client_with_the_same_source_address() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let socket = TcpStream::connect(server).unwrap();
        let source = socket.local_addr().unwrap();
        let mut node = Command::new("sleep")
            .arg("60")
            .stdin(OwnedFd::from(socket))
            .process_group(0)
            .spawn()
            .unwrap();
        let client = TcpStream::connect(server).unwrap();
        let address = IpAddr::from([127, 0, 0, 9]);
        let nodes = [(node.id().cast_signed(), address)].into();
        assert_eq!(find(source, server, &nodes).unwrap(), Some(address));
        assert_eq!(
            find(client.local_addr().unwrap(), server, &nodes).unwrap(),
            None
        );
        node.kill().unwrap();
        node.wait().unwrap();
    }
}

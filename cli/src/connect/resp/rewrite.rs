//! Replaces member addresses in RESP replies with local ones.

use anyhow::Result;
use quorate_resp::frame::Frame;
use quorate_resp::{Reply, Version};

use crate::connect::profile::{LOOPBACK, PortMap};

/// Where a reply has addresses. Any reply can be a redirect instead.
pub(super) enum Layout {
    /// Nowhere.
    Data,
    /// `CLUSTER SLOTS`.
    Slots,
    /// `CLUSTER SHARDS`.
    Shards,
    /// `CLUSTER NODES` and `CLUSTER REPLICAS`.
    Nodes,
    Info,
    Role,
    /// `EXEC`, with the layouts of the queued commands.
    Exec(Vec<Layout>),
}

/// Appends the frame to `out`.
pub(super) fn write(
    frame: Frame<'_>,
    layout: &Layout,
    ports: PortMap<'_>,
    out: &mut Vec<u8>,
) -> Result<()> {
    let version = if frame.kind() == b'=' {
        Version::Resp3
    } else {
        Version::Resp2
    };
    let mut reply = Reply::new(out, version);
    if let Some((prefix, host)) = redirect(frame) {
        reply.error(format_args!("{prefix} {LOOPBACK}:{}", ports(host)?));
        return Ok(());
    }
    match (layout, frame.kind()) {
        (Layout::Nodes, b'$' | b'=') => reply.verbatim(&nodes(frame.text(), ports)?),
        (Layout::Info, b'$' | b'=') => reply.verbatim(&info(frame.text(), ports)?),
        (_, b'*' | b'%') if !matches!(layout, Layout::Data) => {
            aggregate(frame, layout, ports, out)?
        }
        _ => {
            out.extend(frame.header);
            out.extend(frame.body);
        }
    }
    Ok(())
}

/// Splits `-MOVED SLOT HOST:PORT` into its first two words and the host.
fn redirect(frame: Frame<'_>) -> Option<(&str, &str)> {
    if !frame.header.starts_with(b"-MOVED ") && !frame.header.starts_with(b"-ASK ") {
        return None;
    }
    let (prefix, address) = frame.text().rsplit_once(' ')?;
    Some((prefix, address.rsplit_once(':')?.0))
}

fn aggregate(
    frame: Frame<'_>,
    layout: &Layout,
    ports: PortMap<'_>,
    out: &mut Vec<u8>,
) -> Result<()> {
    let items: Vec<_> = frame.items().collect();
    let value_of = |key: &str| {
        (1..items.len())
            .step_by(2)
            .find(|at| items[at - 1].text() == key)
    };
    // The indexes of the hosts and the port, if this aggregate describes a node.
    let (hosts, port_index) = match (layout, items.as_slice()) {
        (Layout::Slots, [host, _, _, ..]) if host.kind() == b'$' => ([Some(0), None], Some(1)),
        (Layout::Role, [role, _, _, ..]) if role.text() == "slave" => ([Some(1), None], Some(2)),
        (Layout::Shards, _) => ([value_of("endpoint"), value_of("ip")], value_of("port")),
        _ => ([None, None], None),
    };
    let host = hosts[0]
        .map(|at| items[at].text())
        .filter(|host| !host.is_empty());
    let port = host.map(ports).transpose()?;
    out.extend(frame.header);
    for (at, item) in items.into_iter().enumerate() {
        let mut reply = Reply::new(out, Version::Resp2);
        match (port, layout) {
            (Some(_), _) if hosts.contains(&Some(at)) => reply.text(LOOPBACK),
            (Some(port), _) if port_index == Some(at) => reply.integer(port.into()),
            (_, Layout::Exec(queued)) => {
                write(item, queued.get(at).unwrap_or(&Layout::Data), ports, out)?
            }
            _ => write(item, layout, ports, out)?,
        }
    }
    Ok(())
}

/// Rewrites lines of the form `ID HOST:PORT@BUS_PORT,HOSTNAME FLAGS ...`.
fn nodes(text: &str, ports: PortMap<'_>) -> Result<String> {
    let mut rewritten = String::new();
    for line in text.split_inclusive('\n') {
        if let [id, address, rest] = line.splitn(3, ' ').collect::<Vec<_>>()[..]
            && let Some((address, _)) = address.split_once('@')
            && let Some((host, _)) = address.rsplit_once(':')
        {
            let port = ports(host)?;
            rewritten += &format!("{id} {LOOPBACK}:{port}@{port},{LOOPBACK} {rest}");
        } else {
            rewritten += line;
        }
    }
    Ok(rewritten)
}

/// Rewrites the replication section.
fn info(text: &str, ports: PortMap<'_>) -> Result<String> {
    let (mut rewritten, mut primary_port) = (String::new(), None);
    for line in text.split_inclusive('\n') {
        let (key, value) = line.trim_end().split_once(':').unwrap_or((line, ""));
        if key == "master_host" && !value.is_empty() {
            primary_port = Some(ports(value)?);
            rewritten += &format!("{key}:{LOOPBACK}\r\n");
        } else if let ("master_port", Some(port)) = (key, primary_port) {
            rewritten += &format!("{key}:{port}\r\n");
        } else if key.starts_with("slave")
            && let [ip, _, rest] = value.splitn(3, ',').collect::<Vec<_>>()[..]
            && let Some(host) = ip.strip_prefix("ip=").filter(|host| !host.is_empty())
        {
            rewritten += &format!("{key}:ip={LOOPBACK},port={},{rest}\r\n", ports(host)?);
        } else {
            rewritten += line;
        }
    }
    Ok(rewritten)
}

//! The lag of a Cache's replicas, from `INFO replication` of their primaries.

use std::sync::Arc;

use anyhow::{Context, Result, bail};
use futures::{StreamExt, stream};
use quorate_resource_client::{Access, Member};
use quorate_wire::cache::CacheMemberStatus;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio_rustls::TlsConnector;

use crate::status::member_row::{Lag, MemberRow};
use crate::status::reader::{MAX_CONCURRENT_READS, Reader};

const SOURCE: &str = "replication lag";
const MAX_REPLY_BYTES: u64 = 1 << 20;

impl MemberRow {
    /// Whether it has answered as the primary of a Cache's shard.
    pub fn is_cache_primary(&self) -> bool {
        let status = self.kind_status::<CacheMemberStatus>();
        let assignment = status.and_then(|it| it.shard_assignment());
        assignment.is_some_and(|it| it.is_primary)
    }
}

pub(super) async fn set_replica_lag(reader: &Reader<'_>, access: &Access, rows: &mut [MemberRow]) {
    if access.resource()["kind"] != "Cache" {
        return;
    }
    // The lag in the metadata group says nothing about the keys.
    rows.iter_mut().for_each(|row| row.lag = None);
    let primaries = rows.iter().filter(|row| row.is_cache_primary());
    let primaries: Vec<_> = primaries.filter_map(|row| row.member()).collect();
    if primaries.is_empty() || primaries.len() == rows.len() {
        return;
    }
    let credentials = async { tokio::try_join!(access.trust_anchor(), access.password()) };
    let Some((anchor, password)) = reader.read(SOURCE, credentials).await else {
        return;
    };
    let query = async |primary: &Member| -> Result<String> {
        let port = primary
            .port("client")
            .context("the pod has no client port")?;
        let stream = reader.client.open(primary, port).await?;
        let Some(anchor) = &anchor else {
            return info(stream, password.as_deref()).await;
        };
        let tls = TlsConnector::from(Arc::new(quorate_certificates::anonymous_client(
            &anchor.pem,
        )?));
        let stream = tls.connect(anchor.name.clone().try_into()?, stream).await?;
        info(stream, password.as_deref()).await
    };
    let replies = stream::iter(&primaries).map(|primary| reader.read(SOURCE, query(primary)));
    let replies: Vec<_> = replies
        .buffer_unordered(MAX_CONCURRENT_READS)
        .collect()
        .await;
    let lags: Vec<_> = replies
        .iter()
        .flatten()
        .flat_map(|info| replica_lags(info))
        .collect();
    for row in rows {
        if let Some(member) = row.member() {
            let found = lags.iter().find(|(host, _)| member.has_host(host));
            row.lag = found.map(|(_, bytes)| Lag::Bytes(*bytes));
        }
    }
}

async fn info(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    password: Option<&[u8]>,
) -> Result<String> {
    let mut request = Vec::new();
    if let Some(password) = password {
        request.extend(format!("*2\r\n$4\r\nAUTH\r\n${}\r\n", password.len()).bytes());
        request.extend(password.iter().chain(b"\r\n"));
    }
    request.extend(b"*2\r\n$4\r\nINFO\r\n$11\r\nreplication\r\n");
    stream.write_all(&request).await?;
    stream.flush().await?;
    let mut replies = BufReader::new(stream.take(MAX_REPLY_BYTES));
    loop {
        let mut line = String::new();
        replies.read_line(&mut line).await?;
        match line.trim_end().split_at_checked(1) {
            Some(("+", _)) => {}
            Some(("$", length)) => {
                let mut info = String::new();
                replies
                    .take(length.parse()?)
                    .read_to_string(&mut info)
                    .await?;
                return Ok(info);
            }
            Some((_, error)) => bail!("INFO was refused: {error}"),
            None => bail!("the primary closed the connection"),
        }
    }
}

/// The host of each replica, and the bytes that it has not acknowledged.
fn replica_lags(info: &str) -> Vec<(&str, u64)> {
    let end = info.lines().find_map(|line| {
        line.strip_prefix("master_repl_offset:")?
            .parse::<u64>()
            .ok()
    });
    let replicas = info.lines().filter_map(|line| {
        let (_, fields) = line.strip_prefix("slave")?.split_once(':')?;
        let field = |name: &str| fields.split(',').find_map(|field| field.strip_prefix(name));
        Some((
            field("ip=")?,
            end?.saturating_sub(field("offset=")?.parse().ok()?),
        ))
    });
    replicas.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_the_difference_of_the_offsets() {
        let info = "master_repl_offset:90\r\nslave0:ip=a,port=1,state=online,offset=70\r\n";
        assert_eq!(replica_lags(info), [("a", 20)]);
    }
}

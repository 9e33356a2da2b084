//! Redis Cluster proxy: rewrites member addresses in redirects and in the replies to topology
//! commands. A reply is identified by its request, never by its content, which may be a value.

mod pipeline;
mod rewrite;
#[cfg(test)]
mod tests;

use std::sync::Mutex;

use anyhow::{Result, ensure};
use quorate_resp::Parser;
use quorate_resp::frame::{Frame, Scanner};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};

use super::profile::PortMap;
use super::upstream::Stream;
use pipeline::Pipeline;

const BUFFER_BYTES: usize = 64 * 1024;
/// The start of the reply to `SYNC`. What follows is a file, and no longer RESP.
const RDB_TRANSFER: &[u8] = b"$EOF:";

/// Relays one connection until the member closes it.
pub(super) async fn relay(
    client: impl Stream,
    member: impl Stream,
    ports: PortMap<'_>,
) -> Result<()> {
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let (mut from_member, mut to_member) = tokio::io::split(member);
    let pipeline = Mutex::new(Pipeline::default());
    let pipeline = || pipeline.lock().expect("not poisoned");
    let requests = async {
        let (mut input, mut parser) = (Vec::new(), Parser::default());
        while let count @ 1.. = read(&mut from_client, &mut input).await? {
            ensure!(
                !input.starts_with(b"\x16\x03"),
                "a Redis client tried TLS: the local ports are plaintext"
            );
            let mut parsed = 0;
            // A malformed request is forwarded too. The member reports it, and disconnects.
            while let Ok(Some(length)) = parser.read(&input[parsed..]) {
                pipeline().on_request(parser.args(&input[parsed..]));
                parsed += length;
            }
            to_member.write_all(&input[input.len() - count..]).await?;
            to_member.flush().await?;
            input.drain(..parsed);
        }
        // A port-forward lingers after a shutdown, and would pop an element for a client that left.
        if pipeline().is_blocked() {
            return Ok(());
        }
        to_member.shutdown().await?;
        std::future::pending().await
    };
    let replies = async {
        let (mut input, mut scanner) = (Vec::new(), Scanner::default());
        while read(&mut from_member, &mut input).await? > 0 {
            let (mut parsed, mut output) = (0, Vec::new());
            while !input[parsed..].starts_with(RDB_TRANSFER)
                && let Some(length) = scanner.scan(&input[parsed..])?
            {
                let frame = Frame::new(&input[parsed..][..length]);
                let layout = pipeline().on_frame(frame);
                rewrite::write(frame, &layout, ports, &mut output)?;
                parsed += length;
            }
            to_client.write_all(&output).await?;
            input.drain(..parsed);
            if input.starts_with(RDB_TRANSFER) {
                let mut rest = input.as_slice().chain(&mut from_member);
                tokio::io::copy(&mut rest, &mut to_client).await?;
                break;
            }
        }
        Ok(())
    };
    tokio::select! {
        result = requests => result,
        result = replies => result,
    }
}

async fn read(from: &mut (impl AsyncRead + Unpin), buffer: &mut Vec<u8>) -> Result<usize> {
    if buffer.is_empty() {
        buffer.shrink_to(BUFFER_BYTES);
    }
    buffer.reserve(BUFFER_BYTES);
    Ok(from.read_buf(buffer).await?)
}

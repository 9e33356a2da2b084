//! `REPLCONF` and `SYNC`, as far as `redis-cli --rdb` uses them: sends the keys as an RDB file.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use quorate_cache_core::{ExportChunk, ExportError, Session, TierLocation};
use quorate_cache_formats::encode;
use quorate_cache_formats::file::Checksum;
use quorate_resp::Args;

use super::clients::{Client, WaitState};
use super::server::Server;

const CHUNK_BYTES: usize = 256 << 10;
/// How often the export's memory is counted while the client has not taken the last chunk.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// A replica would load the file, and then miss every later write without noticing.
const NO_REPLICAS: &str = "ERR A Cache feeds no external replica: use redis-cli --rdb";

pub fn replconf(server: &mut Server, client: &Client, session: &Session, args: Args<'_>) {
    match (&args[1].to_ascii_lowercase()[..], &args[2], args.len()) {
        (b"capa", ..) | (b"rdb-only", b"1", 3) => {}
        // Filters nothing.
        (b"rdb-filter-only", b"", 3) => {}
        _ => {
            client.is_replica.set(true);
            return server.reply(session).error(NO_REPLICAS);
        }
    }
    server.reply(session).ok();
}

/// Starts an export, and suspends the client until its end.
pub fn sync(server: &mut Server, client: &Client, session: &Session) {
    let client = server
        .clients
        .get(client.id)
        .filter(|it| !it.is_replica.get());
    let Some((client, shared)) = client.zip(server.this.upgrade()) else {
        return server.reply(session).error(NO_REPLICAS);
    };
    // A deposed primary lacks acknowledged writes.
    if let Some(Err(error)) = server.driver.as_ref().map(|it| it.admits(false)) {
        return server.reply(session).error(error);
    }
    if let Err(error) = server.engine.begin_export() {
        return server.reply(session).error(error);
    }
    client.wait_state.set(WaitState::Io);
    let transfer = Transfer {
        server: shared,
        client,
        accounted_bytes: 0,
    };
    tokio::task::spawn_local(transfer.run());
}

struct Transfer {
    server: Rc<RefCell<Server>>,
    client: Rc<Client>,
    accounted_bytes: usize,
}

impl Transfer {
    async fn run(mut self) {
        let sent = self.send_file().await;
        let server = &mut *self.server.borrow_mut();
        server.engine.end_export();
        server.account_replies(&mut self.accounted_bytes, 0);
        if let Err(error) = sent {
            tracing::warn!(%error, "an RDB export failed");
            server.metrics.count_error(b"-ERR");
            // The protocol has no way to send an error within the file.
            self.client.mailbox.borrow_mut().is_closed = true;
        }
        self.client.wait_state.set(WaitState::None);
        // No stream of writes follows, and a client that expects one must notice.
        self.client.close();
    }

    async fn send_file(&mut self) -> io::Result<()> {
        // The size is unknown, so a random delimiter ends the file, as in diskless replication.
        let delimiter = format!("{:040x}", fastrand::u128(..));
        self.send(format!("$EOF:{delimiter}\r\n").into()).await?;
        let mut checksum = Checksum::default();
        loop {
            let chunk = self.server.borrow_mut().engine.export_next(CHUNK_BYTES);
            let bytes = match chunk.map_err(io::Error::other)? {
                ExportChunk::Bytes(bytes) => bytes,
                ExportChunk::Demoted(header, location) => self.read_tier(header, location).await?,
                ExportChunk::End => break,
            };
            checksum.update(&bytes);
            self.send(bytes).await?;
        }
        self.send([checksum.trailer(), delimiter.into()].concat())
            .await
    }

    async fn read_tier(&self, mut record: Vec<u8>, location: TierLocation) -> io::Result<Vec<u8>> {
        let tier = self.server.borrow().backends.tier.clone();
        let value = tier.expect("a key is demoted").read(location).await?;
        // The log has wrapped around since, which evicted the key.
        if !location.holds(&value) {
            return Ok(Vec::new());
        }
        encode::string(&mut record, &value);
        Ok(record)
    }

    /// Returns once the connection has taken the bytes, which it does after it has sent the last.
    async fn send(&mut self, bytes: Vec<u8>) -> io::Result<()> {
        self.client.mailbox.borrow_mut().bytes.extend(bytes);
        self.client.wake();
        tokio::task::yield_now().await;
        while self.account_unsent()? > 0 {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Counts the export against the memory budget. Returns the bytes in the client's mailbox.
    fn account_unsent(&mut self) -> io::Result<usize> {
        if self.client.is_closed() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let server = &mut *self.server.borrow_mut();
        let unsent = self.client.mailbox.borrow().bytes.len();
        let held = unsent + server.engine.export_bytes();
        if !server.account_replies(&mut self.accounted_bytes, held) {
            return Err(io::Error::other(ExportError::OutOfMemory));
        }
        Ok(unsent)
    }
}

//! The session of one HTTP request or gRPC call. Each command that it runs depends on what the earlier ones observed.

use std::collections::HashSet;

use bytes::Bytes;
use quorate_geo_store_core::api::{
    Command, DataType, Error, Outcome, ReadLevel, Request, WriteLevel,
};
use quorate_geo_store_core::causal::Dependencies;
use quorate_geo_store_core::redis::database;

use crate::handle::{Handle, Protocol};
use crate::reply_memory::ReplyMemory;

/// A scan reads no further partition once its page has this many bytes of keys.
const MAX_SCAN_BYTES: usize = 1 << 20;

/// A client's consistency levels and causal dependencies.
pub struct Session {
    /// Runs the commands.
    pub handle: Handle,
    /// Whether a command may have changed data.
    pub has_written: bool,
    /// Covers the results until they are sent.
    pub memory: ReplyMemory,
    /// The size of the last result, with a margin for its encoding.
    last_result_bytes: usize,
    protocol: Protocol,
    write: WriteLevel,
    read: ReadLevel,
    dependencies: Dependencies,
}

impl Session {
    /// Continues the session of a token. An empty token starts a new one.
    pub fn resume(
        handle: &Handle,
        protocol: Protocol,
        write: WriteLevel,
        read: ReadLevel,
        token: &str,
    ) -> Result<Self, Error> {
        let dependencies = match token {
            "" => Dependencies::default(),
            token => handle.tokens().decode_session(token)?,
        };
        Ok(Self {
            handle: handle.clone(),
            has_written: false,
            memory: ReplyMemory::default(),
            last_result_bytes: 0,
            protocol,
            write,
            read,
            dependencies,
        })
    }

    /// The token for the client's next request.
    pub fn token(&self) -> String {
        self.handle.tokens().encode_session(&self.dependencies)
    }

    /// Runs a command. After an error the session is unchanged.
    pub async fn run(&mut self, command: Command) -> Result<Vec<Outcome>, Error> {
        let request = Request {
            command,
            write: self.write,
            read: self.read,
            session: Some(self.dependencies.clone()),
            reply_room: None,
        };
        self.has_written |= request.is_write();
        self.memory.anticipate(self.last_result_bytes);
        let response = self.handle.call(self.protocol, request, &mut self.memory);
        let response = response.await?;
        self.last_result_bytes = response.bytes() / 3 * 4;
        if let Some(dependencies) = response.session {
            self.dependencies = dependencies;
        }
        Ok(response.outcomes)
    }

    /// Lists about `limit` keys, from as many partitions as that takes. Returns them with the next cursor, 0 at the end.
    pub async fn scan(
        &mut self,
        mut cursor: u32,
        limit: usize,
    ) -> Result<(Vec<(Bytes, DataType)>, u32), Error> {
        if limit == 0 {
            return Err(Error::Invalid("the limit must be at least 1".into()));
        }
        let mut page = ScanPage::default();
        loop {
            let command = Command::Scan {
                cursor,
                limit: limit - page.keys.len(),
            };
            let Some(Outcome::Keys { keys, cursor: next }) = self.run(command).await?.pop() else {
                return Err(unexpected_outcome());
            };
            page.add(keys);
            self.memory.hold(self.last_result_bytes);
            cursor = next;
            if cursor == 0 || page.keys.len() >= limit || page.read_bytes >= MAX_SCAN_BYTES {
                return Ok((page.keys, cursor));
            }
        }
    }
}

/// The keys of the first database that one call has read from its partitions.
#[derive(Default)]
struct ScanPage {
    keys: Vec<(Bytes, DataType)>,
    listed: HashSet<Bytes>,
    read_bytes: usize,
}

impl ScanPage {
    fn add(&mut self, keys: Vec<(Bytes, DataType)>) {
        for (key, data_type) in keys {
            self.read_bytes += key.len();
            // A scan starts again when the placement of keys changes, also between two partitions.
            if database::split(&key).0 == 0 && self.listed.insert(key.clone()) {
                self.keys.push((key, data_type));
            }
        }
    }
}

/// The error for a read whose forwarded response does not fit the request.
pub fn unexpected_outcome() -> Error {
    Error::Unavailable("a replica sent an unexpected response".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_lists_a_key_once_although_its_scan_starts_again() {
        let keys = |names: &[&'static str]| {
            Vec::from_iter(
                names
                    .iter()
                    .map(|it| (Bytes::from(*it), DataType::MvRegister)),
            )
        };
        let mut page = ScanPage::default();
        for partition in [&["a"][..], &["b"], &["a"], &["b", "c"]] {
            page.add(keys(partition));
        }
        assert_eq!(page.keys, keys(&["a", "b", "c"]));
    }
}

//! A connection's transaction: `WATCH`, and the commands between `MULTI` and `EXEC`.

use quorate_geo_store_core::api::MAX_REQUEST_BYTES;
use quorate_geo_store_core::redis::{Pipeline, Spec, Watch, database};
use quorate_resp::Args;

use super::client::{Client, Result};

/// The most bytes of a transaction's commands, and of its watched keys.
const MAX_BYTES: usize = 2 * MAX_REQUEST_BYTES;
const WATCH_OVERHEAD_BYTES: usize = 128;

/// The watches and queued commands.
#[derive(Default)]
pub struct Transaction {
    watches: Vec<Watch>,
    watch_bytes: usize,
    phase: Phase,
}

#[derive(Default)]
enum Phase {
    #[default]
    Closed,
    /// The commands, and the database that is selected after them.
    Open(Pipeline, u32),
    /// A command could not be queued.
    Failed,
}

impl Transaction {
    /// Whether the connection is between `MULTI` and `EXEC`.
    pub fn is_open(&self) -> bool {
        !matches!(self.phase, Phase::Closed)
    }

    /// The memory of the queued commands and the watches.
    pub fn bytes(&self) -> usize {
        match &self.phase {
            Phase::Open(pipeline, _) => self.watch_bytes + pipeline.commands.capacity(),
            Phase::Closed | Phase::Failed => self.watch_bytes,
        }
    }

    pub fn open(&mut self, client: &Client) {
        self.phase = Phase::Open(
            Pipeline {
                is_transaction: true,
                ..client.pipeline()
            },
            client.database,
        );
    }

    /// Makes the `EXEC` of an open transaction fail.
    pub fn fail(&mut self) {
        if self.is_open() {
            self.phase = Phase::Failed;
        }
    }

    /// `WATCH key [key ...]`
    pub async fn watch(&mut self, client: &Client, args: Args<'_>) -> Result {
        for at in 1..args.len() {
            let key = database::stored_key(client.database, &args[at]).into_owned();
            self.watch_bytes += key.len() + WATCH_OVERHEAD_BYTES;
            if self.watch_bytes > MAX_BYTES {
                return Err("ERR too many keys are watched; use UNWATCH".into());
            }
            let result = client.call(0, &[b"keyversion", &key]).await;
            // A client may have sent its EXEC already. No key has the empty version, so that aborts.
            self.watches.push(Watch {
                key,
                version: result.as_ref().cloned().unwrap_or_default(),
            });
            result?;
        }
        Ok(())
    }

    pub fn queue(&mut self, spec: Spec, args: Args<'_>) -> Result {
        let Phase::Open(pipeline, selected) = &mut self.phase else {
            return Ok(());
        };
        pipeline.push(spec, args);
        if spec.name() == b"select" {
            *selected = database::parse(&args[1]).unwrap_or(*selected);
        }
        if pipeline.commands.len() > MAX_BYTES {
            return Err(
                format!("ERR a transaction may have at most {MAX_BYTES} bytes; split it").into(),
            );
        }
        Ok(())
    }

    /// `EXEC`
    pub async fn execute(self, client: &mut Client, output: &mut Vec<u8>) -> Result {
        let (Phase::Open(mut pipeline, selected), ..=MAX_BYTES) = (self.phase, self.watch_bytes)
        else {
            return Err("EXECABORT Transaction discarded because of previous errors.".into());
        };
        if let (None, Some(watch)) = (pipeline.key_hash, self.watches.first()) {
            pipeline.route_by(&watch.key);
        }
        let start = output.len();
        client
            .run(
                vec![Pipeline {
                    watches: self.watches,
                    ..pipeline
                }],
                output,
            )
            .await;
        // Only a transaction that ran replies with an array.
        if matches!(output[start..], [b'*', b'1'..=b'9', ..]) {
            client.database = selected;
        }
        Ok(())
    }
}
